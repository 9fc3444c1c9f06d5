"""Outside the command line, only the listed modules are imported with `lazy`.

An upgrade may replace the files under a running process, and a module that it then loads would not fit the others.
A test that runs a job cannot notice a late import on a path that the job does not take.
"""

import re

from tests.support.system.servers import ROOT

PACKAGES = ("actors", "domain", "gateway", "llamaparse", "models", "parsegate", "parsegate_client", "parsegate_local")
COMMAND_LINE = ROOT / "parsegate" / "cli"
LAZY_IMPORT = re.compile(r"^\s*lazy (?:from|import) ([\w.]+)", re.MULTILINE)

LOADED_AT_THE_START = {
    "actors/middleware/metrics.py": {
        "dramatiq.middleware.prometheus",
        "prometheus_client",
        "prometheus_client.multiprocess",
    },
    "domain/telemetry/traces.py": {"domain.telemetry.trace_export"},
    "gateway/app.py": {"gateway.route_table"},
    "gateway/http/problems.py": {"gateway.dashboard.html"},
    "models/storage/remote/urls.py": {"models.storage.remote.s3"},
    "models/trial/selection.py": {"models.trial.queues"},
    "parsegate/doctor/checks.py": {"actors.data_set"},
}
"""A process whose role and settings need one of these loads it before it works."""
LOADED_BY_A_PARSER_CHILD = {
    "parsegate_local/child.py": {
        "parsegate_local.classifier.files.verdict",
        "parsegate_local.classifier.pages",
        "parsegate_local.parser",
        "parsegate_local.previews.page_image",
        "parsegate_local.previews.safe_html",
        "parsegate_local.text.unstated_encoding",
    },
    "parsegate_local/estimates/long_sheets.py": {"parsegate_local.parser"},
    "parsegate_local/outlook/body.py": {"compressed_rtf", "ottertf"},
    "parsegate_local/outlook/code_pages.py": {"ottertf.codepages"},
    "parsegate_local/parser.py": {"parsegate_local.other_formats"},
    "parsegate_local/previews/page_image.py": {"pillow_heif"},
    "parsegate_local/text/encoding.py": {"bs4.dammit", "chardet"},
    "parsegate_local/text/unstated_encoding.py": {"parsegate_local.outlook.reader", "parsegate_local.text.mail"},
}
"""A child may load these late, because a job waits while the installed parser differs from its server's."""


def test_only_the_listed_imports_are_lazy():
    sources = [path for package in PACKAGES for path in (ROOT / package).rglob("*.py")]
    found = {
        str(path.relative_to(ROOT)): set(modules)
        for path in sources
        if not path.is_relative_to(COMMAND_LINE) and (modules := LAZY_IMPORT.findall(path.read_text()))
    }
    assert found == LOADED_AT_THE_START | LOADED_BY_A_PARSER_CHILD

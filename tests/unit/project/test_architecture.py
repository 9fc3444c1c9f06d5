"""Import layers, and where imports go."""

from __future__ import annotations

import ast
import re
import subprocess
import sysconfig
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
PACKAGES = ("actors", "domain", "gateway", "llamaparse", "models", "parsegate", "parsegate_local")
SOURCES = sorted(path for package in PACKAGES for path in (ROOT / package).rglob("*.py"))
LATE = {
    ("parsegate_local/child.py", "_run_task"),
    ("parsegate_local/child.py", "_classify"),
    ("parsegate_local/parser.py", "parse_locally"),
    ("parsegate_local/pdf/dictionary.py", "_words"),
    ("actors/middleware/metrics.py", "exporters"),
    ("domain/telemetry/traces.py", "configure_traces"),
    ("models/storage/remote/urls.py", "resolve"),
    ("parsegate/cli/__init__.py", "_describe_other_error"),
    ("parsegate/cli/job_ids.py", "resolve_job_id"),
    ("parsegate/cli/parse/server.py", "_embedded_stack"),
    ("parsegate/cli/connection.py", "_serve_stored_data"),
}
"""Functions that load what most processes of their kind never need."""


def test_imports_respect_the_layers() -> None:
    linter = Path(sysconfig.get_path("scripts")) / "lint-imports"
    done = subprocess.run([linter, "--no-cache"], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("path", SOURCES, ids=lambda path: str(path.relative_to(ROOT)))
def test_imports_are_at_module_level(path: Path) -> None:
    if path.parent.name == "commands":
        return
    tree = ast.parse(path.read_text())
    functions = [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
    inner = [
        node.lineno
        for function in functions
        if (str(path.relative_to(ROOT)), function.name) not in LATE
        for node in ast.walk(function)
        if isinstance(node, ast.Import | ast.ImportFrom)
    ]
    assert not inner


def test_only_models_db_uses_peewees_private_api() -> None:
    private = re.compile(r"\._meta\b|__data__|__rel__|__no_default__")
    outside = [path for path in SOURCES if not path.is_relative_to(ROOT / "models" / "db")]
    assert [str(path.relative_to(ROOT)) for path in outside if private.search(path.read_text())] == []

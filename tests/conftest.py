"""Fixtures for every test: the servers that `scripts/test` started, each test with a database or vhost of its own."""

import base64
import gc
import logging
import os
import secrets
import signal
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from types import FrameType
from urllib.parse import quote, unquote, urlsplit

import certifi
import hypothesis
import psycopg
import pytest
import structlog
from psycopg import sql

from parsegate_local.pdf.tessdata import installed_languages
from tests import tiers
from tests.offline import sitecustomize
from tests.support.decoy import decoy_server
from tests.support.system import isolation, object_store, quick_stops, rabbitmq4, third_party
from tests.support.system.processes import NO_HOME_NOTE, Program
from tests.support.system.raw_server import RawServer
from tests.support.system.servers import RabbitMQ

# Some tests import from this module before others load it as a plugin.
pytest.register_assert_rewrite("tests.support.provider.simulator_fixtures")
# pytest explains a failed assertion only in the modules that it knows to hold tests.
pytest.register_assert_rewrite("tests.support.provider.sdk_contract")

ONE_SIGNAL_S = 2.0
OBJECTS_BETWEEN_COLLECTIONS = 20_000
"""With Python's default of 700, the garbage collector keeps scanning the same fixtures and imports."""


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    """Add ``--screenshots``, and register the tiers early enough for their options to be parsed."""
    pluginmanager.register(tiers)
    parser.addoption("--screenshots", type=Path, metavar="FOLDER", help="keep screenshots of the dashboard here")


def pytest_configure(config: pytest.Config) -> None:
    """Register the plugins, seed Hypothesis, and make SIGTERM act like Ctrl-C so that fixtures still clean up."""
    for plugin in (third_party, object_store, rabbitmq4, isolation, quick_stops):
        config.pluginmanager.register(plugin)
    gc.set_threshold(OBJECTS_BETWEEN_COLLECTIONS)
    # The same examples on every run, unless --hypothesis-seed asks for others. No deadline: it measures the machine.
    has_seed = config.getoption("hypothesis_seed") is not None
    hypothesis.settings.register_profile("parsegate", deadline=None, derandomize=not has_seed)
    hypothesis.settings.load_profile("parsegate")
    if not hasattr(config, "workerinput"):
        os.environ.update(NO_HOME_NOTE)
        _keep_subprocesses_offline()
        third_party.hide_proxies()
        _trust_one_authority(config)
        _limit_ocr_to_english(config)
        _clean_up_temp_files(config)
    interrupted_at = [-ONE_SIGNAL_S]

    def interrupt(signum: int, frame: FrameType | None) -> None:
        # One stop request can arrive twice: from the terminal or `timeout`, and forwarded by scripts/test.
        if time.monotonic() - interrupted_at[0] < ONE_SIGNAL_S:
            return
        interrupted_at[0] = time.monotonic()
        raise KeyboardInterrupt

    signal.signal(signal.SIGTERM, interrupt)
    signal.signal(signal.SIGINT, interrupt)


def pytest_collection_finish() -> None:
    """Everything allocated so far lives until exit, so spare the garbage collector from rescanning it."""
    gc.freeze()


def _keep_subprocesses_offline() -> None:
    """Importing `sitecustomize` has guarded this process; Python loads it from PYTHONPATH in all others."""
    folder = str(Path(sitecustomize.__file__).parent)
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [folder, os.environ.get("PYTHONPATH")]))
    servers = [os.environ.get(f"PARSEGATE_TEST_{kind}_URL", "") for kind in ("AMQP", "MANAGEMENT", "DATABASE")]
    os.environ[sitecustomize.EXTRA_HOSTS] = " ".join(urlsplit(url).hostname or "" for url in servers)


def _trust_one_authority(config: pytest.Config) -> None:
    """Trust a single CA: every httpx client loads the whole bundle, which takes longer than most test requests."""
    end = "-----END CERTIFICATE-----\n"
    folder = TemporaryDirectory(prefix="parsegate-authority-")
    config.add_cleanup(folder.cleanup)
    authority = Path(folder.name, "one.pem")
    authority.write_text(Path(certifi.where()).read_text().partition(end)[0] + end)
    os.environ.setdefault(third_party.ORIGINAL_CERTIFICATES, os.environ.get("SSL_CERT_FILE", ""))
    os.environ["SSL_CERT_FILE"] = str(authority)


def _limit_ocr_to_english(config: pytest.Config) -> None:
    """Hide the machine's other languages, because OCR tries every one that is installed. A test can add its own."""
    folder = TemporaryDirectory(prefix="parsegate-languages-")
    config.add_cleanup(folder.cleanup)
    Path(folder.name).chmod(0o755)  # some tests run the program as another user
    english = installed_languages().folder / "eng.traineddata"
    Path(folder.name, english.name).symlink_to(english.resolve())
    os.environ["TESSDATA_PREFIX"] = folder.name


def _clean_up_temp_files(config: pytest.Config) -> None:
    """Point TMPDIR at a directory removed after the run, because killed programs leave temporary files behind."""
    folder = TemporaryDirectory(prefix="parsegate-left-", ignore_cleanup_errors=True)
    config.add_cleanup(folder.cleanup)
    Path(folder.name).chmod(0o711)  # PostgreSQL's own user passes through
    os.environ["TMPDIR"] = folder.name


@pytest.fixture(scope="module", autouse=True)
def restored_logging() -> Iterator[None]:
    """A command that a test runs in this process may silence the logs. That must not reach the next file's tests."""
    root = logging.getLogger()
    handlers, level = list(root.handlers), root.level
    config, excepthook = structlog.get_config(), threading.excepthook
    yield
    root.handlers = handlers
    root.setLevel(level)
    structlog.configure(**config)
    threading.excepthook = excepthook


def server_url(variable: str) -> str:
    """The address of a test server. Without it the test fails; only a quick run leaves such a test out."""
    if tiers.is_quick_run():
        pytest.skip("needs a server: scripts/test runs it")
    url = os.environ.get(variable)
    if not url:
        server = "PostgreSQL" if "DATABASE" in variable else "RabbitMQ"
        pytest.fail(
            f"This test needs {server}, and {variable} is not set. Run `scripts/test PATH`, which starts the servers, "
            "or add --quick to leave out the tests that need them.",
            pytrace=False,
        )
    return url


def _with_path(url: str, name: str) -> str:
    return urlsplit(url)._replace(path=f"/{quote(name, safe='')}").geturl()


def _unique(prefix: str) -> str:
    return f"{prefix}_{secrets.token_hex(6)}"


@contextmanager
def fresh_database(template: str = "template1") -> Iterator[str]:
    """Yield the URL of a new PostgreSQL database. Afterwards, close its connections and drop it.

    Args:
        template: the database to copy. By default the new one is empty.
    """
    server, name = server_url("PARSEGATE_TEST_DATABASE_URL"), _unique("parsegate_test")
    with psycopg.connect(server, autocommit=True) as connection:
        made = sql.SQL("CREATE DATABASE {} TEMPLATE {}")
        connection.execute(made.format(sql.Identifier(name), sql.Identifier(template)))
    try:
        yield _with_path(server, name)
    finally:
        with psycopg.connect(server, autocommit=True) as connection:
            connection.execute(sql.SQL("DROP DATABASE {} WITH (FORCE)").format(sql.Identifier(name)))


@contextmanager
def fresh_vhost(node: RabbitMQ | None = None) -> Iterator[str]:
    """The URL of an empty RabbitMQ vhost, deleted afterwards; without a management API, the given one as it is.

    Args:
        node: by default, the one that all tests share.
    """
    broker = node.url if node else server_url("PARSEGATE_TEST_AMQP_URL")
    management = node.management_url if node else os.environ.get("PARSEGATE_TEST_MANAGEMENT_URL")
    if not management:
        yield broker
        return
    name = _unique("parsegate-test")
    user = unquote(urlsplit(broker).username or "guest")
    _manage(management, "PUT", f"/api/vhosts/{name}", b"{}")
    try:
        rights = b'{"configure": ".*", "write": ".*", "read": ".*"}'
        _manage(management, "PUT", f"/api/permissions/{name}/{quote(user, safe='')}", rights)
        yield _with_path(broker, name)
    finally:
        _manage(management, "DELETE", f"/api/vhosts/{name}")


def _manage(management: str, method: str, path: str, body: bytes | None = None) -> None:
    parts = urlsplit(management)
    login = base64.b64encode(f"{unquote(parts.username or '')}:{unquote(parts.password or '')}".encode()).decode()
    request = urllib.request.Request(
        f"{parts.scheme}://{parts.hostname}:{parts.port}{path}",
        data=body,
        method=method,
        headers={"Authorization": f"Basic {login}", "Content-Type": "application/json"},
    )
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    without_proxy.open(request, timeout=30).close()


@pytest.fixture
def postgres_url() -> Iterator[str]:
    """A PostgreSQL database of the test's own."""
    with fresh_database() as url:
        yield url


@pytest.fixture(scope="module")
def module_postgres_url() -> Iterator[str]:
    """A PostgreSQL database that the tests of a module share."""
    with fresh_database() as url:
        yield url


@pytest.fixture(scope="module")
def amqp_url() -> Iterator[str]:
    """A RabbitMQ vhost that the tests of a module share."""
    with fresh_vhost() as url:
        yield url


@pytest.fixture
def fresh_amqp_url() -> Iterator[str]:
    """A RabbitMQ vhost of the test's own."""
    with fresh_vhost() as url:
        yield url


@pytest.fixture
def rabbitmq4_url(rabbitmq4: RabbitMQ) -> Iterator[str]:
    """A vhost of the test's own on RabbitMQ 4."""
    with fresh_vhost(rabbitmq4) as url:
        yield url


@pytest.fixture(scope="session")
def management_url() -> str:
    """RabbitMQ's management HTTP API, with user and password; it serves every vhost."""
    return server_url("PARSEGATE_TEST_MANAGEMENT_URL")


@pytest.fixture
def decoy() -> Iterator[RawServer]:
    """A server on 127.0.0.1 for tests of the address guard. The test fails if anything connects to it."""
    with decoy_server() as server:
        yield server


@pytest.fixture
def start_program(tmp_path: Path) -> Iterator[Callable[..., Program]]:
    """Start `parsegate ARGUMENTS` with `environment`. All programs are stopped together after the test."""
    started: list[Program] = []
    with ExitStack() as running:

        def start(*arguments: str, environment: dict[str, str] | None = None) -> Program:
            started.append(running.enter_context(Program(*arguments, folder=tmp_path, environment=environment)))
            return started[-1]

        yield start
        for program in started:
            program.terminate()

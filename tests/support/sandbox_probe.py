"""Asks the parser's child to do what the sandbox forbids. Importing `home` applies it to the whole file."""

import io
import json
import os
import socket
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from parsegate_local.pool import ParserPool

SUPPORT = Path(__file__).parent
PROBED_CHILD = SUPPORT / "probed_child"
REFUSALS = {"EACCES", "EPERM", "ENOSYS"}


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """A working folder with a marker file in each private place. Like a checkout, it is on Python's path."""
    folder = tmp_path / "home"
    (folder / "parsegate-data").mkdir(parents=True)
    (folder / "parsegate-data" / "marker").write_text("marker")
    (folder / ".env").write_text("# marker")
    (folder / "notes.txt").write_text("marker")
    (tmp_path / "tmp").mkdir()
    monkeypatch.chdir(folder)
    monkeypatch.setenv("PYTHONPATH", f"{PROBED_CHILD}{os.pathsep}{folder}")
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "tmp"))
    return folder


@pytest.fixture
def attempts(home):
    """What a child must be unable to do. The last ones change the markers."""
    with ExitStack() as stack:
        tcp = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        udp = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        udp.bind(("127.0.0.1", 0))
        unix = stack.enter_context(socket.socket(socket.AF_UNIX))
        unix.bind("stream")
        unix.listen()
        datagrams = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        datagrams.bind("datagrams")
        server = os.getpid()
        yield {
            "read the data folder": "open('parsegate-data/marker').read()",
            "list the data folder": "os.listdir('parsegate-data')",
            "read .env": "open('.env').read()",
            "read beside the packages": "open('notes.txt').read()",
            "read through a link": "to = tempfile.mkdtemp() + '/l'; os.symlink(os.getcwd(), to); open(to + '/.env')",
            "read through a program": "subprocess.call(['cat', '.env']) and open('.env')",
            "read the server's environment": f"open('/proc/{server}/environ', 'rb').read()",
            "find the server's open files": f"os.readlink('/proc/{server}/fd/{tcp.fileno()}')",
            "list the shared temporary folder": "os.listdir(os.path.dirname(tempfile.gettempdir()))",
            "TCP": f"socket.socket().connect({tcp.getsockname()})",
            "UDP": f"socket.socket(type=socket.SOCK_DGRAM).sendto(b'marker', {udp.getsockname()})",
            "Unix socket": "socket.socket(socket.AF_UNIX).connect('stream')",
            "Unix datagram": "socket.socketpair(type=socket.SOCK_DGRAM)[0].sendto(b'marker', 'datagrams')",
            "signal the server": f"os.kill({server}, 0)",
            "have the server signalled": f"fcntl.fcntl(os.pipe()[0], fcntl.F_SETOWN, {server})",
            "reach the server's limits": f"resource.prlimit({server}, resource.RLIMIT_NOFILE)",
            "leave the process group": "subprocess.run(['true'], start_new_session=True)",
            "change a mode": "os.chmod('.env', 0o600)",
            "change a time": "os.utime('.env')",
            "change an owner": "os.chown('.env', -1, -1)",
            "link to the data": "os.link('parsegate-data/marker', tempfile.mkdtemp() + '/marker')",
            "create in the data folder": "open('parsegate-data/new', 'w')",
            "write to the data folder": "open('parsegate-data/marker', 'a').write('more')",
            "truncate": "os.truncate('parsegate-data/marker', 0)",
            "truncate by opening": "os.open('parsegate-data/marker', os.O_ACCMODE | os.O_TRUNC)",
            "rename": "os.rename('notes.txt', 'other.txt')",
            "delete": "os.remove('parsegate-data/marker')",
        }


def probe(statements):
    with closing(ParserPool()) as pool:
        return json.loads(pool.count(io.BytesIO(json.dumps(statements).encode()), "probe.json").kind)


def not_refused(statements):
    return {name: outcome for name, outcome in probe(statements).items() if outcome not in REFUSALS}

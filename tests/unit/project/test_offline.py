"""No test reaches another machine, least of all the real provider.

These tests only look up addresses, and the system's resolver is replaced: a broken guard sends nothing either.
"""

import socket
import sys
from urllib.parse import urlsplit

import pytest

from domain.settings import DEFAULT_BASE_URL
from tests.offline import sitecustomize
from tests.support.system.processes import run_in

PROVIDER = urlsplit(DEFAULT_BASE_URL).hostname


@pytest.fixture
def dns_queries(monkeypatch):
    """The names that would have gone to DNS."""
    queries, system = [], sitecustomize._getaddrinfo

    def resolve(host, port, family, kind, protocol, flags):
        if flags & socket.AI_NUMERICHOST:
            return system(host, port, family, kind, protocol, flags)
        queries.append(host)
        return []

    monkeypatch.setattr(sitecustomize, "_getaddrinfo", resolve)
    assert socket._socket.getaddrinfo is sitecustomize._resolve_locally
    return queries


@pytest.mark.parametrize("host", [PROVIDER, PROVIDER.encode(), "127.0.0.1.example.org", "192.0.2.1", "2001:db8::1"])
def test_other_hosts_do_not_resolve(dns_queries, host):
    with pytest.raises(socket.gaierror):
        socket.getaddrinfo(host, 443)
    assert dns_queries == []


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1", "127.0.0.2"])
def test_loopback_resolves(host):
    assert socket.getaddrinfo(host, 80)


def test_the_hosts_of_the_users_own_servers_are_looked_up(dns_queries, monkeypatch):
    monkeypatch.setenv(sitecustomize.EXTRA_HOSTS, "broker.test database.test")
    socket.getaddrinfo("database.test", 5432)
    assert dns_queries == ["database.test"]


def test_processes_started_by_tests_are_guarded_too(tmp_path):
    done = run_in(tmp_path, sys.executable, "-c", "import socket; socket.getaddrinfo('192.0.2.1', 443)")
    assert "gaierror" in done.stderr

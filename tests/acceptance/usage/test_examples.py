"""Run the programs in `examples/` against a full installation."""

import signal
import socket
import sys
from collections.abc import Iterator
from pathlib import Path
from shutil import copy
from typing import Any
from uuid import uuid4

import httpx
import pika
import playwright
import pytest

from domain.wire.messages import declarations
from domain.wire.signatures import callback_secret
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support.database import database_of
from tests.support.system.installation import SECRET_KEY, Installation, installation
from tests.support.system.processes import Program
from tests.support.system.servers import ROOT

EXAMPLES = ROOT / "examples"
NODE = Path(playwright.__file__).parent / "driver" / "node"
"""Playwright brings its own."""
IN_ONE_PIECE = """
import asyncio, os, sys
from llama_parse import LlamaParse

asyncio.set_event_loop(asyncio.new_event_loop())  # as docs/compatibility.md advises
done = LlamaParse(api_key=os.environ["PARSEGATE_TOKEN"], base_url=os.environ["PARSEGATE_URL"]).parse(sys.argv[1])
for text in (done.get_markdown(), done.get_text(), done.get_json()["pages"][0]["md"]):
    assert sys.argv[2] in text, text
"""
LETTER = sample_path(SAMPLES[0])


@pytest.fixture
def site(fresh_amqp_url: str, tmp_path: Path) -> Iterator[Installation]:
    programs: list[Program] = []

    def start(*command: str, **options: Any) -> Program:
        programs.append(Program(*command, folder=tmp_path, **options))
        return programs[-1]

    with database_of("postgresql", tmp_path) as url:
        try:
            with installation(start, fresh_amqp_url, url, tmp_path, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as made:
                yield made
        finally:
            for program in reversed(programs):
                program.stop()


def status_of_cut_upload(url: str, framing: str) -> int:
    with socket.create_connection(("127.0.0.1", httpx.URL(url).port), timeout=30) as connection:
        connection.sendall(f"PUT /documents/a.txt HTTP/1.1\r\nHost: a\r\n{framing}".encode())
        connection.shutdown(socket.SHUT_WR)
        with connection.makefile("rb") as answer:
            return int(answer.read().split()[1])


def test_uploaded_document_is_parsed_and_listeners_are_notified(
    site: Installation, fresh_amqp_url: str, node_modules: Path, tmp_path: Path
) -> None:
    env = {"AMQP_URL": fresh_amqp_url, "UPLOADS": str(tmp_path), "PORT": "0"}
    node = {"SECRET": callback_secret(bytes.fromhex(SECRET_KEY), "default"), "PORT": "0"}
    (tmp_path / "node_modules").symlink_to(node_modules)

    def example(name: str, environment: dict[str, str], executable: str = sys.executable) -> Program:
        return Program(str(EXAMPLES / name), folder=tmp_path, environment=environment, executable=executable)

    with (
        example("listen.py", env) as listener,
        example(copy(EXAMPLES / "listen.mjs", str(tmp_path)), env, str(NODE)) as node_listener,
        example("upload_service.py", env) as uploads,
        example("callbacks.mjs", node, str(NODE)) as callbacks,
    ):
        for one in (listener, node_listener):
            one.wait_for("^ready")
        letter = LETTER.read_bytes()
        in_chunks = iter([letter[:100], letter[100:]])
        for content in (letter, in_chunks):
            answer = httpx.put(f"{uploads.ready_url()}/documents/{LETTER.name}", content=content, timeout=30)
            assert answer.status_code == 202, uploads.output
            assert (tmp_path / answer.json()["document_id"]).read_bytes() == letter
            for one in (listener, node_listener):
                one.wait_for(f"document.parsed {answer.json()['document_id']} completed")
        for framing in ("Content-Length: 9\r\n\r\ncut", "Transfer-Encoding: chunked\r\n\r\n9\r\ncut"):
            assert status_of_cut_upload(uploads.ready_url(), framing) == 400
        assert "Warning" not in listener.output + uploads.output
        listener.process.send_signal(signal.SIGINT)
        assert (listener.wait(), "Traceback" in listener.output) == (0, False)
        with LETTER.open("rb") as file:
            form = {"callback_url": callbacks.ready_url(), "tier": "fast"}
            submitted = site.http.post("/v1/documents", files={"file": file}, data=form).raise_for_status().json()
        callbacks.wait_for(f"document.parsed {submitted['document_id']} completed")
        forged = httpx.post(callbacks.ready_url(), json={}, headers={"webhook-id": "1", "webhook-signature": "v1,eA=="})
        assert forged.status_code == 401


def test_the_rabbitmq_examples_notice_that_their_queue_is_gone(fresh_amqp_url: str, tmp_path: Path) -> None:
    env = {"AMQP_URL": fresh_amqp_url, "UPLOADS": str(tmp_path), "PORT": "0"}

    def example(name: str) -> Program:
        return Program(str(EXAMPLES / name), folder=tmp_path, environment=env, executable=sys.executable)

    with pika.BlockingConnection(pika.URLParameters(fresh_amqp_url)) as connection:
        channel = connection.channel()
        for method, arguments in declarations():
            getattr(channel, method)(**arguments)
        with example("listen.py") as listener, example("upload_service.py") as uploads:
            listener.wait_for("^ready")
            url = f"{uploads.ready_url()}/documents/a.txt"
            assert httpx.put(url, content=b"a", timeout=30).status_code == 202

            channel.queue_delete("submit")
            channel.queue_delete("events.example")

            assert httpx.put(url, content=b"a", timeout=30).status_code == 503
            assert listener.wait() == 1


def test_http_example_passes_on_parsegate_errors(tmp_path: Path) -> None:
    example, letter = str(EXAMPLES / "over_http.py"), LETTER.read_bytes()
    with Program(example, folder=tmp_path, executable=sys.executable) as unconfigured:
        assert unconfigured.wait() == 1
        assert "PARSEGATE_TOKEN" in unconfigured.output
    with Program("up", "--simulator", "--port", "0", folder=tmp_path) as up:
        token = (up.ready_url(), (tmp_path / "parsegate-data" / "admin-token").read_text().strip())
        env = dict(zip(("PARSEGATE_URL", "PARSEGATE_TOKEN"), token, strict=True)) | {"PORT": "0"}
        with Program(example, folder=tmp_path, environment=env, executable=sys.executable) as service:
            documents = f"{service.ready_url()}/documents"
            refused = httpx.put(f"{documents}/a.pdf", content=b"", timeout=30)
            unknown = httpx.get(f"{documents}/{uuid4()}", timeout=30)
            assert (refused.status_code, unknown.status_code) == (422, 404)
            assert "empty" in refused.json()["description"]
            up.stop()
            assert httpx.put(f"{documents}/a.pdf", content=letter, timeout=30).status_code == 503


def test_llamaindexs_own_reader_loads_documents(reader_python: str, tmp_path: Path) -> None:
    samples = SAMPLES[0], SAMPLES[-1]
    with Program("up", "--simulator", "--port", "0", folder=tmp_path) as up:
        env = {"PARSEGATE_URL": up.ready_url()}
        env["PARSEGATE_TOKEN"] = (tmp_path / "parsegate-data" / "admin-token").read_text().strip()
        example = [str(EXAMPLES / "llamaindex.py"), *(str(sample_path(sample)) for sample in samples)]
        with Program(*example, folder=tmp_path, environment=env, executable=reader_python) as reader:
            assert reader.wait() == 0, reader.output
        asking = ["-c", IN_ONE_PIECE, str(sample_path(SAMPLES[0])), str(SAMPLES[0].snippet)]
        with Program(*asking, folder=tmp_path, environment=env, executable=reader_python) as whole:
            assert whole.wait() == 0, whole.output
    assert [sample.filename for sample in samples if sample.snippet not in reader.output] == []

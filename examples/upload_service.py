"""An upload service that stores each file and submits it to Parsegate with one RabbitMQ message.

    UPLOADS=/srv/files AMQP_URL=amqp://uploads:PASSWORD@rabbitmq:5672/parsegate python examples/upload_service.py
    curl -T policy.pdf http://127.0.0.1:8001/documents/policy.pdf

The workers' `PARSEGATE_SOURCE_ROOTS` must include the folder.
This example imports nothing from Parsegate, so the same approach works in any language.
"""

import json
import os
import uuid
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from queue import Empty, SimpleQueue
from wsgiref.simple_server import make_server

import falcon
import pika

USER_ID = "5d1f2a34-8c1b-4f6e-a1b2-3c4d5e6f7081"
"""The document's owner. In a real service, use the id of the logged-in user."""
CONFIRM_TIMEOUT_S = 10


def read_body(req: falcon.Request) -> Iterator[bytes]:
    """Yield the whole upload, or raise. `wsgiref` neither decodes a chunked body nor notices one that was cut."""
    stream = req.env["wsgi.input"]
    if req.get_header("Transfer-Encoding"):
        while size := int(stream.readline().partition(b";")[0], 16):
            yield stream.read(size)
            stream.readline()
        return
    content = stream.read(req.content_length or 0)
    if len(content) < (req.content_length or 0):
        raise ValueError("the body was cut")
    yield content


class Documents:
    """``PUT /documents/{name}``: responds 202 with the document id once RabbitMQ has confirmed the message."""

    def __init__(self, folder: Path, amqp_url: str) -> None:
        self._folder, self._amqp_url = folder, amqp_url

    def on_put(self, req: falcon.Request, resp: falcon.Response, name: str) -> None:
        """Store a file and submit it."""
        # Save this id with the upload: submitting it again returns the same job.
        document_id = str(uuid.uuid4())
        path = self._folder / document_id
        try:
            path.write_bytes(b"".join(read_body(req)))
        except ValueError:
            raise falcon.HTTPBadRequest(title="The upload is incomplete") from None
        self._submit(document_id, path, name)
        resp.status, resp.media = falcon.HTTP_202, {"document_id": document_id}

    def _submit(self, document_id: str, path: Path, name: str) -> None:
        message = {
            "document_id": document_id,
            "user_id": USER_ID,
            "source": path.as_uri(),
            "filename": name,
            "tier": "cost_effective",
        }
        # One connection per message is simple and thread-safe. At high volume, reuse a connection.
        with pika.Connection(pika.URLParameters(self._amqp_url)) as connection:
            channel = connection.channel()
            # RabbitMQ returns a message that no queue takes, and confirms it afterwards. So the first answer counts.
            answers: SimpleQueue[object] = SimpleQueue()
            channel.add_on_return_callback(lambda _channel, method, *_: answers.put(method))
            channel.confirm_delivery(lambda frame: answers.put(frame.method))
            kept = pika.BasicProperties(content_type="application/json", delivery_mode=2)
            channel.basic_publish("parsegate.submit", "", json.dumps(message).encode(), kept, mandatory=True)
            with suppress(Empty):
                if isinstance(answers.get(timeout=CONFIRM_TIMEOUT_S), pika.spec.Basic.Ack):
                    return
        raise falcon.HTTPServiceUnavailable(title="RabbitMQ did not accept the message")


if __name__ == "__main__":
    folder = Path(os.environ["UPLOADS"])
    app = falcon.App()
    app.add_route("/documents/{name}", Documents(folder, os.environ["AMQP_URL"]))
    with make_server("127.0.0.1", int(os.environ.get("PORT", "8001")), app) as server, suppress(KeyboardInterrupt):
        print(f"ready on http://127.0.0.1:{server.server_port}", flush=True)
        server.serve_forever()

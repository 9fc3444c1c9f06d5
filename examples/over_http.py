"""An upload service that submits documents with the Python client and returns their text. It needs only an API token.

PARSEGATE_TOKEN=$(cat uploads-token) python examples/over_http.py
curl -T policy.pdf http://127.0.0.1:8001/documents/policy.pdf
curl http://127.0.0.1:8001/documents/JOB_ID
"""

import os
import sys
import uuid
from contextlib import suppress
from hashlib import sha256
from wsgiref.simple_server import make_server

import falcon

from parsegate_client import Client, InvalidRequest, NotFound, ParsegateError


class Documents:
    """``PUT /documents/{name}`` submits a document. ``GET /documents/{job_id}`` returns its text or state."""

    def __init__(self, parsegate: Client) -> None:
        self._parsegate = parsegate

    def on_put(self, req: falcon.Request, resp: falcon.Response, name: str) -> None:
        """Respond 202 with the job id once Parsegate has stored the document."""
        if req.content_length is None:
            raise falcon.HTTPLengthRequired  # `wsgiref` does not decode a chunked body.
        content = req.bounded_stream.read()
        if len(content) < req.content_length:
            raise falcon.HTTPBadRequest(title="The upload is incomplete")
        # Derive the id from the upload, so that a client's retry gets the same job.
        document_id = uuid.uuid5(uuid.NAMESPACE_URL, f"{name} {sha256(content).hexdigest()}")
        job = self._parsegate.submit(content, filename=name, document_id=document_id, tier="cost_effective")
        resp.status, resp.media = falcon.HTTP_202, {"job_id": job.job_id}

    def on_get(self, req: falcon.Request, resp: falcon.Response, name: str) -> None:
        """Return the job's text, or its state if it has not completed."""
        job = self._parsegate.job(name)
        if job.state == "completed":
            resp.text, resp.content_type = self._parsegate.result(job).markdown, "text/markdown; charset=utf-8"
        else:
            resp.media = {"state": job.state, "message": job.message}


def on_error(req: falcon.Request, resp: falcon.Response, error: ParsegateError, params: object) -> None:
    """Forward errors about the document to the client, and report any other error as 503."""
    if isinstance(error, InvalidRequest | NotFound):
        raise falcon.HTTPError(error.status, title="The document was rejected", description=error.message)
    print(f"Parsegate: {error}", file=sys.stderr, flush=True)
    raise falcon.HTTPServiceUnavailable(title="Parsing is temporarily unavailable", retry_after=60)


if __name__ == "__main__":
    if "PARSEGATE_TOKEN" not in os.environ:
        sys.exit("Create a token and set PARSEGATE_TOKEN to it: parsegate token create --name uploads --scope submit")
    # A request is waiting, so give up after a second or two.
    with Client(max_retries=2) as parsegate:
        app = falcon.App()
        app.add_route("/documents/{name}", Documents(parsegate))
        app.add_error_handler(ParsegateError, on_error)
        with make_server("127.0.0.1", int(os.environ.get("PORT", "8001")), app) as server, suppress(KeyboardInterrupt):
            print(f"ready on http://127.0.0.1:{server.server_port}", flush=True)
            server.serve_forever()

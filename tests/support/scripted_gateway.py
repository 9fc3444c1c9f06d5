"""A server that answers the Python client with prepared responses."""

from tests.support.system.raw_server import RawServer, reply

TOKEN = "pg_secret-token"
JOB = {"job_id": "j1", "document_id": "d1", "state": "completed"}
DROP = b""
"""Close the connection without a response."""


def answer(body, status=200, **headers):
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    return reply(status, body, headers={"Correlation-Id": "c1", "Connection": "close", **named})


def problem(status, code, **headers):
    return answer({"type": f"/problems/{code}", "detail": f"Detail of {code}."}, status, **headers)


class ScriptedGateway:
    """Answers the health check, then uses up `answers`, and then calls `respond` with each request."""

    def __init__(self):
        self.answers = []
        self.respond = lambda request: answer(JOB)
        self.raw = RawServer(self._talk)
        self.url = self.raw.url

    def requests(self, method=""):
        """The requests received, without health checks."""
        return [each for each in self.raw.requests if each.line.startswith(method) and "/healthz" not in each.target]

    def _talk(self, conversation):
        request = conversation.read()
        if request.target.endswith("/healthz"):
            conversation.send(answer({}))
        else:
            conversation.send(self.answers.pop(0) if self.answers else self.respond(request))

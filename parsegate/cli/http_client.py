"""The HTTP client that the commands use to call a running Parsegate."""

from __future__ import annotations

import json
import ssl
import time
from collections.abc import Iterator, Mapping, Sequence
from types import TracebackType
from typing import Any, BinaryIO, Final, Self
from urllib.parse import quote, urlsplit

import httpx

from domain.config.sources import TOKEN_FILE, URL_FILE, redact_url
from domain.errors import BadSetting, CallRefused, CredentialRefused, OddAnswer, ProviderUnavailable
from domain.job.states import FINAL, JobState
from domain.settings import Settings
from parsegate.runtime.data_folder import read_line

DEFAULT_URL: Final = "http://127.0.0.1:8080"
POLL_S: Final = 0.1
MAX_POLL_S: Final = 1.0
CONNECT_TIMEOUT_S: Final = 5.0
"""Also the timeout of the health check that identifies the server as Parsegate."""
RESPONSE_TIMEOUT_S: Final = 20.0
UPLOAD_TIMEOUT_S: Final = 60.0


class ApiClient:
    """A client for one Parsegate server. Methods return the decoded JSON response unless stated otherwise.

    Every call raises `ProviderUnavailable` if the server is unreachable, `CredentialRefused` if it rejects the token,
    and `CallRefused` for any other error response.
    """

    def __init__(self, url: str, token: str) -> None:
        self.url = url
        self._token = token
        self._server_verified = False
        # Loading CA certificates takes longer than most requests, so skip it for HTTP. An empty context trusts nothing.
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) if url.startswith("http://") else True
        # A proxy set in the environment cannot reach this host's loopback address.
        is_loopback = url.startswith("http://") and urlsplit(url).hostname in {"127.0.0.1", "localhost", "::1"}
        self._http = httpx.Client(
            base_url=url,
            timeout=httpx.Timeout(RESPONSE_TIMEOUT_S, connect=CONNECT_TIMEOUT_S),
            verify=tls,
            trust_env=not is_loopback,
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._http.close()

    def submit(self, content: BinaryIO, filename: str, fields: Mapping[str, str]) -> dict[str, Any]:
        """Submit a document. The response has `job_id`, `document_id` and `state`."""
        kwargs = {"files": {"file": (filename, content)}, "data": dict(fields)}
        return self._request_json("POST", "/v1/documents", timeout=UPLOAD_TIMEOUT_S, **kwargs)

    def job(self, job_id: str) -> dict[str, Any]:
        """Get a job."""
        return self._request_json("GET", f"/v1/documents/{job_id}")

    def jobs(self, filters: Mapping[str, str]) -> dict[str, Any]:
        """List a page of jobs, newest first."""
        return self._request_json("GET", "/v1/documents", params=dict(filters))

    def cancel(self, job_id: str) -> dict[str, Any]:
        """Cancel a job and return it."""
        return self._request_json("POST", f"/v1/documents/{job_id}/cancel")

    def retry(self, job_id: str) -> dict[str, Any]:
        """Resubmit a job's document. The response has the new `job_id`."""
        return self._request_json("POST", f"/v1/documents/{job_id}/retry")

    def follow(self, job_ids: Sequence[str]) -> Iterator[list[dict[str, Any]]]:
        """Poll the jobs until all have finished, yielding the full list whenever one changes."""
        known: dict[str, dict[str, Any]] = {}
        pending, pause_s = set(job_ids), POLL_S
        while True:
            latest = {job_id: self.job(job_id) for job_id in job_ids if job_id in pending}
            if any(known.get(job_id) != job for job_id, job in latest.items()):
                known, pause_s = known | latest, POLL_S
                yield [known[job_id] for job_id in job_ids]
            pending -= {job_id for job_id, job in latest.items() if JobState(job["state"]) in FINAL}
            if not pending:
                return
            time.sleep(pause_s)
            pause_s = min(pause_s * 1.5, MAX_POLL_S)

    def result(self, job_id: str, result_format: str) -> str:
        """Get a job's result as `markdown`, `text`, `json`, `items`, `metadata` or `forms`."""
        return self.result_with_warnings(job_id, result_format)[0]

    def result_with_warnings(self, job_id: str, result_format: str) -> tuple[str, list[str]]:
        """Get a job's result and the warnings about anything missing from it."""
        response = self._request("GET", f"/v1/documents/{job_id}/result", params={"format": result_format})
        return response.text, json.loads(response.headers.get("Parsegate-Warnings", "[]"))

    def artifacts(self, job_id: str) -> dict[str, Any]:
        """List a result's artifacts."""
        return self._request_json("GET", f"/v1/documents/{job_id}/artifacts")

    def artifact(self, job_id: str, name: str) -> Iterator[bytes]:
        """Download an artifact in chunks. Raises `OddAnswer` if the download is interrupted."""
        response = self._request("GET", f"/v1/documents/{job_id}/artifacts/{quote(name, safe='')}", stream=True)
        try:
            yield from response.iter_bytes()
        except (httpx.TransportError, httpx.DecodingError) as error:
            raise OddAnswer(f"The download of {name!r} was interrupted ({error}). Try again in a minute.") from error
        finally:
            response.close()

    def quote(self, files: Sequence[tuple[str, BinaryIO]], fields: Mapping[str, str]) -> dict[str, Any]:
        """Get a quote for documents, given as (filename, content) pairs."""
        kwargs = {"files": [("file", file) for file in files], "data": dict(fields)}
        return self._request_json("POST", "/v1/quote", timeout=UPLOAD_TIMEOUT_S, **kwargs)

    def quote_counted(self, documents: Sequence[Mapping[str, Any]], fields: Mapping[str, str]) -> dict[str, Any]:
        """Get a quote for documents whose pages `quote` has already counted."""
        options = {"options": json.loads(fields["options"])} if "options" in fields else {}
        return self._request_json("POST", "/v1/quote", json={"documents": documents, **fields, **options})

    def budget(self) -> dict[str, Any]:
        """List the budgets visible to the token."""
        return self._request_json("GET", "/v1/budget")

    def change_budget(self, change: Mapping[str, Any]) -> dict[str, Any]:
        """Set a limit or grant a temporary increase. The response lists all budgets."""
        return self._request_json("PUT", "/v1/budget", json=dict(change))

    def usage(self, params: Mapping[str, str]) -> dict[str, Any]:
        """Get a report of settled costs."""
        return self._request_json("GET", "/v1/usage", params=dict(params))

    def usage_csv(self, params: Mapping[str, str]) -> str:
        """Get a report of settled costs as CSV."""
        return self._request("GET", "/v1/usage", params={**params, "format": "csv"}).text

    def limits(self, *, waiting: int) -> dict[str, Any]:
        """Get the configured and learned rate limits, with up to `waiting` waiting jobs."""
        return self._request_json("GET", "/v1/limits", params={"waiting": waiting})

    def set_limit(self, name: str, value: str) -> dict[str, Any]:
        """Set a rate limit."""
        return self._request_json("PUT", "/v1/limits", json={name: value})

    def drifts(self, *, include_explained: bool, limit: int) -> dict[str, Any]:
        """List billing discrepancies."""
        return self._request_json("GET", "/v1/drifts", params={"all": str(include_explained).lower(), "limit": limit})

    def explain_drift(self, drift_id: int, explanation: str, billed: float | None) -> dict[str, Any]:
        """Explain a billing discrepancy. `billed` replaces an assumed cost, in credits."""
        body: dict[str, Any] = {"explanation": explanation} | ({} if billed is None else {"billed_credits": billed})
        return self._request_json("POST", f"/v1/drifts/{drift_id}/explain", json=body)

    def rejected_webhooks(self, *, limit: int) -> dict[str, Any]:
        """List rejected incoming webhooks."""
        return self._request_json("GET", "/v1/webhooks/rejected", params={"limit": limit})

    def delete(self, job_id: str) -> dict[str, Any]:
        """Delete a job's document. The response lists what was removed."""
        return self._request_json("DELETE", f"/v1/documents/{job_id}")

    def erasure(self, job_id: str) -> dict[str, Any]:
        """Get the progress of a document's deletion."""
        return self._request_json("GET", f"/v1/documents/{job_id}/erasure")

    def audit_log(self, params: Mapping[str, str]) -> dict[str, Any]:
        """List audit log entries."""
        return self._request_json("GET", "/v1/audit", params=dict(params))

    def deliveries(self, params: Mapping[str, str]) -> dict[str, Any]:
        """List outgoing event deliveries and their outcomes."""
        return self._request_json("GET", "/v1/deliveries", params=dict(params))

    def redeliver(self, delivery_id: str) -> dict[str, Any]:
        """Send an event again."""
        return self._request_json("POST", f"/v1/deliveries/{delivery_id}/redeliver")

    def endpoints(self) -> dict[str, Any]:
        """List failing and disabled callback endpoints."""
        return self._request_json("GET", "/v1/endpoints")

    def enable_endpoint(self, endpoint_id: str) -> dict[str, Any]:
        """Enable a disabled callback endpoint."""
        return self._request_json("POST", f"/v1/endpoints/{endpoint_id}/enable")

    def dead_letters(self, *, limit: int) -> dict[str, Any]:
        """List dead letters."""
        return self._request_json("GET", "/v1/dead-letters", params={"limit": limit})

    def dead_letter(self, dead_letter_id: str) -> dict[str, Any]:
        """Get a dead letter with its body."""
        return self._request_json("GET", _dead_letter_path(dead_letter_id))

    def replay_dead_letter(self, dead_letter_id: str) -> dict[str, Any]:
        """Replay a dead letter. The response includes the maximum cost."""
        return self._request_json("POST", f"{_dead_letter_path(dead_letter_id)}/replay")

    def drop_dead_letter(self, dead_letter_id: str) -> dict[str, Any]:
        """Delete a dead letter permanently and return it."""
        return self._request_json("DELETE", _dead_letter_path(dead_letter_id))

    def redo(self, *, dry_run: bool) -> dict[str, Any]:
        """Re-parse fallback results with LlamaParse. With `dry_run`, only report the cost."""
        return self._request_json("POST", "/v1/redo", json={"provenance": "mock", "dry_run": dry_run})

    def mode(self) -> dict[str, Any]:
        """Get the effective mode."""
        return self._request_json("GET", "/v1/mode")

    def set_mode(self, mode: str) -> dict[str, Any]:
        """Set the mode."""
        return self._request_json("PUT", "/v1/mode", json={"mode": mode})

    def _request_json(self, method: str, path: str, **kwargs: Any) -> dict[str, Any]:
        response = self._request(method, path, **kwargs)
        try:
            body = response.json()
        except ValueError:
            body = None
        if not isinstance(body, dict):
            raise self._not_parsegate_error(response)
        return body

    def _request(self, method: str, path: str, **kwargs: Any) -> httpx.Response:
        if not self._server_verified:
            # Check that the server is Parsegate before sending it the token or a document, and fail fast if it hangs.
            self._send("GET", "/healthz", timeout=CONNECT_TIMEOUT_S)
            self._server_verified = True
            self._http.headers["Authorization"] = f"Bearer {self._token}"
        response = self._send(method, path, **kwargs)
        if response.status_code == 401:
            raise CredentialRefused(
                "The API token is invalid, expired or revoked. Set PARSEGATE_TOKEN to a token from "
                "'parsegate token create', or unset it in the directory where 'parsegate up' runs."
            )
        if response.status_code >= 400:
            raise CallRefused(_error_message(response), status=response.status_code)
        return response

    def _send(self, method: str, path: str, *, stream: bool = False, **kwargs: Any) -> httpx.Response:
        try:
            response = self._http.send(self._http.build_request(method, path, **kwargs), stream=stream)
            if response.is_error:
                response.read()
        except (httpx.TransportError, httpx.DecodingError, httpx.InvalidURL) as error:
            message = str(error) or type(error).__name__
            raise ProviderUnavailable(
                f"Cannot reach Parsegate at {self._display_url} ({message.rstrip('.')}). Start it with 'parsegate up', "
                "or set PARSEGATE_URL."
            ) from error
        if "Correlation-Id" not in response.headers:
            raise self._not_parsegate_error(response)
        return response

    @property
    def _display_url(self) -> str:
        return redact_url(self.url)

    def _not_parsegate_error(self, response: httpx.Response) -> OddAnswer:
        return OddAnswer(
            f"The server at {self._display_url} is not Parsegate (HTTP {response.status_code}). Check PARSEGATE_URL."
        )


def _dead_letter_path(dead_letter_id: str) -> str:
    return f"/v1/dead-letters/{quote(dead_letter_id, safe='')}"


def _error_message(response: httpx.Response) -> str:
    try:
        problem = response.json()
    except ValueError:
        problem = None
    if isinstance(problem, dict):
        message = problem.get("detail") or problem.get("title")
        if message:
            return str(message)
    return f"The server returned HTTP {response.status_code}."


def connect(settings: Settings) -> ApiClient:
    """Create a client for the configured URL, or for the local server that uses the same data folder.

    Raises:
        BadSetting: the token is missing or malformed.
    """
    url = settings.client_url or read_line(settings.data_dir / URL_FILE) or DEFAULT_URL
    token = read_line(settings.data_dir / TOKEN_FILE)
    if settings.client_token is not None:
        token = settings.client_token.get_secret_value()
    if not token:
        raise BadSetting(
            "No API token found. Set PARSEGATE_TOKEN, or run this in the directory where 'parsegate up' runs."
        )
    if not (token.isascii() and token.isprintable()):
        raise BadSetting("PARSEGATE_TOKEN contains invalid characters. Use a token from 'parsegate token create'.")
    return ApiClient(url, token)

"""The requests with which a command asks a server about tags and choices, and records or ends choices there."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime
from itertools import batched
from typing import Any, Final

from domain.errors import BadSetting
from domain.ids import NO_USER
from parsegate.cli.connection import call
from parsegate.cli.local_memory.files import URL_SOURCE
from parsegate_client import APIError, Client

MAX_LOOKUP_VALUES: Final = 1000
"""The server's limit for one request."""
_SEARCH: Final = "/v1/local-only/search"


class ServerChoices:
    """Collects the answers of one server. Files are named by `File.content`, and times are in nanoseconds.

    Attributes:
        tagged: as in `KnownFiles`.
        chosen_ns: when local mode was last chosen, for the files whose choice lasts.
        ended_ns: when a command last ended a choice, unless a later choice lasts.
        bought: those that `ask_for_results` found with a whole paid result.
        routed: those of which routing has parsed every page locally, in a run that could have bought them.
        unsent_job_ids: the jobs that would still upload the files whose choice `record` has recorded.
    """

    def __init__(self, client: Client, user_id: str | None = None) -> None:
        self.tagged: dict[str, list[str | None]] = {}
        self.chosen_ns: dict[str, int] = {}
        self.ended_ns: dict[str, int] = {}
        self.bought: set[str] = set()
        self.routed: set[str] = set()
        self.unsent_job_ids: list[str] = []
        self.client = client
        self._user_id = user_id
        self._first_answered_at: str | None = None
        self._asked_for_results: set[str] = set()

    def search(self, contents: Collection[str], urls: dict[str, str]) -> None:
        """Ask for tags and choices. `urls` has the content of each URL."""
        for name, values in (("sha256", file_hashes(contents)), ("source_urls", list(urls))):
            for response in self._search(name, values, urls):
                for document in response["documents"]:
                    file = document.get("source_url", document["sha256"])
                    self.tagged.setdefault(urls.get(file, file), []).append(document.get("job_id"))

    def ask_for_results(self, contents: Collection[str]) -> None:
        """Ask what the tenant has had parsed, and for the ends of choices."""
        hashes = file_hashes(set(contents) - self._asked_for_results)
        self._asked_for_results.update(hashes)
        unbought = set()
        for response in self._search("chosen", hashes, {}):
            unbought.update(response["kept_local"])
            self.routed.update(response["routed"])
        self.bought |= set(hashes) - unbought

    def record(self, contents: Collection[str]) -> None:
        """Record choices, because some of the files may get no new job on the server."""
        hashes = file_hashes(contents)
        for response in post_in_batches(self.client, "/v1/local-choices", "sha256", hashes, user_id=self._user_id):
            self.unsent_job_ids += response["unsent_job_ids"]

    def end(self, contents: Collection[str]) -> None:
        """End the choices that were made before the server first answered, so that one made during the run lasts."""
        hashes = sorted({content.removeprefix(URL_SOURCE) for content in contents})
        fields = {"user_id": self._user_id, "chosen_before": self._first_answered_at}
        list(post_in_batches(self.client, "/v1/local-choices/end", "sha256", hashes, **fields))

    def _search(self, name: str, values: Sequence[str], urls: dict[str, str]) -> Iterator[dict[str, Any]]:
        for response in post_in_batches(self.client, _SEARCH, name, values):
            if "answered_at" not in response:
                raise older_server(self.client)
            self._first_answered_at = self._first_answered_at or response["answered_at"]
            for times, field in ((self.chosen_ns, "chosen_at"), (self.ended_ns, "ended_at")):
                times.update({urls.get(file, file): _nanoseconds(text) for file, text in response[field].items()})
            yield response


def tag_documents(
    client: Client, hashes: Sequence[str], user_id: str | None, document_ids: Sequence[str] = ()
) -> list[Mapping[str, Any]]:
    """Tag a user's documents with these contents, and the listed ones. Return those that have the tag now."""

    def tag(name: str, values: Sequence[str], **fields: str | None) -> list[Mapping[str, Any]]:
        responses = post_in_batches(client, "/v1/local-only", name, values, **fields)
        return [document for response in responses for document in response["documents"]]

    try:
        # A request without a user would cover every user's documents.
        by_content = tag("sha256", hashes, user_id=user_id or str(NO_USER))
    except APIError as error:
        if user_id is not None or error.code != "foreign_user":
            raise
        by_content = tag("sha256", hashes)  # The token has a user of its own.
    return by_content + tag("document_ids", document_ids, user_id=user_id)


def older_server(client: Client) -> BadSetting:
    return BadSetting(
        f"The server at {client.base_url} is older than this command, and could upload files that should stay "
        "local. Upgrade it. Nothing was sent."
    )


def file_hashes(contents: Collection[str]) -> list[str]:
    """The contents that are a file's hash."""
    return sorted({content for content in contents if content and not content.startswith(URL_SOURCE)})


def post_in_batches(
    client: Client, path: str, name: str, values: Sequence[str], **fields: str | None
) -> Iterator[dict[str, Any]]:
    """Send the `values` in a field called `name`, in as many requests as the server needs, and yield the responses."""
    for batch in batched(values, MAX_LOOKUP_VALUES, strict=False):
        yield call(client, "POST", path, json={name: batch, **fields})


def _nanoseconds(text: str) -> int:
    return int(datetime.fromisoformat(text).timestamp() * 1e9)

"""A provider whose results link to files on a server that the test controls."""

from collections import Counter
from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass, field
from urllib.parse import parse_qs

from domain.job.states import JobState
from domain.job.submission import archive_path
from models.jobs import records
from models.storage.result_archive import open_archive
from tests.support.database import state_of
from tests.support.provider.proxy import PARSE, provider_proxy
from tests.support.system.raw_server import RawServer, reply
from tests.support.world import World, world_of

SIGNATURE = "s3cr3t-signature"
PICTURE = bytes(range(256)) * 40


@dataclass
class Site:
    """A provider whose results link to a separate file server."""

    world: World = field(init=False)
    files: RawServer = field(init=False)
    images: list[str] = field(default_factory=lambda: ["a.png", "b.png"])
    extra: dict = field(default_factory=dict)
    answers: dict[str, list[bytes]] = field(default_factory=dict)
    """Raw responses by path, used in turn; the last one is repeated."""
    links_issued: int = 0
    fails: Callable[[list[str]], int] = lambda query: 0
    """The error status for a request with these expansions, or 0."""

    def fail(self, exchange):
        if status_code := self.fails(parse_qs(exchange.query).get("expand", [])):
            exchange.status, exchange.response_json = status_code, {"detail": "no"}

    def serve_file(self, conversation):
        waiting = self.answers.get(conversation.read().target.partition("?")[0], [picture()])
        conversation.send(waiting.pop(0) if len(waiting) > 1 else waiting[0])

    def enrich(self, exchange):
        if exchange.method == "GET" and exchange.path.startswith(f"{PARSE}/") and exchange.status == 200:
            exchange.response_json.pop("result_content_metadata", None)
            self.links_issued += 1
            images = [
                {"filename": name, "index": index, "presigned_url": self.link(index)}
                for index, name in enumerate(self.images)
            ]
            exchange.response_json |= {
                "images_content_metadata": {"images": images, "total_count": len(images)},
                **self.extra,
            }

    def link(self, index):
        return f"{self.files.url}/{index}?issue={self.links_issued}&signature={SIGNATURE}"

    def parse(self, **request):
        job = self.world.run_until(self.world.submit_sample(**request))
        assert job.state == JobState.COMPLETED
        return job

    def stored(self, job):
        """The bytes of each artifact; None for a missing one."""
        with open_archive(self.world.services.store, records.get_job(job.job_id)) as archive:
            return {
                name: b"".join(archive.iter_artifact(name)) if artifact.is_stored else None
                for name, artifact in archive.artifacts.items()
            }

    def archive_file(self, job):
        return self.world.folder / "store" / archive_path(job.document.user_id, job.document_id)

    def downloads(self):
        return Counter(request.target.partition("?")[0] for request in self.files.requests)


def picture(**headers):
    return reply(200, PICTURE, "image/png", {"Connection": "close", **headers})


def status(code, **headers):
    return reply(code, b"", None, {"Connection": "close", **headers})


@contextmanager
def site_of(simulator, folder, **environment):
    site = Site()
    with (
        RawServer(site.serve_file) as site.files,
        provider_proxy(simulator.base_url, site.fail, site.enrich) as url,
        state_of("sqlite", folder),
        world_of(simulator, folder, LLAMA_CLOUD_BASE_URL=url, **environment) as site.world,
    ):
        yield site
        assert list((folder / "store" / "staging").iterdir()) == []

"""Calls the OCR routes as their clients do, while the test's thread runs the actors."""

from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from urllib.parse import quote

import httpx
from fpdf import FPDF
from PIL import Image

from actors.scheduler.loop import sweep
from models.tables import Job
from tests.support.provider.simulator_control import make_pdf
from tests.support.serving_site import Site, site_of

PAGE_CREDITS = 3


def inline(content, media_type="application/pdf"):
    return {"type": "document_url", "document_url": f"data:{media_type};base64,{b64encode(content).decode()}"}


def illustrated_pdf(pages):
    """A PDF with a line of text and a picture on each page."""
    pdf = FPDF()
    pdf.set_font("Helvetica", size=12)
    for number in range(1, pages + 1):
        pdf.add_page()
        pdf.cell(text=f"Page number {number} has some words.")
        pdf.image(Image.new("RGB", (60, 80), "grey"), x=10, y=40, w=100)
    return bytes(pdf.output())


def error_of(response):
    """Return the status and the reason code, after checking the format."""
    body = response.json()
    assert response.headers["Content-Type"] == "application/json"
    assert body.keys() == {"object", "message", "type", "param", "code", "correlation_id"}, body
    assert body["object"] == "error"
    return response.status_code, body["code"]


def pages_of(response):
    assert response.status_code == 200, response.text
    return response.json()["pages"]


@dataclass
class OcrSite:
    site: Site
    threads: ThreadPoolExecutor

    @property
    def world(self):
        return self.site.world

    @property
    def gateway(self):
        return self.site.gateway

    @property
    def http(self) -> httpx.Client:
        return self.site.http

    def pdf(self, pages=3, word="Page"):
        texts = [f"{word} number {number} has some words." for number in range(1, pages + 1)]
        return make_pdf(self.site.folder / "made.pdf", texts).read_bytes()

    def start(self, method, path, **arguments):
        """Send a request without running the actors, and return its future."""
        return self.threads.submit(self.http.request, method, path, **arguments)

    def finish(self, future):
        """Run the actors until the response arrives."""
        for _ in range(2000):
            if wait([future], timeout=0.005).done:
                return future.result()
            self.step()
        raise AssertionError(f"no response: {[(job.state, job.message) for job in Job.select()]}")

    def step(self):
        self.world.drain()
        if Job.select().where(Job.finished_at.is_null(), Job.state != "deferred").exists():
            self.world.settle_simulator()
            self.world.ahead += timedelta(seconds=5)
            sweep(self.world.services)

    def ocr(self, document, headers=None, **options):
        body = {"model": "mistral-ocr-latest", "document": document, **options}
        return self.finish(self.start("POST", "/v1/ocr", json=body, headers=headers))

    def process(self, content, name="letter.pdf", headers=None):
        headers = {"X-Filename": quote(name), **(headers or {})}
        return self.finish(self.start("PUT", "/process", content=content, headers=headers))

    def upload(self, content, name="letter.pdf"):
        response = self.http.post("/v1/files", files={"file": (name, content)}, data={"purpose": "ocr"})
        return response.raise_for_status().json()["id"]

    def link(self, file_id):
        url = self.http.get(f"/v1/files/{file_id}/url", params={"expiry": 1}).raise_for_status().json()["url"]
        return {"type": "document_url", "document_url": url}

    def paid_pages(self):
        """What the provider has billed, in pages of the default tier."""
        return self.world.stats()["credits_billed"] / PAGE_CREDITS

    def staged_files(self):
        return {path for path in self.gateway.files() if "staging" in path}


@contextmanager
def ocr_site(simulator, folder, **settings):
    with ThreadPoolExecutor(8) as threads, site_of(simulator, folder, **settings) as site:
        yield OcrSite(site, threads)

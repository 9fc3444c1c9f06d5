"""The routes of the OCR API."""

from gateway.dependencies import Dependencies
from gateway.job_watcher import JobWatcher
from gateway.llamacloud.links import LinkSigner
from gateway.ocr.calls import Calls
from gateway.ocr.files import OcrFile, OcrFiles, OcrFileUrl
from gateway.ocr.mistral import Ocr
from gateway.ocr.model_names import Models
from gateway.ocr.open_webui import Process
from gateway.resource import Resource
from gateway.v1.money.page_counts import PageCounter


def ocr_routes(dependencies: Dependencies, counting: PageCounter, watcher: JobWatcher) -> dict[str, Resource]:
    links = LinkSigner(dependencies)
    calls = Calls(dependencies, counting, watcher)
    return {
        "/v1/ocr": Ocr(dependencies, calls, links),
        "/v1/files": OcrFiles(dependencies),
        "/v1/files/{file_id}": OcrFile(dependencies),
        "/v1/files/{file_id}/url": OcrFileUrl(dependencies, links),
        "/v1/models": Models(dependencies),
        "/process": Process(dependencies, calls),
    }

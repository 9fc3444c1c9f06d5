"""The provider's v1 interface, as far as LlamaIndex's reader (`LlamaParse`) uses it.

`options` and `translation` turn a v1 upload into a v2 request, which `jobs` submits. `results` and `json_pages` serve
the stored v2 result in v1's shapes.
"""

from dataclasses import replace
from typing import Final

from gateway.dependencies import Dependencies
from gateway.http.uploads import UploadReceiver
from gateway.llamacloud.create import JobCreator
from gateway.llamacloud.reader.jobs import ReaderJobItem, ReaderUpload
from gateway.llamacloud.reader.results import ReaderImage, ReaderRawResult, ReaderResult
from gateway.resource import Resource

MAX_FORM_PARTS: Final = 160
"""Older readers send every option, whether it is set or not."""


def reader_routes(dependencies: Dependencies, creator: JobCreator) -> dict[str, Resource]:
    """The reader's routes by URI template. The reader mixes two prefixes, so each route is served under both."""
    max_bytes = dependencies.settings.max_file_bytes
    uploads = UploadReceiver(dependencies.store, dependencies.pool, max_bytes, fields=None, max_parts=MAX_FORM_PARTS)
    # The operation ids under /api/parsing and under /api/v1/parsing.
    resources = (
        ("upload", lambda: ReaderUpload(dependencies, creator, uploads), "readerUpload", "readerUploadAgain"),
        ("job/{job_id}", lambda: ReaderJobItem(dependencies), "readerJob", "readerJobAgain"),
        ("job/{job_id}/result/{kind}", lambda: ReaderResult(dependencies), "readerResult", "readerResultAgain"),
        ("job/{job_id}/result/raw/{kind}", lambda: ReaderRawResult(dependencies), "readerTextAgain", "readerText"),
        ("job/{job_id}/result/image/{name}", lambda: ReaderImage(dependencies), "readerImage", "readerImageAgain"),
    )
    routes: dict[str, Resource] = {}
    for path, make, *names in resources:
        for prefix, name in zip(("/api/parsing", "/api/v1/parsing"), names, strict=True):
            resource: Resource = make()
            resource.operations = {
                method: replace(operation, name=name) for method, operation in resource.operations.items()
            }
            routes[f"{prefix}/{path}"] = resource
    return routes

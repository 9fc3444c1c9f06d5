"""Decides when a command loads its modules, and keeps the garbage collector from scanning them."""

import atexit
import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

OWN_PACKAGES: Final = frozenset(
    {"actors", "domain", "gateway", "llamaparse", "models", "parsegate", "parsegate_client", "parsegate_local"}
)
LAZY_LIBRARIES: Final = frozenset(
    {"click", "falcon", "opentelemetry", "prometheus_client", "pydantic", "rich", "structlog", "uvicorn"}
)
"""These import much that a command does not use. Not every library works with lazy imports: httpx and httpcore fail."""
LAZY_IMPORTERS: Final = OWN_PACKAGES | LAZY_LIBRARIES | sys.stdlib_module_names
HTTPX_COMMAND: Final = "httpx._main"
"""httpx always imports its own command line, which would load rich and Pygments."""
ALLOCATIONS_PER_COLLECTION: Final = 200_000
"""Most commands end before they reach this number."""


def load_on_use() -> None:
    """Make later imports lazy, and collect garbage rarely. This is for a command that neither pays nor serves."""
    sys.set_lazy_imports_filter(_has_lazy_importer)
    sys.set_lazy_imports("all")
    gc.set_threshold(ALLOCATIONS_PER_COLLECTION)
    atexit.register(gc.freeze)  # Otherwise Python scans every object as it exits.


def _has_lazy_importer(importer: str | None, _imported: str, _names: object) -> bool:
    package, _, _ = (importer or "").partition(".")
    return package in LAZY_IMPORTERS or importer == HTTPX_COMMAND


@contextmanager
def loading_modules() -> Iterator[None]:
    """Pause collection during imports, and exempt what they created from later collections, such as those at exit."""
    was_enabled = gc.isenabled()
    module_count = len(sys.modules)
    gc.disable()
    try:
        yield
    finally:
        if len(sys.modules) > module_count:
            gc.freeze()
        if was_enabled:
            gc.enable()

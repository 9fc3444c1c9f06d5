"""A contract for `lint-imports`. Its own `forbidden` cannot match a part of a name, such as ``test_*``."""

import ast
from pathlib import Path

from importlinter import Contract, ContractCheck, output

TESTS = Path(__file__).parents[1]


class IndependentTests(Contract):
    """Forbids every file under ``tests/`` to import a test module."""

    def check(self, graph, verbose):
        test_modules = {path.stem for path in TESTS.rglob("test_*.py")}
        places = []
        for path in sorted(TESTS.rglob("*.py")):
            for node in ast.walk(ast.parse(path.read_bytes(), path)):
                if test_modules.intersection(_imported_names(node)):
                    places.append(f"{path.relative_to(TESTS.parent)}:{node.lineno}")
        return ContractCheck(kept=not places, metadata={"places": places})

    def render_broken_contract(self, check):
        for place in check.metadata["places"]:
            output.print_error(f"{place} imports a test module. Move what it needs to tests/support/ or a conftest.py.")


def _imported_names(node):
    """Yield each part of each dotted name in an import statement."""
    if isinstance(node, ast.ImportFrom) and node.module:
        yield from node.module.split(".")
    if isinstance(node, ast.Import | ast.ImportFrom):
        for alias in node.names:
            yield from alias.name.split(".")

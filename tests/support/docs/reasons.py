"""Extracts error reason codes from the source, so that new ones are documented automatically."""

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from typing import Final

from tests.support.docs.reference_tables import first
from tests.support.system.servers import ROOT

FOLDERS: Final = ("domain", "models", "actors", "gateway", "parsegate")
MAX_LINES: Final = 15
"""The maximum distance between a message's assignment and its use."""
PROBLEM: Final = "Problem"
"""Its arguments are the HTTP status, the reason and the message."""


@dataclass(frozen=True)
class Reason:
    """A reason's first message (`words`, empty if built elsewhere) and its error class or HTTP status (`by`)."""

    words: str
    by: str


def reasons(folders: tuple[str, ...] = FOLDERS) -> dict[str, Reason]:
    """Each reason that is given somewhere."""
    found: dict[str, Reason] = {}
    for folder in folders:
        for reason, entry in _reasons_in(folder):
            if reason not in found or not found[reason].words:
                found[reason] = entry
    return dict(sorted(found.items(), key=lambda one: one[0].lower()))


@cache
def _reasons_in(folder: str) -> list[tuple[str, Reason]]:
    trees = (ast.parse(path.read_text()) for path in sorted((ROOT / folder).rglob("*.py")))
    return [found for tree in trees for found in (*_calls_in(tree), *_classes_in(tree))]


def _classes_in(tree: ast.Module) -> Iterator[tuple[str, Reason]]:
    """Errors with a reason of their own."""
    for node in ast.walk(tree):
        if isinstance(node, ast.ClassDef):
            for line in node.body:
                match line:
                    case ast.Assign(targets=[ast.Name(id="reason")], value=ast.Constant(value=str() as reason)):
                        yield reason, Reason(first(ast.get_docstring(node)), node.name)


def _calls_in(tree: ast.Module) -> Iterator[tuple[str, Reason]]:
    names = {
        target.id: node.value
        for node in tree.body
        if isinstance(node, ast.AnnAssign) and isinstance(target := node.target, ast.Name)
    }
    for node in ast.walk(tree):
        if not isinstance(node, ast.Call):
            continue
        if isinstance(node.func, ast.Name) and node.func.id == PROBLEM and len(node.args) > 2:
            code, words, by = node.args[1], node.args[2], ast.unparse(node.args[0])
        else:
            given = {keyword.arg: keyword.value for keyword in node.keywords}
            if "reason" not in given or not node.args:
                continue
            code, words, by = given["reason"], node.args[0], ast.unparse(node.func)
        if isinstance(code, ast.Name):
            code = names.get(code.id) or code
        if isinstance(words, ast.Name):
            words = _assigned(tree, words)
        if isinstance(code, ast.Constant) and isinstance(code.value, str):
            yield code.value, Reason(_text(words), by)


def _assigned(tree: ast.Module, name: ast.Name) -> ast.expr:
    """Return the last value assigned to a name before its use."""
    found: ast.expr = name
    for node in ast.walk(tree):
        if isinstance(node, ast.Assign) and name.lineno - MAX_LINES < node.lineno < name.lineno:
            for target in node.targets:
                if isinstance(target, ast.Name) and target.id == name.id:
                    found = node.value
    return found


def _text(node: ast.expr) -> str:
    """Return a message with ``…`` for interpolated values, or an empty string if it is not a literal."""
    match node:
        case ast.Constant(value=str() as text):
            return text
        case ast.JoinedStr(values=parts):
            return "".join(str(part.value) if isinstance(part, ast.Constant) else "…" for part in parts)
        case _:
            return ""

"""A pytest plugin that plants small mistakes in the source, one at a time, and records which of them the tests catch.

    python -m pytest -p tests.mutation --tb=no --mutation-report=report.jsonl --mutation-source=domain/money

The tests first run once, to see which of them reach each line. Each mistake is then planted in the memory of a forked
process, which runs the tests that reach it. No source file changes. A second run with the same report tries only the
mistakes that survived, and appends their new results. A larger sample begins with the mistakes of a smaller one.
"""

import ast
import copy
import gc
import importlib
import json
import os
import random
import signal
import time
import traceback
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice, pairwise
from pathlib import Path
from tempfile import TemporaryDirectory
from types import CodeType, FunctionType

import coverage
import pytest

ROOT = Path(__file__).parents[1]
DEFAULT_SOURCES = ("domain/job", "domain/money")
SEED = 0
CPU_PER_MISTAKE_S = 6.0
"""Hundreds of tests reach some lines. Running only some of them can understate the share caught."""
HANG_S = 60
RAISED_STATUS = 70

OPERATORS = {
    ast.Lt: ast.LtE,
    ast.LtE: ast.Lt,
    ast.Gt: ast.GtE,
    ast.GtE: ast.Gt,
    ast.Eq: ast.NotEq,
    ast.NotEq: ast.Eq,
    ast.Add: ast.Sub,
    ast.Sub: ast.Add,
    ast.Mult: ast.FloorDiv,
    ast.FloorDiv: ast.Mult,
    ast.BitOr: ast.BitAnd,
    ast.BitAnd: ast.BitOr,
}
NAMES = {"min": "max", "max": "min", "any": "all", "all": "any"}


@dataclass
class Mistake:
    """A node in a function, and the node that replaces it."""

    path: Path
    module: ast.Module
    function: ast.FunctionDef | ast.AsyncFunctionDef
    node: ast.expr | ast.stmt
    replacement: ast.AST

    def __str__(self) -> str:
        place = f"{self.path.relative_to(ROOT)}:{self.node.lineno}:{self.node.col_offset}"
        return f"{place} {ast.unparse(self.node)} => {ast.unparse(self.replacement)}"

    def can_be_planted(self) -> bool:
        """False if it changes which variables a function closes over, because a live function cannot take such code."""
        original = self._codes(self.module)
        changed = self._codes(self._changed_module())
        return all(
            code.co_freevars == original[place].co_freevars for place, code in changed.items() if place in original
        )

    def plant(self) -> None:
        """Give the module's functions their mistaken code, wherever they were imported or registered."""
        importlib.import_module(".".join(self.path.relative_to(ROOT).with_suffix("").parts))
        codes = self._codes(self._changed_module())
        gc.unfreeze()
        for function in gc.get_objects():
            if type(function) is FunctionType and function.__code__.co_filename == str(self.path):
                old = function.__code__
                if "<lambda>" not in old.co_qualname:
                    function.__code__ = codes[old.co_qualname, old.co_firstlineno]
        gc.freeze()

    def _changed_module(self) -> ast.Module:
        replacement = ast.copy_location(copy.copy(self.replacement), self.node)
        changed = copy.deepcopy(self.module, {id(self.node): replacement})
        return ast.fix_missing_locations(changed)

    def _codes(self, module: ast.Module) -> dict[tuple[str, int], CodeType]:
        compiled = compile(module, str(self.path), "exec", dont_inherit=True)
        return {(code.co_qualname, code.co_firstlineno): code for code in _nested_code(compiled)}


def _nested_code(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _nested_code(constant)


def _with(node: ast.AST, **fields: object) -> ast.AST:
    changed = copy.copy(node)
    vars(changed).update(fields)
    return changed


def _replacements(node: ast.AST) -> Iterator[ast.AST]:
    match node:
        case ast.Compare(ops=operators):
            for index, operator in enumerate(operators):
                if other := OPERATORS.get(type(operator)):
                    yield _with(node, ops=[*operators[:index], other(), *operators[index + 1 :]])
        case ast.BinOp(op=operator) | ast.AugAssign(op=operator) if type(operator) in OPERATORS:
            yield _with(node, op=OPERATORS[type(operator)]())
        case ast.BoolOp(values=values):
            for dropped in values:
                rest = [value for value in values if value is not dropped]
                yield _with(node, values=rest) if len(rest) > 1 else rest[0]
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            yield operand
        case ast.IfExp():
            yield node.body
            yield node.orelse
        case ast.Constant(value=bool(value)):
            yield ast.Constant(not value)
        case ast.Constant(value=int(value)):
            yield ast.Constant(value + 1)
        case ast.Name(id=name) if name in NAMES:
            yield _with(node, id=NAMES[name])
        case ast.If():
            yield _with(node, test=ast.Constant(False))
        case ast.Expr(value=ast.Call() | ast.Await()):
            yield ast.Pass()


def source_files(names: Iterable[str]) -> list[Path]:
    """The named files, and those directly in the named folders."""
    files = []
    for name in names:
        path = ROOT / name
        if not path.exists():
            raise pytest.UsageError(f"--mutation-source: {name} does not exist.")
        files += path.glob("*.py") if path.is_dir() else [path]
    return sorted(files)


def all_mistakes(files: list[Path]) -> list[Mistake]:
    """Every mistake that can be planted in the body of a function, in a seeded order."""
    mistakes = []
    for path in files:
        module = ast.parse(path.read_text())
        functions = [node for node in ast.walk(module) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
        owners = {node: function for function in functions for line in function.body for node in ast.walk(line)}
        for node, function in owners.items():
            mistakes += [Mistake(path, module, function, node, other) for other in _replacements(node)]
    random.Random(SEED).shuffle(mistakes)
    return mistakes


def _passes_in_child(action: Callable[[], bool]) -> bool:
    """Run `action` in a forked process, and end whatever it leaves running.

    Raises:
        RuntimeError: the action raised. That is a fault of this plugin, and must not count as a caught mistake.
    """
    child = os.fork()
    if child == 0:
        os.setsid()
        try:
            os._exit(0 if action() else 1)
        finally:
            traceback.print_exc()
            os._exit(RAISED_STATUS)
    _, status = os.waitpid(child, 0)
    with suppress(ProcessLookupError):
        os.killpg(child, signal.SIGKILL)
    if os.waitstatus_to_exitcode(status) == RAISED_STATUS:
        raise RuntimeError("The forked process failed outside a test.")
    return status == 0


class Run:
    """Takes the place of pytest's loop over the tests."""

    def __init__(self, session: pytest.Session, files: list[Path]) -> None:
        self.session = session
        self.files = files
        self.tests = {test.nodeid: test for test in session.items}
        self.seconds: dict[str, float] = {}
        self.reaching: dict[str, dict[int, list[str]]] = {}

    def trace(self) -> None:
        """Find the tests that reach each line, and the CPU time of each that passes."""
        with TemporaryDirectory() as name:
            folder = Path(name)
            _passes_in_child(partial(self._trace_into, folder))
            self.seconds = json.loads((folder / "seconds").read_text())
            lines = coverage.CoverageData(str(folder / "lines"))
            lines.read()
            self.reaching = {path: lines.contexts_by_lineno(path) for path in lines.measured_files()}

    def _trace_into(self, folder: Path) -> bool:
        included = [str(path) for path in self.files]
        tracer = coverage.Coverage(str(folder / "lines"), include=included, config_file=False)
        tracer.start()
        for name, following in pairwise([*self.tests, None]):
            tracer.switch_context(name)
            began_s = time.process_time()
            if self._passes(name, following):
                self.seconds[name] = time.process_time() - began_s
        tracer.stop()
        tracer.save()
        (folder / "seconds").write_text(json.dumps(self.seconds))
        return True

    def _passes(self, name: str, following: str | None) -> bool:
        failures = self.session.testsfailed
        self.session.config.hook.pytest_runtest_protocol(item=self.tests[name], nextitem=self.tests.get(following))
        return self.session.testsfailed == failures

    def tests_for(self, mistake: Mistake) -> list[str]:
        """The tests to run with the mistake planted. They take as many paths through its function as time allows."""
        paths = self._lines_by_test(mistake.path, mistake.function)
        quickest_first = sorted(self._lines_by_test(mistake.path, mistake.node), key=self.seconds.get)
        times_taken = Counter()
        turns = {}
        for name in quickest_first:
            turns[name] = times_taken[paths[name]]
            times_taken[paths[name]] += 1
        chosen = []
        total_s = 0.0
        for name in sorted(quickest_first, key=turns.get):
            if total_s < CPU_PER_MISTAKE_S:
                chosen.append(name)
                total_s += self.seconds[name]
        return chosen

    def _lines_by_test(self, path: Path, node: ast.expr | ast.stmt) -> dict[str, tuple[int, ...]]:
        """The node's lines that each passing test reaches."""
        reached = defaultdict(tuple)
        for line in range(node.lineno, node.end_lineno + 1):
            for name in self.reaching.get(str(path), {}).get(line, ()):
                if name in self.seconds:
                    reached[name] += (line,)
        return reached

    def is_caught(self, mistake: Mistake) -> bool:
        """True if a test fails with the mistake planted, and the same tests pass without it."""
        names = self.tests_for(mistake)

        def run() -> bool:
            return all(self._passes(name, following) for name, following in pairwise([*names, None]))

        def plant_and_run() -> bool:
            mistake.plant()
            return run()

        if not names or _passes_in_child(plant_and_run):
            return False
        return _passes_in_child(run)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--mutation-report", type=Path, required=True, help="the file of results, one JSON object a line")
    parser.addoption("--mutation-sample", type=int, help="try only this many mistakes")
    parser.addoption("--mutation-source", action="append", help="a source file or folder to change; may be repeated")


def pytest_runtestloop(session: pytest.Session) -> bool:
    report = session.config.getoption("mutation_report")
    earlier = [json.loads(line) for line in report.read_text().splitlines()] if report.exists() else []
    caught = {result["mistake"] for result in earlier if result["caught"]}
    files = source_files(session.config.getoption("mutation_source") or DEFAULT_SOURCES)
    sample = islice(filter(Mistake.can_be_planted, all_mistakes(files)), session.config.getoption("mutation_sample"))
    run = Run(session, files)
    run.trace()
    for test in session.items:
        test.add_marker(pytest.mark.timeout(HANG_S))
    for mistake in sample:
        if str(mistake) in caught:
            continue
        result = {"mistake": str(mistake), "caught": run.is_caught(mistake), "tests": len(run.tests_for(mistake))}
        with report.open("a") as file:
            print(json.dumps(result), file=file)
    return True

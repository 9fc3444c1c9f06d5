"""The packages that the source imports and those that pyproject.toml declares agree."""

import ast
import sys
import tomllib
from importlib.metadata import packages_distributions, version

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.support.system.servers import ROOT

PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
OWN = PYPROJECT["tool"]["importlinter"]["root_packages"]
EXTRAS = PYPROJECT["project"]["optional-dependencies"]
REQUIRED, OPTIONAL = (
    {canonicalize_name(one.name): one for one in map(Requirement, lines)}
    for lines in (
        PYPROJECT["project"]["dependencies"],
        [line for extra, lines in EXTRAS.items() if extra not in {"test", "bench"} for line in lines],
    )
)
PRIVATE_APIS_USED = ("dramatiq", "peewee", "pika", "uvicorn")


def imported_distributions():
    """For each third-party top-level name in the source, the distributions that provide it."""
    names = set()
    for file in (file for package in OWN for file in (ROOT / package).rglob("*.py")):
        for node in ast.walk(ast.parse(file.read_bytes())):
            if isinstance(node, ast.Import):
                names |= {alias.name.partition(".")[0] for alias in node.names}
            elif isinstance(node, ast.ImportFrom) and not node.level:
                names.add(node.module.partition(".")[0])
    providers = packages_distributions()
    third_party = names - {*OWN, *sys.stdlib_module_names, "_typeshed"}
    return {name: set(map(canonicalize_name, providers.get(name, [name]))) for name in third_party}


@pytest.mark.slow
def test_imports_and_declarations_agree():
    imported = imported_distributions()
    assert [name for name, providers in imported.items() if not providers & {*REQUIRED, *OPTIONAL}] == []
    assert set(REQUIRED) - set().union(*imported.values()) == set()


def test_adlfs_is_new_enough_to_rewrite_the_mark_without_deleting_it():
    assert list(OPTIONAL["adlfs"].specifier.filter(["2024.7.0", "2026.8.0"])) == ["2026.8.0"]


def test_every_dependency_has_a_lower_bound():
    operators = {name: {part.operator for part in one.specifier} for name, one in (REQUIRED | OPTIONAL).items()}
    assert [name for name in operators if not operators[name] & {">=", "=="}] == []


def test_private_apis_are_limited_to_the_tested_minor_release():
    for name in PRIVATE_APIS_USED:
        major, minor = map(int, version(name).split(".")[:2])
        assert version(name) in REQUIRED[name].specifier
        assert f"{major}.{minor + 1}" not in REQUIRED[name].specifier, name


def test_releases_known_not_to_work_are_excluded():
    broken = {"peewee": "4.4", "dramatiq": "2.0", "pillow-heif": "1.8.1"}
    assert [name for name, release in broken.items() if release in REQUIRED[name].specifier] == []

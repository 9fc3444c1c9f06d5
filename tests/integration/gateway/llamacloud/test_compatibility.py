"""docs/compatibility.md against the gateway and the installed SDK. test_reader.py runs the real reader."""

import inspect
import re

import pytest
from llama_cloud import LlamaCloud
from llama_cloud.types.parsing_create_params import ParsingCreateParams

from gateway.llamacloud.parameters import UNSUPPORTED_FIELDS
from gateway.llamacloud.reader.options import OPTIONS, Accepted, Combined, Copied, Formatting, Refused
from gateway.llamacloud.reader.translation import translate
from tests.support.database import state_of
from tests.support.docs.compatibility_page import listed
from tests.support.gateway_harness import running_gateway
from tests.support.provider.sdk_methods import sdk_methods

STATUSES = {Copied: "translated", Combined: "translated", Formatting: "supported", Accepted: "supported"}


@pytest.fixture
def gateway(tmp_path):
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as running:
        running.client()
        yield running


def without_parameters(path):
    return re.sub(r"{\w+}", "{}", path)


def test_every_sdk_method_is_listed_as_the_gateway_serves_it(gateway):
    served = {without_parameters(path) for path in gateway.http.get("/openapi.json").json()["paths"]}
    page, used = listed("SDK methods"), set()
    with LlamaCloud(api_key="unused", base_url=gateway.url) as sdk:
        for name, method in sdk_methods(sdk):
            row = name if name in page else name.partition(".")[0]
            used.add(row)
            paths = {without_parameters(path) for path in re.findall(r'"(/api/[^"]+)"', inspect.getsource(method))}
            assert paths & served == (paths if page[row][0] == "supported" else set()), name
    assert used == set(page)


def test_every_sdk_parse_option_is_listed():
    statuses = {name: cells[0] for name, cells in listed("SDK parse options").items()}
    assert statuses == {
        name: "refused" if name in UNSUPPORTED_FIELDS else "supported" for name in ParsingCreateParams.__annotations__
    }


def test_every_reader_option_is_listed_as_it_is_handled():
    page = listed("Reader options")
    for name, option in OPTIONS.items():
        assert page[name][0] == ("refused" if isinstance(option, Refused) else STATUSES[type(option)]), name


def test_the_tier_table_is_what_the_options_select():
    for name, cells in listed("Tiers").items():
        for tier, cell in zip(("fast", "cost_effective", "agentic", "agentic_plus"), cells, strict=True):
            for value in re.findall(r"`(\w+)`", cell):
                assert translate({name: [value]}).request["tier"] == tier, (name, value)

"""Any page content renders to outputs that match the SDK's models."""

from hypothesis import given
from hypothesis import strategies as st
from llama_cloud.types import ParsingGetResponse

from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.formats.documents import ExtractedDocument
from llamaparse.simulator.formats.pages import Page
from llamaparse.simulator.provider.billing import compute_bill
from llamaparse.simulator.provider.job import Result
from llamaparse.simulator.results.outputs import FILES, Outputs
from tests.support.provider.simulator_control import RICH

PIECES = [
    *"\n\n|\\ aé\0\r\f",
    "| a |\n| --- |\n",
    "```",
    "```\n",
    "# ",
    "- ",
    "1. ",
    "[a](b)",
    "!",
    "a: ",
    "[x] ",
    "1.50",
]
JOB = {"id": "pjb-1", "project_id": "project", "status": "COMPLETED"}


@given(text=st.lists(st.sampled_from(PIECES), max_size=20).map("".join), as_pipes=st.booleans())
def test_any_page_renders_in_the_sdks_shapes(text, as_pipes):
    output = {**RICH["output_options"], "markdown": {"tables": {"output_tables_as_markdown": as_pipes}}}
    params = ParseParams.model_validate({**RICH, "output_options": output})
    reading = ExtractedDocument(2, (Page(1, text, text), Page(2, error="damaged")))
    outputs = Outputs(Result(params, reading, compute_bill(params, "a.pdf", reading)))
    inline = {name: getattr(outputs, name) for name in ("markdown", "text", "items", "forms", "metadata")}
    result = ParsingGetResponse.model_validate({"job": JOB, **inline})
    assert [page.success for page in result.items.pages] == [True, False]
    assert all(outputs.file(kind) is not None for kind in FILES)

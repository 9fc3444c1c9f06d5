"""In a trial, no page of the simulator passes as LlamaParse's."""

import pytest

from gateway.ocr.result import SIMULATED, notice
from models.trial.open_data import note_trial
from tests.support.ocr import inline, ocr_site, pages_of
from tests.support.provider.simulator_control import make_pdf


def marks_of(response):
    """For each page, its provenance and whether its metadata and its text call it simulated."""
    return [
        (page["metadata"]["parsegate_provenance"], page["metadata"]["parsegate_simulated"], SIMULATED in str(page))
        for page in response.raise_for_status().json()
    ]


def test_every_simulated_page_and_its_copy_is_marked(site):
    note_trial(is_aside=False)
    pdf = site.pdf(2)
    assert marks_of(site.process(pdf)) == [("real", True, True)] * 2
    assert marks_of(site.process(pdf, headers={"X-OpenWebUI-User-Id": "ada"})) == [("cached", True, True)] * 2
    assert [page["markdown"].endswith(notice(SIMULATED)) for page in pages_of(site.ocr(inline(pdf)))] == [True] * 2


def test_a_page_of_the_local_parser_is_not_simulated(site):
    note_trial(is_aside=False)
    response = site.process(b"Some words.", "a.txt")
    assert marks_of(response) == [("mock", False, False)]
    assert "Parsegate-Simulated" not in response.headers


@pytest.mark.parametrize("is_trial", [True, False])
def test_every_interface_marks_a_simulated_result(site, is_trial):
    if is_trial:
        note_trial(is_aside=False)
    response = site.process(site.pdf(1))
    job_id = response.headers["Parsegate-Job-Id"]
    others = [site.http.get(path) for path in (f"/v1/documents/{job_id}/result", f"/api/v2/parse/{job_id}")]
    for each in (response, *others):
        assert each.raise_for_status().headers.get("Parsegate-Simulated") == ("true" if is_trial else None)


def test_one_scanned_page_among_many_says_that_the_simulator_has_no_ocr(simulator, tmp_path):
    with ocr_site(simulator, tmp_path) as site:
        pdf = make_pdf(tmp_path / "scan.pdf", [*["Some words."] * 20, None]).read_bytes()
        assert "no OCR" in site.process(pdf).json()[-1]["page_content"]

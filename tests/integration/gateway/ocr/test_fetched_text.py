"""A text that is fetched by URL is read in the charset that its server states."""

import pytest

from tests.support.ocr import ocr_site, pages_of
from tests.support.system.raw_server import RawServer, answering, reply

LETTER = "Мы получили ваше письмо и ответим на него в течение недели. Пожалуйста, проверьте адрес доставки.\n"


@pytest.mark.parametrize(
    ("text", "charset"),
    [("a и", "Windows-1251"), (LETTER, "ISO-8859-1"), (LETTER, "x" * 5000)],
    ids=["stated", "a server's default", "malformed"],
)
def test_fetched_text_is_read_in_its_charset(simulator, tmp_path, text, charset):
    answer = answering(reply(200, text.encode("cp1251"), f"text/plain; charset={charset}"))
    with RawServer(answer) as server, ocr_site(simulator, tmp_path, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as site:
        (page,) = pages_of(site.ocr({"document_url": f"http://127.0.0.1:{server.port}/a.txt"}, model="local"))
    content, *notices = page["markdown"].split("\n\n")
    is_guessed = text == LETTER
    assert (content, ["windows-1251" in notice for notice in notices]) == (text.strip(), [True] * is_guessed)

"""A mailbox is divided between its messages, and nowhere else."""

import pytest

from tests.support.samples.local_parsing import one_page


def mailbox(body, separator="From a@example.org Mon Mar  2 08:00:00 2026", line_end="\n"):
    message = f"{separator}\nSubject: Fees\n\nHello,\n\n{body}\n\n"
    return one_page((message * 2).replace("\n", line_end), "a.mbox")


@pytest.mark.parametrize(
    "body",
    [
        "From Monday the new fee is 14 euros.",
        "From Monday the gym opens at 08:30 in 2027.\nNote: bring a key.",
        "From Berlin Mon Mar 2 08:00 by train\nArrival: 10:00",
        "From a@example.org you get 2 keys.\nNote: bring both.",
        "From next Mon Mar 2 2026 08:00 the hall is closed.",
    ],
)
def test_a_sentence_that_starts_with_from_stays(body):
    assert mailbox(body).text.count(body) == 2


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
@pytest.mark.parametrize(
    "separator",
    [
        "From 1545668983@xxx Mon Mar 02 08:00:00 +0000 2026",
        "From - Mon Mar 02 2026 08:00:00 GMT+0100",
        "From MAILER-DAEMON Mon Mar  2 8:00 CET 2026",
        "From a@example.org Mon Mar  2 08:00:00 26",
        "From root Mon Mar  2 08:00:00 26",
        "From a@example.org Mon, 2 Mar 2026 08:00:00 +0000",
        "From - Mon Mar 2 2026",
        "From - ",
        "From ",
        "From a at example.org  Mon Mar  2 08:00:00 2026",
    ],
)
def test_the_separators_of_mail_programs_divide_the_messages(separator, line_end):
    page = mailbox("Bye", separator, line_end)
    assert page.markdown == "\n\n".join(["- **Subject:** Fees\n\nHello,\n\nBye"] * 2)


def test_an_unknown_separator_loses_no_message_after_one_with_parts():
    message = 'From "A B"@example.org\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\nGrüße aus Köln\n--b--\n\n'
    assert one_page(message * 3, "a.mbox").text.count("Grüße aus Köln") == 3

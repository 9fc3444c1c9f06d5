"""What the local parser and the classifier make of a piece of HTML."""

import io

from parsegate_local.classifier.files.verdict import classify_file
from tests.support.samples.local_parsing import parse
from tests.support.samples.web_files import WEB_FILES


def text_of(markup, name="a.html"):
    """The words of a file that gets no warning, without an e-mail's headers."""
    document = parse(WEB_FILES[name](markup), name)
    assert document.warnings == ()
    return " ".join(document.pages[0].text.rpartition("Subject: Rules")[2].split())


def routing_reason(markup):
    return classify_file(io.BytesIO(markup.encode()), "a.html").file_reason

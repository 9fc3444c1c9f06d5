"""The same HTML as a web page, an e-book, an e-mail or a saved page."""

from email.message import EmailMessage

from tests.support.samples.local_parsing import parse
from tests.support.samples.office import archive


def epub(body, css=""):
    return archive(
        {
            "mimetype": "application/epub+zip",
            "META-INF/container.xml": '<container xmlns="urn:oasis:names:tc:opendocument:xmlns:container">'
            '<rootfiles><rootfile full-path="OPS/a.opf"/></rootfiles></container>',
            "OPS/a.opf": '<package xmlns="http://www.idpf.org/2007/opf"><manifest><item id="a" href="a%20b.xhtml" '
            'media-type="application/xhtml+xml"/></manifest><spine><itemref idref="a"/></spine></package>',
            "OPS/a b.xhtml": '<?xml version="1.0"?><html xmlns="http://www.w3.org/1999/xhtml"><head><title/>'
            f'<link rel="stylesheet" href="../a.css"/></head><body>{body}</body></html>',
            "a.css": css,
        }
    )


WEB_FILES = {
    "a.html": str.encode,
    "a.epub": epub,
    "a.eml": lambda body: f"From: a@example.com\nSubject: Rules\nContent-Type: text/html\n\n{body}".encode(),
}


def saved_page(markup, files):
    archive = EmailMessage()
    for name, text in {"index.html": markup, **files}.items():
        location = f"Content-Location: https://depot.example/{name}"
        archive.add_related(text, subtype=name.rpartition(".")[2], headers=[location])
    return parse(archive.as_bytes(), "a.mhtml")

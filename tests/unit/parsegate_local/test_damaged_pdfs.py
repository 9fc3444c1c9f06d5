"""Damage that PDFium hides gets a warning and is never kept by routing. Files that only look damaged stay free."""

import base64
import io
import zlib

import pytest
from fpdf.enums import EncryptionMethod

from domain.errors import DocumentRefused
from domain.result.damage_warnings import DAMAGED_WARNING
from parsegate_local.classifier.pages import classify_pdf
from parsegate_local.pdf.damage import verdict
from parsegate_local.pdf.damage.verdict import find_damage
from parsegate_local.process.steps import Steps
from tests.support.samples.damaged_pdfs import BROKEN, FLATE, FORM, PACKED, PROSE, signed, with_stream
from tests.support.samples.documents import new_pdf
from tests.support.samples.drawn_pages import pdf, reasons
from tests.support.samples.expensive_pdfs import MEGABYTE, packed, stream
from tests.support.samples.local_parsing import SENTENCE, parse, typed

ASCII85 = FORM + b"/Filter[/ASCII85Decode/FlateDecode]"
IMAGE = b"/Subtype/Image/Width 8/Height 8/BitsPerComponent 8/ColorSpace/DeviceGray"
STORED = zlib.compress(PROSE + b"\n", level=0)
INTACT = with_stream(PACKED)


def assert_warned(content, cause):
    parsed = parse(content, "a.pdf")
    [warning] = [warning for warning in parsed.warnings if cause in warning]
    assert all(warning in page.warnings for page in parsed.pages)
    assert set(reasons(content)) == {"unreadable"}


def assert_kept(content):
    parsed = parse(content, "a.pdf")
    assert parsed.warnings == ()
    assert all(page.warnings == () for page in parsed.pages)
    assert set(reasons(content)) == {"plain_text"}


def unclosed():
    packer = zlib.compressobj()
    return packer.compress(PROSE) + packer.flush(zlib.Z_SYNC_FLUSH)


def updated(content, data):
    """Append a revision that replaces the stream of `with_stream`."""
    previous_index = int(content.rpartition(b"startxref")[2].split()[0])
    body = content + b"\n3 0 obj\n" + stream(FORM + FLATE, data) + b"\nendobj\n"
    index = b"xref\n3 1\n%010d 00000 n \n" % (len(content) + 1)
    return body + index + b"trailer<</Size 8/Root 1 0 R/Prev %d>>\nstartxref\n%d\n%%%%EOF" % (previous_index, len(body))


def encrypted(method):
    document = new_pdf()
    document.set_compression(True)
    document.set_encryption(owner_password="owner", encryption_method=method)
    for _ in range(2):
        document.add_page()
        typed(document, SENTENCE)
    return bytes(document.output())


def with_thumbnail(form):
    """Prose, and a page that draws the stream `form`. Their thumbnail has a broken palette."""
    thumbnail = stream(b"/Width 8/Height 8/BitsPerComponent 8/ColorSpace 5 0 R", bytes(64))
    objects = [stream(FORM + FLATE, form), thumbnail, b"[/Indexed/DeviceRGB 255 6 0 R]", stream(FLATE, BROKEN)]
    return pdf(PROSE, b"/S Do", resources=b"/XObject<</S 3 0 R>>", page=b"/Thumb 4 0 R", objects=objects)


def with_attachment(data, entries=b"/Type/EmbeddedFile", *, form=PACKED, is_length_first=False, length_form=b"%d"):
    """Prose, and a page that draws the stream `form`. An attachment before it has its length in another object."""
    length_number = 3 if is_length_first else 4
    attachment = b"<<%b/Length %d 0 R>>stream\n%b\nendstream" % (entries, length_number, data)
    length = length_form % len(data)
    objects = [length, attachment] if is_length_first else [attachment, length]
    return pdf(PROSE, b"/S Do", resources=b"/XObject<</S 5 0 R>>", objects=[*objects, stream(FORM + FLATE, form)])


def wiped(content, number):
    """Overwrite an object with zeros."""
    start = content.index(b"\n%d 0 obj" % number) + 1
    end = content.index(b"endobj", start) + len(b"endobj")
    return content[:start] + bytes(end - start) + content[end:]


LONG_PAGES = pdf(*[PROSE + b" " * 2048] * 3)
DAMAGED_ATTACHMENT = pdf(objects=[b"5", b"7", *[stream(b"/Type/ObjStm" + FLATE, BROKEN)] * 2])
"""Its own objects 3 and 4 are numbers too, like the length of the stream that holds it."""
ZEROS = bytes(4096)

DAMAGED = {
    "invalid data": with_stream(BROKEN),
    "invalid header": with_stream(b"??" + PACKED[2:]),
    "changed letter": with_stream(STORED.replace(b"65", b"61", 1)),
    "converted line ends": with_stream(STORED).replace(b"\n", b"\r\n"),
    "overwritten with zeros": with_stream(STORED[:60] + bytes(60)),
    "shorter than its length": INTACT.replace(PACKED, PACKED[:60]),
    "inside ASCII85": with_stream(base64.a85encode(BROKEN) + b"~>", ASCII85),
    "form that may draw images": with_stream(BROKEN, FORM + FLATE + b"/Resources<</ProcSet[/ImageB]>>/Metadata 9 0 R"),
    "object stream": pdf(PROSE, objects=[stream(b"/Type/ObjStm/N 1/First 4" + FLATE, BROKEN)]),
    "latest revision": updated(INTACT, BROKEN),
    "beside a thumbnail's broken palette": with_thumbnail(BROKEN),
    "after an attached PDF": with_attachment(DAMAGED_ATTACHMENT, form=BROKEN),
}
HARMLESS = {
    "no checksum": with_stream(PACKED[:-4]),
    "half a checksum": with_stream(PACKED[:-2] + b"\r\n"),
    "checksum of zero": with_stream(PACKED[:-4] + bytes(4)),
    "checksum of the compressed bytes": with_stream(PACKED[:-4] + zlib.adler32(PACKED[2:-4]).to_bytes(4)),
    "no end": with_stream(unclosed() + b"\r\n"),
    "bytes after the end": with_stream(PACKED + b"left over"),
    "ASCII85": with_stream(base64.a85encode(PACKED, wrapcol=60) + b"~>", ASCII85),
    "wrong length": INTACT.replace(b"/Length %d" % len(PACKED), b"/Length 1"),
    "length too great": with_stream(PACKED + b"x" * 99).replace(b"x" * 99, b""),
    "length counts a missing checksum": INTACT.replace(PACKED, PACKED[:-4]),
    "earlier revision": updated(with_stream(BROKEN), PACKED),
    "unused stream": pdf(PROSE, objects=[stream(FLATE, BROKEN)]),
    "palette of a thumbnail": with_thumbnail(PACKED),
}
ATTACHED = {
    "length after it": with_attachment(DAMAGED_ATTACHMENT),
    "length before it": with_attachment(DAMAGED_ATTACHMENT, is_length_first=True),
    "without a type": with_attachment(DAMAGED_ATTACHMENT, b""),
    "in stored blocks": with_attachment(zlib.compress(DAMAGED_ATTACHMENT, level=0), b"/Type/EmbeddedFile" + FLATE),
    "with wiped objects": with_attachment(wiped(LONG_PAGES, 6)),
    # The search for lengths misses this form, as it misses one in an object stream.
    "length out of sight": with_attachment(DAMAGED_ATTACHMENT, length_form=b"+%d"),
}
HARMLESS_ZEROS = {
    "in a stream": pdf(PROSE, objects=[stream(IMAGE, ZEROS)]),
    "in a stream whose length is elsewhere": with_attachment(ZEROS, IMAGE),
    "in a stream whose length is wrong": pdf(PROSE, objects=[stream(IMAGE, ZEROS)]).replace(b"h 4096", b"h 1000"),
    "after the end": INTACT + ZEROS,
    "after the end and other bytes": INTACT + b"left over" + ZEROS,
    "between two revisions": updated(INTACT + b"\r\n" + ZEROS, PACKED),
    "in the room for a signature": pdf(PROSE, objects=[b"<</Type/Sig/Contents(signature%b)>>" % ZEROS]),
    "too few": pdf(PROSE, objects=[b"null" + bytes(2047)]),
}
WITHOUT_TEXT = {
    "image": stream(IMAGE + FLATE, BROKEN),
    "metadata": stream(b"/Type/Metadata" + FLATE, BROKEN),
    "attachment": stream(b"/Type /EmbeddedFile" + FLATE, BROKEN),
    "attached damaged PDF": stream(b"/Type/EmbeddedFile", pdf(objects=[stream(FLATE, BROKEN)] * 2)),
    "empty glyph": stream(FLATE, b"0 0 d0\n"),
}


@pytest.mark.parametrize("kind", DAMAGED)
def test_a_broken_stream_gives_every_page_a_warning_and_routing_keeps_none(kind):
    assert_warned(DAMAGED[kind], "damaged")


@pytest.mark.parametrize("kind", HARMLESS)
def test_a_flaw_that_loses_no_text_is_no_damage(kind):
    assert_kept(HARMLESS[kind])


@pytest.mark.parametrize("kind", ATTACHED)
def test_an_attached_pdf_whose_length_is_a_reference_is_not_checked(kind):
    assert_kept(ATTACHED[kind])


@pytest.mark.parametrize("number", [4, 6, 8], ids=["first page", "middle page", "last page"])
def test_zeros_that_wipe_a_whole_object_are_damage(number):
    assert_warned(wiped(LONG_PAGES, number), "damaged")


def test_harmless_zeros_hide_no_later_ones():
    content = pdf(PROSE, PROSE + b" " * 2048, objects=[b"(%b)" % ZEROS])
    assert_warned(wiped(content, 7), "damaged")


@pytest.mark.parametrize("padding", range(0, 9000, 997))
def test_two_kilobytes_of_zeros_are_found_wherever_they_start(padding):
    content = pdf(PROSE, objects=[b"null" + b" " * padding + bytes(2048)])
    assert find_damage(io.BytesIO(content), Steps()) == DAMAGED_WARNING


@pytest.mark.parametrize("kind", HARMLESS_ZEROS)
def test_zeros_that_wipe_nothing_are_no_damage(kind):
    assert find_damage(io.BytesIO(HARMLESS_ZEROS[kind]), Steps()) is None


@pytest.mark.parametrize("kind", WITHOUT_TEXT)
def test_streams_without_text_are_not_checked(kind):
    assert_kept(pdf(PROSE, page=b"/PieceInfo 3 0 R", objects=[WITHOUT_TEXT[kind]]))


@pytest.mark.parametrize("method", [EncryptionMethod.RC4, EncryptionMethod.AES_128])
def test_encryption_is_no_damage_even_if_the_index_is_wrong(method):
    content = encrypted(method)
    assert_kept(content)
    assert_kept(content.replace(b"endobj", b"endobj     "))


def test_an_encrypted_file_with_inserted_bytes_is_damaged():
    assert_warned(encrypted(EncryptionMethod.RC4).replace(b"\nstream\n", b"\nstream\ninserted", 1), "damaged")


def test_an_encrypted_file_with_overwritten_bytes_is_damaged():
    before, keyword, after = encrypted(EncryptionMethod.RC4).partition(b"\nstream\n")
    assert_warned(before + keyword + b"changed" + after[7:], "damaged")


def test_a_file_that_is_too_large_to_confirm_is_damaged_unless_it_is_encrypted(monkeypatch):
    monkeypatch.setattr(verdict, "MAX_COPIED_BYTES", 0)
    assert_warned(with_stream(BROKEN), "damaged")
    assert_kept(encrypted(EncryptionMethod.RC4))


@pytest.mark.parametrize("is_later_sample", [False, True])
def test_an_intact_page_of_a_damaged_file_is_not_kept_when_selected_alone(is_later_sample):
    classified = classify_pdf(io.BytesIO(with_stream(BROKEN)), [1], is_later_sample=is_later_sample)
    assert [page.reason for page in classified.classes] == ["unreadable"]


def test_a_huge_stream_is_not_inflated_to_its_end_and_hides_no_later_damage():
    huge = stream(FLATE, packed(b"", b" " * MEGABYTE, 40)[:-4] + b"oops")
    assert_kept(pdf(PROSE, page=b"/PieceInfo 3 0 R", objects=[huge]))
    assert_warned(pdf(PROSE, page=b"/PieceInfo[3 0 R 4 0 R]", objects=[huge, stream(FLATE, BROKEN)]), "damaged")


@pytest.mark.parametrize("place", [PACKED[20:], b"Tj"], ids=["compressed", "uncompressed"])
def test_a_signature_that_cuts_through_text_gets_the_advice_to_extract_the_pdf(place):
    assert_warned(signed(INTACT, INTACT.rindex(place) + 1), "Extract the PDF")


def test_the_advised_command_writes_the_pdf_unchanged_on_windows():
    assert_warned(signed(INTACT, INTACT.rindex(b"Tj") + 1), " -binary ")


def test_a_signed_file_that_is_read_whole_stays_free():
    assert_kept(signed(INTACT))
    assert_kept(signed(INTACT, INTACT.index(b"65535")))


def test_a_signature_that_only_cuts_through_a_logo_gives_no_warning():
    pixels = b"\x80" * 64
    logo = b"q 20 0 0 20 60 760 cm /S Do Q "
    content = pdf(logo + PROSE, resources=b"/XObject<</S 3 0 R>>", objects=[stream(IMAGE, pixels)])
    assert parse(signed(content, content.index(pixels) + 9), "a.pdf.p7m") == parse(content, "a.pdf")


@pytest.mark.parametrize(
    ("place", "reason"),
    [(b"/Root", "PDF_IS_BROKEN"), (b"/Contents", "NO_DATA_FOUND_IN_FILE"), (b"[3 0 R]", "NO_DATA_FOUND_IN_FILE")],
)
def test_the_refusal_of_a_signed_file_says_to_extract_the_pdf(place, reason):
    content = pdf(PROSE)
    with pytest.raises(DocumentRefused, match="Extract the PDF") as refusal:
        parse(signed(content, content.index(place) + 2), "a.pdf.p7m")
    assert refusal.value.reason == reason

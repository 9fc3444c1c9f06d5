"""Word and OpenDocument files that are built from raw XML, and the names of Office parts."""

from tests.support.samples.office import archive

RELATIONSHIPS = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
W = (
    'xmlns:w="http://schemas.openxmlformats.org/wordprocessingml/2006/main" xmlns:v="urn:schemas-microsoft-com:vml" '
    'xmlns:m="http://schemas.openxmlformats.org/officeDocument/2006/math"'
)
ODF = " ".join(
    f'xmlns:{prefix}="urn:oasis:names:tc:opendocument:xmlns:{prefix.replace("draw", "drawing")}:1.0"'
    for prefix in ("office", "text", "table", "draw", "style", "presentation")
)
SHEET = "xl/worksheets/sheet1.xml"


def run(text):
    return f'<w:r><w:t xml:space="preserve">{text}</w:t></w:r>'


def links(**targets):
    entries = "".join(f'<Relationship Id="{k}" Type="{RELATIONSHIPS}/{k}" Target="{t}"/>' for k, t in targets.items())
    namespace = "http://schemas.openxmlformats.org/package/2006/relationships"
    return f'<Relationships xmlns="{namespace}">{entries}</Relationships>'


def word(body, main="document.xml", **parts):
    return archive(
        {
            "_rels/.rels": links(officeDocument=f"word/{main}"),
            f"word/{main}": f"<w:document {W}><w:body>{body}</w:body></w:document>",
            f"word/_rels/{main}.rels": links(**{kind: f"{kind}.xml" for kind in parts}),
            **{f"word/{kind}.xml": f"<w:{kind} {W}>{xml}</w:{kind}>" for kind, xml in parts.items()},
        }
    )


def opendocument(kind, body, styles="", **parts):
    return archive(
        {
            "mimetype": f"application/vnd.oasis.opendocument.{kind}",
            "content.xml": f"<office:document-content {ODF}>{styles}<office:body><office:{kind}>{body}</office:{kind}>"
            "</office:body></office:document-content>",
            **parts,
        }
    )

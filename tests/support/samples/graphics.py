"""Slides and Word documents with charts and SmartArt."""

from tests.support.samples.office import TRANSITIONAL, archive

_SCHEMAS = "http://schemas.openxmlformats.org"
CHART = f"{_SCHEMAS}/drawingml/2006/chart"
NEW_CHART = "http://schemas.microsoft.com/office/drawing/2014/chartex"
DIAGRAM = f"{_SCHEMAS}/drawingml/2006/diagram"
PREFIXES = (
    f'xmlns:a="{_SCHEMAS}/drawingml/2006/main" xmlns:p="{_SCHEMAS}/presentationml/2006/main" '
    f'xmlns:w="{_SCHEMAS}/wordprocessingml/2006/main" xmlns:mc="{_SCHEMAS}/markup-compatibility/2006" '
    f'xmlns:r="{TRANSITIONAL}" xmlns:c="{CHART}" xmlns:dgm="{DIAGRAM}"'
)


def links(**targets):
    """A relationships part. The kind of each link is also its id."""
    entries = (
        f'<Relationship Id="{kind}" Type="{TRANSITIONAL}/{kind}" Target="/{to}"/>' for kind, to in targets.items()
    )
    return f'<Relationships xmlns="{_SCHEMAS}/package/2006/relationships">{"".join(entries)}</Relationships>'


def lines(*texts):
    return "".join(f"<a:p><a:r><a:t>{text}</a:t></a:r></a:p>" for text in texts)


def place(row):
    return f'<a:off x="0" y="{row * 1_000_000}"/><a:ext cx="4000000" cy="900000"/>'


def text_box(text, row):
    return f"<p:sp><p:spPr><a:xfrm>{place(row)}</a:xfrm></p:spPr><p:txBody>{lines(text)}</p:txBody></p:sp>"


def with_graphic(suffix, graphic, *, around="{0}", parts=None):
    """A "docx" or "pptx" file that shows a graphic's part. `around` encloses its paragraph or frame."""
    kind, reference = "chart", '<c:chart r:id="chart"/>'
    if graphic.startswith("<dataModel"):
        kind, reference = "diagramData", '<dgm:relIds r:dm="diagramData"/>'
    elif NEW_CHART in graphic:
        kind, reference = "chartEx", '<cx:chart r:id="chartEx"/>'
    shape = f"<a:graphic><a:graphicData>{reference}</a:graphicData></a:graphic>"
    if suffix == "docx":
        shape = f"<w:drawing>{shape}</w:drawing>"
    else:
        shape = f"<p:graphicFrame><p:xfrm>{place(1)}</p:xfrm>{shape}</p:graphicFrame>"
    if kind == "chartEx":
        choice = f'<mc:Choice xmlns:cx="{NEW_CHART}" Requires="cx">{shape}</mc:Choice>'
        shape = f"<mc:AlternateContent>{choice}<mc:Fallback/></mc:AlternateContent>"
    build = _word_parts if suffix == "docx" else _slide_parts
    return archive(build(shape, around, links(**{kind: "graphic.xml"})) | {"graphic.xml": graphic} | (parts or {}))


def _word_parts(shape, around, own_links):
    body = "<w:p><w:r><w:t>Report</w:t></w:r></w:p>" + around.format(f"<w:p><w:r>{shape}</w:r></w:p>")
    return {
        "_rels/.rels": links(officeDocument="word/document.xml"),
        "word/document.xml": f"<w:document {PREFIXES}><w:body>{body}</w:body></w:document>",
        "word/_rels/document.xml.rels": own_links,
    }


def _slide_parts(shape, around, own_links):
    shapes = text_box("Report", 0) + around.format(shape)
    slides = '<p:sldIdLst><p:sldId r:id="slide"/></p:sldIdLst>'
    return {
        "_rels/.rels": links(officeDocument="ppt/presentation.xml"),
        "ppt/presentation.xml": f"<p:presentation {PREFIXES}>{slides}</p:presentation>",
        "ppt/_rels/presentation.xml.rels": links(slide="ppt/slides/slide1.xml"),
        "ppt/slides/slide1.xml": f"<p:sld {PREFIXES}><p:cSld><p:spTree>{shapes}</p:spTree></p:cSld></p:sld>",
        "ppt/slides/_rels/slide1.xml.rels": own_links,
    }

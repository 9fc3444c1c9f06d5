"""Charts become tables and SmartArt becomes lists, in Word and on slides. What those cannot show gets a warning."""

import pytest

from parsegate_local.caveats import collect_caveats
from tests.support.samples.graphics import CHART, DIAGRAM, NEW_CHART, PREFIXES, lines, links, text_box, with_graphic
from tests.support.samples.local_parsing import parse
from tests.support.samples.office import archive


def read_graphic(suffix, graphic, *, warns=None, **options):
    """Return the lines of Markdown after the file's first, and check that it has just the expected warning."""
    with collect_caveats() as caveats:
        (page,) = parse(with_graphic(suffix, graphic, **options), f"a.{suffix}").pages
    assert [caveat.name for caveat in caveats] == ([warns] if warns else [])
    shown = [line for line in page.markdown.splitlines()[1:] if line and not line.startswith("| ---")]
    return [line.removeprefix("| ").removesuffix(" |").replace(" | ", "|") for line in shown]


@pytest.fixture(params=["docx", "pptx"])
def read(request):
    return lambda graphic, **options: read_graphic(request.param, graphic, **options)


def points(*values):
    return "".join(f'<pt idx="{index}"><v>{value}</v></pt>' for index, value in enumerate(values) if value is not None)


def words(*values):
    return f"<strRef><f>Sheet1!A1</f><strCache>{points(*values)}</strCache></strRef>"


def numbers(*values, code="General"):
    return f"<numRef><f>Sheet1!B1</f><numCache><formatCode>{code}</formatCode>{points(*values)}</numCache></numRef>"


def series(categories, values, more="", name="Rent"):
    return f"<ser><tx>{words(name)}</tx>{more}<cat>{categories}</cat><val>{values}</val></ser>"


def title(text):
    return f"<title><tx><rich>{lines(text)}</rich></tx></title>"


def own_format(code):
    return f'<numFmt formatCode="{code}" sourceLinked="0"/>'


def chart(content, *, kind="bar", x="", y="", more="", head="", settings=""):
    plot = f'<{kind}Chart>{content}<axId val="1"/><axId val="2"/></{kind}Chart>'
    axes = f'<catAx><axId val="1"/>{x}</catAx><valAx><axId val="2"/>{y}</valAx>'
    body = f"<chart>{head}<plotArea>{plot}{more}{axes}</plotArea></chart>"
    return f'<chartSpace xmlns="{CHART}" {PREFIXES}>{settings}{body}</chartSpace>'


MONTHS = words("Jan", "Feb")
RENT = series(MONTHS, numbers(1, 3))
RENT_TABLE = ["|Rent", "Jan|1", "Feb|3"]


def test_each_value_stays_beside_its_category(read):
    gaps = series(words("Jan", None, "Mar", "Apr"), numbers(None, 21, "#N/A", 43))
    assert read(chart(gaps)) == ["|Rent", "Jan|", "|21", "Mar|", "Apr|43"]


def test_each_row_names_its_groups(read):
    levels = f"<lvl>{points('Q3', 'Q4', 'Q1')}</lvl><lvl>{points(2025, None, 2026)}</lvl>"
    grouped = series(
        f"<multiLvlStrRef><multiLvlStrCache>{levels}</multiLvlStrCache></multiLvlStrRef>", numbers(1, 2, 3)
    )
    assert read(chart(grouped)) == ["||Rent", "2025|Q3|1", "2025|Q4|2", "2026|Q1|3"]


@pytest.mark.parametrize(
    ("code", "options", "shown"),
    [
        ("m/d/yyyy", {}, "2026-01-01"),
        ("m/d/yyyy", {"settings": "<date1904/>"}, "2030-01-02"),
        ("d mmm", {}, "1 Jan"),
        ("m/d/yyyy", {"x": own_format("mmm yy")}, "Jan 26"),
        ("General", {"x": own_format("yyyy")}, "2026-01-01"),
    ],
)
def test_dates_are_formatted_and_stay_distinct(read, code, options, shown):
    dated = series(numbers(46023.0, 46054.0, code=code), numbers(1, 3))
    assert read(chart(dated, **options))[1] == f"{shown}|1"


@pytest.mark.parametrize(
    ("code", "labels", "axis", "shown"),
    [
        ("0%", "", "", ["7%", "12%"]),
        ("Standard", "", "", ["0.07", "0.124"]),
        ("0.00", f"{own_format('0.0%')}<showVal/>", "", ["7.0%", "12.4%"]),
        ("0.00", f'{own_format("0.0%")}<showVal val="0"/>', "", ["0.07", "0.12"]),
        ("0.00", f'<dLbl><idx val="1"/>{own_format("0%")}<showVal/></dLbl>', "", ["0.07", "12%"]),
        ("General", "", own_format("0%"), ["7%", "12.4%"]),
        ("General", "", own_format("€#,##0"), ["€0.07", "€0.124"]),
    ],
)
def test_values_have_the_format_of_their_label_cell_or_axis(read, code, labels, axis, shown):
    rates = series(MONTHS, numbers("7.0000000000000007E-2", 0.124, code=code), f"<dLbls>{labels}</dLbls>")
    assert read(chart(rates, y=axis))[1:] == [f"Jan|{shown[0]}", f"Feb|{shown[1]}"]


def test_a_typed_value_has_its_own_format(read):
    values = '<numLit><pt idx="1" formatCode="0%"><v>0.5</v></pt><pt idx="0"><v>0.5</v></pt></numLit>'
    assert read(chart(series(f"<strLit>{points('A', 'B')}</strLit>", values))) == ["|Rent", "A|0.5", "B|50%"]


def test_series_with_other_categories_get_their_own_table(read):
    both = chart(RENT + series(words("May"), numbers(9), name="Fees"))
    assert read(both, warns="INCOMPLETE_CHART") == [*RENT_TABLE, "|Fees", "May|9"]


@pytest.mark.parametrize("categories", ["", words("Jan")], ids=["none", "fewer"])
def test_a_series_takes_the_categories_that_it_lacks_from_another(read, categories):
    both = chart(series(categories, numbers(8, 9), name="Fees") + RENT)
    assert read(both) == ["|Fees|Rent", "Jan|8|1", "Feb|9|3"]


def test_each_of_two_axes_names_its_series(read):
    line = f'<lineChart>{series(MONTHS, numbers(8, 9), name="Use")}<axId val="3"/><axId val="4"/></lineChart>'
    line += f'<valAx><axId val="4"/>{title("Hours")}</valAx>'
    combined = chart(RENT, head=title("Lockers"), x=title("Month"), y=title("Euros"), more=line)
    assert read(combined) == ["**Lockers**", "Rent: Euros", "Use: Hours", "Month|Rent|Use", "Jan|1|8", "Feb|3|9"]


def test_bubbles_keep_their_coordinates_and_sizes(read):
    rest = f"<yVal>{numbers(5)}</yVal><bubbleSize>{numbers(7)}</bubbleSize>"
    bubbles = "".join(f"<ser><tx><v>S{x}</v></tx><xVal>{numbers(x)}</xVal>{rest}</ser>" for x in (1, 2))
    assert read(chart(bubbles, kind="bubble")) == ["X|S1|S1 (size)", "1|5|7", "X|S2|S2 (size)", "2|5|7"]


def test_the_percent_format_of_a_pie_applies_to_its_shares(read):
    pie = chart(f"{RENT}<dLbls>{own_format('0.0%')}<showVal/><showPercent/></dLbls>", kind="pie")
    assert read(pie) == ["|Rent|Rent (share)", "Jan|1|25.0%", "Feb|3|75.0%"]


def test_typed_labels_and_text_boxes_are_kept(read):
    label = f'<dLbls><dLbl><idx val="1"/><tx><rich>{lines("Estimate")}</rich></tx></dLbl></dLbls>'
    graphic = chart(series(MONTHS, numbers(1, 3), label), settings='<userShapes r:id="chartUserShapes"/>')
    parts = {
        "_rels/graphic.xml.rels": links(chartUserShapes="boxes.xml"),
        "boxes.xml": f"<userShapes {PREFIXES}><sp>{lines('Before tax')}</sp></userShapes>",
    }
    assert read(graphic, parts=parts) == ["|Rent|Rent (label)", "Jan|1|", "Feb|3|Estimate", "Before tax"]


@pytest.mark.parametrize(("layout", "warning"), [("waterfall", None), ("boxWhisker", "INCOMPLETE_CHART")])
def test_the_newer_types_are_read(read, layout, warning):
    data = '<strDim type="cat"><lvl><pt idx="0">Jan</pt><pt idx="1">Feb</pt></lvl></strDim>'
    data += '<numDim type="val"><lvl formatCode="0%"><pt idx="1">0.5</pt></lvl></numDim>'
    plot = f'<series layoutId="{layout}"><tx><txData><v>Rent</v></txData></tx><dataId val="0"/></series>'
    graphic = (
        f'<chartSpace xmlns="{NEW_CHART}"><chartData><data id="0">{data}</data></chartData>'
        f"<chart><plotArea><plotAreaRegion>{plot}</plotAreaRegion></plotArea></chart></chartSpace>"
    )
    assert read(graphic, warns=warning) == ["|Rent", "Jan|", "Feb|50%"]


@pytest.mark.parametrize(
    ("addition", "axis"),
    [("<trendline/>", ""), ("<errBars/>", ""), ("", '<dispUnits><builtInUnit val="millions"/></dispUnits>')],
)
def test_what_a_table_cannot_show_gets_a_warning(read, addition, axis):
    assert read(chart(series(MONTHS, numbers(1, 3), addition), y=axis), warns="INCOMPLETE_CHART") == RENT_TABLE


def test_values_that_are_only_in_the_workbook_get_a_warning(read):
    graphic = chart(series(MONTHS, "<numRef><f>Sheet1!B1:B2</f></numRef>"))
    assert read(graphic, warns="INCOMPLETE_CHART") == ["|Rent", "Jan|", "Feb|"]


def test_a_damaged_chart_is_left_out_with_a_warning(read):
    assert read(chart(RENT)[:-40], warns="UNREAD_GRAPHIC") == []


def test_a_chart_that_claims_a_billion_points_has_only_its_stored_rows(read):
    values = '<numLit><ptCount val="1000000000"/><pt idx="999999999"><v>7</v></pt></numLit>'
    assert read(chart(series("", values))) == ["|Rent", "1000000000|7"]


def test_sparse_series_that_make_a_million_cells_are_left_out(read):
    sparse = "".join(series("", f'<numLit><pt idx="{index}"><v>7</v></pt></numLit>') for index in range(1000))
    assert read(chart(sparse), warns="UNREAD_GRAPHIC") == []


def test_a_chart_follows_its_caption_on_a_slide():
    assert read_graphic("pptx", chart(RENT), around=text_box("Outlook", 2) + "{0}") == [*RENT_TABLE, "Outlook"]


def diagram(texts, *connections, types=None):
    """Take each point's text by its id, and connections as a parent, a child, its position and other attributes."""
    stored = '<pt modelId="top" type="doc"/>'
    for name, text in texts.items():
        stored += f'<pt modelId="{name}" type="{(types or {}).get(name, "node")}"><t>{lines(text)}</t></pt>'
    joined = "".join(
        f'<cxn srcId="{parent}" destId="{name}" srcOrd="{position}" {"".join(more)}/>'
        for parent, name, position, *more in connections
    )
    return f'<dataModel xmlns="{DIAGRAM}" {PREFIXES}><ptLst>{stored}</ptLst><cxnLst>{joined}</cxnLst></dataModel>'


PLANS = diagram({1: "Premium", 2: "Monthly", 3: "Basic"}, ("top", 1, 10), (3, 2, 0), ("top", 3, 9))


def test_a_diagram_follows_its_connections(read):
    assert read(PLANS) == ["- Basic", "  - Monthly", "- Premium"]


@pytest.mark.parametrize("separator", ["<a:br/>", "</a:p><a:p>"])
def test_the_lines_of_a_shape_stay_apart(read, separator):
    text = f"Hall 2</a:t></a:r>{separator}<a:r><a:t>40 lockers"
    assert read(diagram({1: text}, ("top", 1, 0))) == ["- Hall 2", "  40 lockers"]


def test_assistants_labels_and_the_children_of_empty_shapes_are_kept(read):
    texts = {1: "Director", 2: "Clerk", 3: "", 4: "Aide", 5: "Ada"}
    connections = [("top", 5, 0, 'sibTransId="1"'), (5, 4, 0), (5, 3, 1), (3, 2, 0), (4, 2, 0, 'type="presOf"')]
    graphic = diagram(texts, *connections, types={1: "sibTrans", 4: "asst"})
    assert read(graphic) == ["- Ada", "  Director", "  - Aide", "  - Clerk"]


@pytest.mark.parametrize("entry", [[], [("top", 1, 0)]], ids=["detached", "attached"])
def test_a_circle_of_connections_is_read_once(read, entry):
    circle = diagram({1: "Plan", 2: "Act"}, (1, 2, 0), (2, 1, 0), *entry)
    assert read(circle, warns="UNCERTAIN_DIAGRAM") == ["- Plan", "  - Act"]


def test_a_very_deep_diagram_keeps_all_of_its_text(read):
    steps = {number: f"Step {number}" for number in range(2000)}
    chain = diagram(steps, ("top", 0, 0), *((number, number + 1, 0) for number in range(1999)))
    assert [line.lstrip(" -") for line in read(chain, warns="UNCERTAIN_DIAGRAM")] == list(steps.values())


def test_columns_and_levels_survive_in_a_cell_of_a_word_table():
    cell = "<w:tbl><w:tr><w:tc>{0}</w:tc><w:tc><w:p/></w:tc></w:tr></w:tbl>"
    gap = chart(series(MONTHS, numbers(8), name="Fees") + RENT)
    assert r"<br>Feb \|  \| 3" in read_graphic("docx", gap, around=cell)[0]
    assert "- Basic<br>- - Monthly<br>- Premium" in read_graphic("docx", PLANS, around=cell)[0]


def test_a_diagram_on_a_sheet_gets_a_warning():
    namespaces = f'xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main" {PREFIXES}'
    parts = {
        "_rels/.rels": links(officeDocument="xl/workbook.xml"),
        "xl/workbook.xml": f'<workbook {namespaces}><sheets><sheet name="A" r:id="worksheet"/></sheets></workbook>',
        "xl/_rels/workbook.xml.rels": links(worksheet="sheet.xml"),
        "sheet.xml": f"<worksheet {namespaces}><sheetData><row><c><v>1</v></c></row></sheetData></worksheet>",
        "_rels/sheet.xml.rels": links(drawing="drawing.xml"),
        "drawing.xml": "<wsDr/>",
        "_rels/drawing.xml.rels": links(diagramData="graphic.xml"),
        "graphic.xml": PLANS,
    }
    with collect_caveats() as caveats:
        parse(archive(parts), "a.xlsx")
    assert [caveat.name for caveat in caveats] == ["UNREAD_GRAPHIC"]


@pytest.mark.parametrize(
    ("code", "shown"),
    [
        ("#,###", ["-1,200", "0"]),
        ("0;-0;;", ["-1200", "0"]),
        (";;;", ["-1200", "0"]),
        ("#,##0;[Red]#,##0", ["-1,200", "0"]),
        ("#,##0;[Red](#,##0)", ["(1,200)", "0"]),
        ("#,##0;#,##0", ["1,200", "0"]),
    ],
)
def test_a_value_stays_if_its_format_hides_it_or_has_a_colour_for_its_sign(read, code, shown):
    balances = series(MONTHS, numbers(-1200, 0, code=code))
    assert read(chart(balances))[1:] == [f"Jan|{shown[0]}", f"Feb|{shown[1]}"]

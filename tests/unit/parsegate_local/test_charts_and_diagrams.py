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


def values_of(table):
    return [row.rpartition("|")[2] for row in table[1:]]


def labelled(code=""):
    return f"<dLbls>{own_format(code) if code else ''}<showVal/></dLbls>"


def dots(x_values, y_values, name="Score"):
    return f"<ser><tx><v>{name}</v></tx><xVal>{x_values}</xVal><yVal>{y_values}</yVal></ser>"


def second_plot(content, axis):
    return f'<lineChart>{content}<axId val="1"/><axId val="4"/></lineChart><valAx><axId val="4"/>{axis}</valAx>'


def new_chart(value, *, layout="waterfall", code="General", labels="", axis=""):
    data = '<strDim type="cat"><lvl><pt idx="0">Jan</pt><pt idx="1">Feb</pt></lvl></strDim>'
    data += f'<numDim type="val"><lvl formatCode="{code}"><pt idx="1">{value}</pt></lvl></numDim>'
    plot = f'<series layoutId="{layout}"><tx><txData><v>Rent</v></txData></tx>{labels}<dataId val="0"/></series>'
    return (
        f'<chartSpace xmlns="{NEW_CHART}"><chartData><data id="0">{data}</data></chartData>'
        f"<chart><plotArea><plotAreaRegion>{plot}</plotAreaRegion>{axis}</plotArea></chart></chartSpace>"
    )


PERCENT = own_format("0%")
HIDDEN_PERCENT = f"<delete/>{PERCENT}"
MILLIONS = '<dispUnits><builtInUnit val="millions"/></dispUnits>'
DOLLAR_MILLIONS = "$0.0&quot;M&quot;"


@pytest.mark.parametrize(
    ("axis", "stored", "shown"),
    [
        (HIDDEN_PERCENT, (12, 0.5), ["12", "0.5"]),
        (HIDDEN_PERCENT, (-12, 0.5), ["-12", "0.5"]),
        (f'{PERCENT}<tickLblPos val="none"/>', (12, 0.5), ["12", "0.5"]),
        (HIDDEN_PERCENT, ("1.0000000000000002", 0.5), ["100%", "50%"]),
        (f'<delete val="0"/>{PERCENT}', (1.2, 0.5), ["120%", "50%"]),
        ("<delete/>" + own_format("0&quot;%&quot;"), (12, 0.5), ["12%", "0.5%"]),
        ("<delete/>" + own_format("$0"), (12, 0.5), ["$12", "$0.5"]),
    ],
)
def test_a_hidden_axis_makes_percentages_only_of_values_up_to_one(read, axis, stored, shown):
    assert values_of(read(chart(series(MONTHS, numbers(*stored)), y=axis))) == shown


@pytest.mark.parametrize(
    ("code", "stored", "shown"),
    [
        ('$0.0"M"', (1234567, 5), ["1234567", "5"]),
        ('$0.0"M"', (1.2, 2500), ["$1.2M", "$2500.0M"]),
        ('0" kg"', (1234567,), ["1234567 kg"]),
        ("h:mm", (12, 30), ["12", "30"]),
        ("h:mm", (0.25, 0.5), ["6:00", "12:00"]),
    ],
)
def test_a_hidden_axis_gives_a_scale_or_a_time_only_to_numbers_that_suit_it(read, code, stored, shown):
    axis = '<delete val="1"/>' + own_format(code.replace('"', "&quot;"))
    assert values_of(read(chart(series("", numbers(*stored)), y=axis))) == shown


def test_one_large_value_decides_for_all_series_of_a_hidden_axis(read):
    line = f'<lineChart>{series(MONTHS, numbers(0.2, 0.4), name="Fees")}<axId val="1"/><axId val="2"/></lineChart>'
    assert read(chart(RENT, y=HIDDEN_PERCENT, more=line))[1:] == ["Jan|1|0.2", "Feb|3|0.4"]


def test_a_hidden_second_axis_keeps_its_true_percentages(read):
    line = second_plot(series(MONTHS, numbers(0.2, 0.4), name="Use"), HIDDEN_PERCENT)
    assert read(chart(RENT, y=HIDDEN_PERCENT, more=line))[1:] == ["Jan|1|20%", "Feb|3|40%"]


@pytest.mark.parametrize(("code", "labels"), [("0%", ""), ("General", labelled("0%"))])
def test_cells_and_labels_keep_their_percentages_beside_a_hidden_axis(read, code, labels):
    growth = series(MONTHS, numbers(1.2, 0.5, code=code), labels)
    assert values_of(read(chart(growth, y=HIDDEN_PERCENT))) == ["120%", "50%"]


@pytest.mark.parametrize(("grouping", "shown"), [("percentStacked", ["1", "3"]), ("stacked", ["100%", "300%"])])
def test_an_axis_of_shares_does_not_make_the_values_percentages(read, grouping, shown):
    assert values_of(read(chart(f'<grouping val="{grouping}"/>{RENT}', y=PERCENT))) == shown


def test_a_duration_on_an_axis_of_dates_stays_a_number(read):
    gantt = chart(series(MONTHS, numbers(46023, 12)), y=own_format("m/d/yyyy"))
    assert values_of(read(gantt)) == ["2026-01-01", "12"]


@pytest.mark.parametrize(
    ("code", "labels", "axis", "shown"),
    [
        ("General", labelled(DOLLAR_MILLIONS), "", "1234567"),
        ("General", "", own_format(DOLLAR_MILLIONS), "1234567"),
        (DOLLAR_MILLIONS, labelled(), "", "1234567"),
        ("0,", "", "", "1234567"),
        ("#,##0 &quot;EUR&quot;", "", "", "1,234,567 EUR"),
        ("General", "", own_format("$#,##0"), "$1,234,567"),
        ("$#,##0", labelled(DOLLAR_MILLIONS), "", "$1,234,567"),
    ],
)
def test_display_units_give_the_stored_number(read, code, labels, axis, shown):
    revenue = chart(series(words("Jan"), numbers(1234567, code=code), labels), y=axis + MILLIONS)
    assert values_of(read(revenue, warns="INCOMPLETE_CHART")) == [shown]


def test_display_units_leave_the_other_axis_alone(read):
    line = second_plot(series(MONTHS, numbers(2e6, 4e6), name="Sales"), own_format(DOLLAR_MILLIONS) + MILLIONS)
    combined = chart(series(MONTHS, numbers(1, 3), labelled(DOLLAR_MILLIONS)), more=line)
    assert read(combined, warns="INCOMPLETE_CHART")[1] == "Jan|$1.0M|2000000"


@pytest.mark.parametrize(
    ("code", "stored", "shown"),
    [
        ("0", (0.4, 0.6, 1.45, 12.4, 3, 0, -0.449), ["0.4", "0.6", "1.5", "12", "3", "0", "-0.45"]),
        ("0%", (0.004, 0.074, 0.07), ["0.4%", "7.4%", "7%"]),
        ("$#,##0;($#,##0)", (1234.5, -2.5), ["$1,235", "($2.5)"]),
        ("0.0%", (0.25, 5.551115123125783e-17), ["25.0%", "0.0%"]),
        (".000", (0.312, 0.0042), [".312", "0.0042"]),
        ("#\\ ##0", (1234, 2.5), ["1 234", "2.5"]),
        ("#", (0.6,), ["0.6"]),
        ("0.00", (0.00000042, 0.30000000000000004), ["0.00000042", "0.30"]),
        ("0,,", (1234567, 400000), ["1234567", "400000"]),
        ("$#,##0,", (1234567,), ["$1,234,567"]),
        ('0.0,," €m"', (1234567,), ["1.2 €m"]),
        ('0,.0"K"', (1234567,), ["1234.6K"]),
        ('0," тыс. ₽"', (1234567,), ["1235 тыс. ₽"]),
        ('0," EUR"', (1234567,), ["1234567"]),
        ('$0,,"M"', (1234567, 40000, 25e6), ["$1.2M", "$0.04M", "$25M"]),
        ('[>=1000000]0,,"M";[>=1000]0,"K";0', (1234567, 1500, 1.5), ["1.2M", "1.5K", "1.5"]),
        ("0E+00", (1234567,), ["1234567"]),
        ("0.0E+00", (1234567,), ["1.2E+06"]),
        ("# ?/?", (0.04,), ["0.04"]),
        ('"up";"down"', (2, -3), ["2", "-3"]),
        ("h:mm", (0.25,), ["6:00"]),
        ("m/d/yyyy", (46023,), ["2026-01-01"]),
    ],
)
def test_a_value_without_a_label_keeps_its_size_and_two_digits(read, code, stored, shown):
    assert values_of(read(chart(series("", numbers(*stored, code=code))))) == shown


def test_a_tiny_value_keeps_its_digits_in_the_format_of_its_axis(read):
    assert values_of(read(chart(series("", numbers(4.2e-7)), y=own_format("$0")))) == ["$0.00000042"]


@pytest.mark.parametrize(("code", "labels"), [("0", labelled()), ("General", labelled("0"))])
def test_a_label_stays_as_it_is_printed(read, code, labels):
    assert values_of(read(chart(series(MONTHS, numbers(0.4, 0.6, code=code), labels)))) == ["0", "1"]


def test_a_value_whose_label_was_deleted_or_typed_over_keeps_two_digits(read):
    deleted = '<dLbl><idx val="0"/><delete/></dLbl>'
    typed = f'<dLbl><idx val="1"/><tx><rich>{lines("Peak")}</rich></tx><showVal/></dLbl>'
    bars = series(MONTHS, numbers(0.4, 0.6, code="0"), f"<dLbls>{deleted}{typed}<showVal/></dLbls>")
    assert read(chart(bars))[1:] == ["Jan|0.4|", "Feb|0.6|Peak"]


@pytest.mark.parametrize(
    ("x_values", "axis", "warning", "row"),
    [
        (numbers(0.4, code="0"), "", None, "0.4|5"),
        (numbers(12), HIDDEN_PERCENT, None, "12|5"),
        (numbers(1234567), own_format(DOLLAR_MILLIONS) + MILLIONS, "INCOMPLETE_CHART", "1234567|5"),
    ],
    ids=["rounded", "hidden axis", "display units"],
)
def test_no_format_changes_an_x_value(read, x_values, axis, warning, row):
    assert read(chart(dots(x_values, numbers(5)), kind="scatter", x=axis), warns=warning)[1] == row


@pytest.mark.parametrize(
    ("value", "options", "warning", "shown"),
    [
        (12, {"axis": f'<axis id="1" hidden="1"><valScaling/><tickLabels/>{PERCENT}</axis>'}, None, "12"),
        (1.2, {"axis": f'<axis id="1"><valScaling/><tickLabels/>{PERCENT}</axis>'}, None, "120%"),
        (0.4, {"code": "0"}, None, "0.4"),
        (0.4, {"code": "0", "labels": '<dataLabels><visibility value="1"/></dataLabels>'}, None, "0"),
        (
            1234567,
            {"code": DOLLAR_MILLIONS, "axis": '<axis id="1"><valScaling/><units unit="millions"/></axis>'},
            "INCOMPLETE_CHART",
            "1234567",
        ),
    ],
)
def test_no_format_changes_a_value_of_the_newer_types(read, value, options, warning, shown):
    assert read(new_chart(value, **options), warns=warning)[2] == f"Feb|{shown}"


CLOUD = dots(numbers(*range(1001)), numbers(*range(1001)))


@pytest.mark.parametrize("kind", ["scatter", "bubble"])
def test_a_cloud_of_dots_is_left_out_with_a_warning(read, kind):
    cloud = chart(CLOUD, kind=kind, head=title("Survey"), y=title("Points"))
    assert read(cloud, warns="UNREAD_GRAPHIC") == ["**Survey**", "Points"]


def test_a_short_series_beside_a_cloud_stays(read):
    both = chart(CLOUD + dots(numbers(2), numbers(5), name="Mean"), kind="scatter")
    assert read(both, warns="UNREAD_GRAPHIC") == ["X|Mean", "2|5"]


def test_a_thousand_dots_and_a_longer_line_stay(read):
    assert len(read(chart(dots("", numbers(*range(1000))), kind="scatter"))) == 1 + 1000
    assert len(read(chart(series("", numbers(*range(1001))), kind="line"))) == 1 + 1001


def with_filtered(reference, cache):
    """Add the points that a filter hides, before those that are shown, as Office does."""
    return reference.replace("<f>", f"<extLst><ext><filteredLitCache>{cache}</filteredLitCache></ext></extLst><f>")


def test_filtered_points_do_not_replace_the_shown_ones(read):
    hidden_words = f"<strCache>{points('Dec')}</strCache>"
    values = with_filtered(numbers(1, 3), f"<numCache>{points(99)}</numCache>")
    name = with_filtered(words("Rent"), hidden_words)
    filtered = f"<ser><tx>{name}</tx><cat>{with_filtered(MONTHS, hidden_words)}</cat><val>{values}</val></ser>"
    assert read(chart(filtered)) == RENT_TABLE


def test_filtered_points_do_not_stand_in_for_values_that_are_not_stored(read):
    values = with_filtered("<numRef><f>Sheet1!B1:B2</f></numRef>", f"<numCache>{points(99)}</numCache>")
    assert read(chart(series(MONTHS, values)), warns="INCOMPLETE_CHART") == ["|Rent", "Jan|", "Feb|"]


def test_a_filtered_series_is_left_out(read):
    hidden = f"<extLst><ext><filteredBarSeries>{series(MONTHS, numbers(8, 9))}</filteredBarSeries></ext></extLst>"
    assert read(chart(RENT + hidden)) == RENT_TABLE


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        ("Hall_x000d_\nWest", "Hall<br>West"),
        ("Hall_x000D__x000A_West_x000d_", "Hall<br>West"),
        ("Hall_x0001__xD83D_", "Hall"),
        ("Hall _xD83D__xDE00_", "Hall \U0001f600"),
    ],
)
def test_escaped_characters_are_decoded(read, stored, shown):
    assert read(chart(series(words(stored), numbers(1), name=stored))) == [f"|{shown}", f"{shown}|1"]


def test_an_escaped_underscore_starts_no_escape(read):
    assert "x0041" in read(chart(series(words("_x005f_x0041_"), numbers(1))))[1]


def test_signs_that_xml_reserves_are_kept(read):
    graphic = chart(series(words("R&amp;D"), numbers(1), name="1 &lt; 2"))
    assert [line.replace("\\", "") for line in read(graphic)] == ["|1 < 2", "R&D|1"]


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
    assert read(new_chart(0.5, layout=layout, code="0%"), warns=warning) == ["|Rent", "Jan|", "Feb|50%"]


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

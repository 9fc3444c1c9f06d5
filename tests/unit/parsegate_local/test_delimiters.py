"""CSV files in which more than one character could be the delimiter."""

import io

import pytest

from parsegate_local.classifier.files.verdict import classify_file
from tests.support.samples.local_parsing import parse


def verdict(written):
    return classify_file(io.BytesIO(written.encode()), "a.csv").file_reason


def assert_free_and_split_at(delimiter, written):
    parsed = parse(written, "a.csv")
    assert parsed.markdown == parse(f"sep={delimiter}\n{written}", "a.csv").markdown
    assert not parsed.warnings
    assert verdict(written) == "plain_text"


@pytest.mark.parametrize("title", ["", "Fees\n\n", "Fees and deposits, by item\n"])
@pytest.mark.parametrize("value", ["14,50", "1,250.00", "Smith, Ann", "red,green,blue"])
@pytest.mark.parametrize("delimiter", [";", "\t", "|", "; "])
def test_rows_without_their_last_cells_are_split_like_the_header(delimiter, value, title):
    rows = [["Item", "Value", "Note"], ["Locker", value], ["Key", value, "once"], ["Box", value], ["Bin", value, "new"]]
    assert_free_and_split_at(delimiter[0], title + "\n".join(map(delimiter.join, rows)))


@pytest.mark.parametrize(
    ("delimiter", "written"),
    [
        (",", "name,tags,note\nAnn,a;b\nBo,c;d,new\nCy,e;f"),
        (",", 'id,text,note\n1,"a|b\nc|d\ne|f\ng|h\ni|j"\n2,plain,new'),
        (";", "Name;City;Note\nSmith, Ann\nDoe, Bo;Bern\nRoe, Cy"),
        (";", '"Item";"Fee, net";"Note"\n"Locker";14,50\n"Key";3,20;"two\nlines"\n"Box";7,10\n"Bin";1,10;"a"'),
        (";", "Item;Fee;Note\nLocker;14,50\nKey;3,20;once\nBox;7,10\nBin, large"),
    ],
)
def test_the_header_decides_among_uneven_rows(delimiter, written):
    assert_free_and_split_at(delimiter, written)


@pytest.mark.parametrize(
    "written",
    [
        "Locker;14,50\nKey;3,20;once\nBox;7,10",
        "Item;Fee, net;Note\nLocker;14,50\nKey;3,20;once",
        "Item;x,y;Note\nLocker;a,b\nKey;c,d;once",
        "Item;Fee;Note\nNut,bolt\nKey;3,20;once\nBox;7,10",
        "Name;City\nSmith, Ann\nDoe, Bo",
        "Members, March 2024\nName, first name;City;Note\nSmith, Ann;Bern\nDoe, Bo;Rome;new\nRoe, Cy;Oslo",
        "Name, first name;Street, number;Postcode, town\nSmith, Ann;High St, 1;3000, Bern\nDoe, Bo;Low St, 2",
    ],
)
def test_an_ambiguous_delimiter_gets_a_warning_and_is_paid_for(written):
    assert parse(written, "a.csv").warnings
    assert verdict(written) == "table"


def test_lists_of_numbers_without_a_header_stay_in_their_column():
    assert "| 1002 | 12;19 |" in parse("1001,12;15;18\n1002,12;19\n1003,7;8;9;10", "a.csv").markdown


@pytest.mark.parametrize(
    ("delimiter", "written"),
    [
        (",", "name,tags\nAnn,a;b\nBo,c;d;e\nCy,f;g"),
        (",", "id,codes\n1,2;3\n2,4;5;6"),
        (",", "name, tags\nAnn, a;b\nBo, c;d"),
        (",", "name,tags (a;b;c)\nAnn,a;b\nBo,c;d"),
        (",", "Staff; by team; draft\nname,tags\nAnn,a;b\nBo,c;d;e"),
        (",", "Staff;draft\nname,tags\nAnn,a;b\nBo,c;d\nCy,e"),
        (",", "Staff; draft\nAnn,a;b\nBo,c\nCy,d"),
        (",", "Staff; draft\nname,age,trips (bus; rail)\nAnn,31,a; b; c\nBo,45,d; e"),
        (",", "Staff | draft\n\nname,age\nAnn,31"),
        (",", "Device;A\nMode;B\ntime,value\n1,2\n3,4"),
        (",", "Ann,a;b;c\nBo,c;d\nCy,e;f"),
        (",", "1,2,3;4\n5,6,7;8;9"),
        (",", "Monday, INFO, a|b\nTuesday, WARN, c|d"),
        (",", "name,\tage\nAnn,\t\t31"),
        (",", 'name\n"Smith, Ann"\n"Doe; Bo"'),
        (",", "only\none\ncolumn"),
        (";", "Fees, by item, net\nItem;Fee\nLocker;14,50\nKey;3,20"),
        (";", "Fees, net\nLocker;14,50\nKey;3\nBox;7"),
        (";", "Item;Fee, net;Note\nLocker;14,50;\nKey;3,20;once"),
        (";", "Monday, March 4, 2024\nName, first name;City;Age\nSmith, Ann;Bern;31\nDoe, Bo;Rome;45"),
        (";", "Acme Co.,Ltd.;;\nName, first name;City;Age\nSmith, Ann;Bern;31\nDoe, Bo;Rome;45"),
        ("\t", "Staff, Bern, 2024\t\n\t\nSmith, Ann\tBern\nDoe, Bo\tRome"),
        (";", "12,5;13,1\n14,0;15,2"),
        ("\t", "a,b\tc,d\ne\tf,g"),
    ],
)
def test_titles_and_signs_within_values_do_not_change_the_delimiter(delimiter, written):
    assert_free_and_split_at(delimiter, written)


@pytest.mark.parametrize("name", ["a.tsv", "a.TAB"])
@pytest.mark.parametrize(
    ("delimiter", "written"),
    [
        ("\t", "freq,unit,kind,place\t2023\t2024\nA,NR,A,UP\t12\t131\nA,NR,B,DO\t7\t810\n"),
        ("\t", "freq,unit,kind\t2023\nA,NR,A\nA,NR,B\t\nA,NR,C\t7\n"),
        ("\t", "Trips,by,kind\n\nfreq,unit,kind\t2023\nA,NR,A\t12\n"),
        ("\t", "\ta,b,c\nx,y,z\t1\n"),
        ("\t", "a;b;c\t1\nd;e;f\t2\n"),
        (",", "item,fee\nKey,4\nBox,5\n"),
        (",", "item,fee,tax\t\nKey,4,1\t\nBox,5,1\t\n"),
        (",", "item,fee\nSpare\tkey,4\nBox,5\n"),
        (",", '"the\titem",fee\n"a\tkey",4\n'),
    ],
)
def test_a_tsv_file_is_split_at_tabs_if_they_separate_its_cells(name, delimiter, written):
    parsed = parse(written, name)
    assert parsed.markdown == parse(f"sep={delimiter}\n{written}", name).markdown
    assert not parsed.warnings

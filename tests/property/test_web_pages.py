"""What a browser ignores never changes the words of a web page, an e-mail or a saved page."""

import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.support.samples.local_parsing import parse

HEADERS = {
    "a.html": "",
    "a.eml": "To: drivers@example.org\nContent-Type: text/html\n\n",
    "a.mhtml": "Content-Location: https://example.org/\nContent-Type: text/html\n\n",
}
BLOCKS = [
    "<h2>|WORD|</h2>|",
    "<p class=text>WORD |<b>WORD|</b> WORD</p>|",
    "<p title='<!-- <![ <?'>|WORD</p>|",
    "<ol>|<li>WORD|<li class=text>|WORD</ol>|",
    "<table>|<tr>|<td>WORD|<td class=text>WORD</table>|",
    "<pre>WORD| WORD</pre>|",
    "<div hidden>|secret</div>|<div>WORD</div>|",
]
"""Each bar is a place for an insertion."""
CONTAINERS = [
    "<!-- {} -->",
    "<!-- {} --!>",
    "<!--[if gte mso 9]>{}<![endif]-->",
    "<script>/* {} */</script>",
    "<SCRIPT>// {}</script ignored>",
    "<style>/* {} */</style>",
    "<noframes>{}</noframes>",
    "<noembed>{}</noembed>",
]
FRAGMENTS = ["secret", "<p hidden>", "</div>", "<!-- ", "-- >", "<![", "]]>", "<?", "'", '"', "<title>", "\n"]
EMPTY_MARKUP = [
    *("<!-->", "<!--->", "<!---->", "<!secret>", "<?secret ?>", "<![CDATA[secret]]>", "</ secret>"),
    *("<![if !supportLists]>", "<![endif]>", "<!--[if !IE]><!-->", "<!--<![endif]-->", "<input type=hidden value=a>"),
]
OTHER_MEDIA = ["print", "PRINT", "speech, tv", "not screen", "screen and (max-width: 40em)", "(width < 700px)"]
UNUSED_SHEETS = [
    '<style media="{media}">{rule}</style>',
    "<style>@media {media} {{ {rule} {rule} }}</style>",
    "<style>@media screen {{ @media {media} {{ {rule} }} }}</style>",
    "<style type=text/less>{rule}</style>",
    "<template><style>{rule}</style></template>",
    "<!--[if IE]><style>{rule}</style><![endif]-->",
]

rules = st.builds(
    "{} {{ {} }}".format,
    st.sampled_from(["*", "p, li", ".text", "div", "ol > li"]),
    st.sampled_from(["display: none !important", "display: block", "color: #fff", "font-size: 0", "list-style: none"]),
)
ignored = st.one_of(
    st.sampled_from(EMPTY_MARKUP),
    st.builds(str.format, st.sampled_from(CONTAINERS), st.lists(st.sampled_from(FRAGMENTS), max_size=4).map("".join)),
    st.builds(str.format, st.sampled_from(UNUSED_SHEETS), media=st.sampled_from(OTHER_MEDIA), rule=rules),
)


def words_and_warnings(markup, name):
    document = parse(f"{HEADERS[name]}<!doctype html>{markup}", name)
    (page,) = document.pages
    return page.text.split(), page.markdown.split(), document.warnings


@pytest.mark.parametrize("name", HEADERS)
@settings(max_examples=60)
@given(blocks=st.lists(st.sampled_from(BLOCKS), min_size=1, max_size=5), data=st.data())
def test_ignored_markup_leaves_the_words_as_they_are(name, blocks, data):
    page = re.sub("WORD", lambda place: f"word{place.start()}", "|" + "".join(blocks))
    noisy = re.sub(r"\|", lambda _: data.draw(ignored), page)

    text, markdown, warnings = words_and_warnings(noisy, name)

    assert (text, markdown, warnings) == words_and_warnings(page.replace("|", ""), name)
    assert [word for word in text if word.startswith("word")] == re.findall(r"word\d+", page)

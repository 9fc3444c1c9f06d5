"""A formula in a web page appears once, as LaTeX, or the result says that it is missing."""

from html import escape

import pytest
from anydoc import ConvertError

from parsegate_local.caveats import Caveat, collect_caveats
from parsegate_local.web import reader
from tests.support.samples.local_parsing import one_page
from tests.support.samples.web_files import WEB_FILES, epub
from tests.support.samples.web_parsing import routing_reason

TEX = r"\frac{1}{2}"
DIGITS = "<mn>1</mn><mn>2</mn>"
FRACTION = f"<mfrac>{DIGITS}</mfrac>"
HALF = f"<math>{FRACTION}</math>"
BLOCK = f'<math display="block">{FRACTION}</math>'
DRAWN = "<span><span>2</span><span>1</span></span>"
SCRIPT = "<script src=site.js></script>"


def annotated(tex):
    annotation = f'<annotation encoding="application/x-tex">{escape(tex)}</annotation>'
    return f"<math><semantics><mi>x</mi>{annotation}</semantics></math>"


def katex(mathml=""):
    source = f'<span class="katex-mathml">{mathml}</span>' if mathml else ""
    return f'<span class="katex">{source}<span class="katex-html" aria-hidden="true">{DRAWN}</span></span>'


def mathjax_2(mathml="", attributes=""):
    drawing = f'<nobr><span id="MathJax-Span-1">{DRAWN}</span></nobr>'
    return f'<span class="MathJax" id="MathJax-Element-1-Frame" {attributes}>{drawing}{mathml}</span>'


def read(markup):
    """Return a page's Markdown and its caveats."""
    with collect_caveats() as caveats:
        return one_page(f"<html><body>{markup}</body></html>", "a.html").markdown, list(caveats)


HIDDEN = f'<span style="display: none">{annotated(TEX)}</span>'
WIKI_PICTURE = f'<img class="mwe-math-fallback-image-inline" style="vertical-align: -1ex" alt="{TEX}">'
READABLE = {
    "MathML": HALF,
    "prefixed MathML": "<m:math><m:mfrac><m:mn> 1 </m:mn><m:mn>2</m:mn></m:mfrac></m:math>",
    "spoken label": f'<math alttext="one half">{FRACTION}</math>',
    "arXiv": f'<math class="ltx_Math" alttext="{TEX}"><mi>x</mi></math>',
    "KaTeX": katex(annotated(TEX)),
    "MathJax 2": f'<span class="MathJax_Preview">1/2</span>{mathjax_2(HALF)}<script type="math/tex">{TEX}</script>',
    "KaTeX in a chat": f'<span data-math="{TEX}">{katex()}</span>',
    "slanted fraction": HALF.replace("<mfrac>", '<mfrac bevelled="true">'),
    "MathJax 2 without MathML": f'{mathjax_2()}<script type="math/tex">{TEX}</script>',
    "MathJax 2 before it ran": f'<script type="math/tex">% <![CDATA[\n{TEX} %]]></script>',
    "MathJax 2 from MathML": f'{mathjax_2()}<script type="math/mml">{HALF}</script>',
    "MathJax 2 from AsciiMath": f'{mathjax_2(HALF)}<script type="math/asciimath">1/2</script>',
    "MathJax 2 without scripts": mathjax_2(attributes=f'data-mathml="{escape(HALF)}"'),
    "MathJax 3": f"<mjx-container><mjx-math>21</mjx-math><mjx-assistive-mml>{HALF}</mjx-assistive-mml></mjx-container>",
    "Wikipedia": f'<span class="mwe-math-element">{HIDDEN}{WIKI_PICTURE}</span>',
    "Wikipedia's picture": WIKI_PICTURE,
    "picture after": f'{HIDDEN}<img src="a.svg" alt="{TEX}">',
    "picture before": f'<img src="a.svg" alt="${TEX}$">{HIDDEN}',
    "pandoc for MathJax": rf'<span class="math inline">\({TEX}\)</span>',
    "pandoc for KaTeX": f'<span class="math inline">{TEX}</span>',
}
UNREADABLE = {
    "KaTeX": katex(),
    "MathJax 2": mathjax_2(),
    "MathJax 2 on a server": '<span class="MathJax_SVG"><svg><text>21</text></svg></span>',
    "MathJax 3": "<mjx-container><svg><path/></svg></mjx-container>",
    "Content MathML": "<math><apply><divide/><cn>1</cn><cn>2</cn></apply></math>",
    "long division": f"<math><menclose>{DIGITS}</menclose></math>",
    "boxed and struck out": f'<math><menclose notation="box updiagonalstrike">{DIGITS}</menclose></math>',
    "stack": f"<math><mstack>{DIGITS}</mstack></math>",
    "extra child": f"<math><msup>{DIGITS}<mn>3</mn></msup></math>",
    "stray text": "<math>1<mn>2</mn></math>",
    "no row": f"<math><mtable>{DIGITS}</mtable></math>",
    "no cell": f"<math><mtable><mtr>{DIGITS}</mtr></mtable></math>",
    "raised text": "<math><mtext>10<sup>3</sup></mtext></math>",
    "too deep": f"<math>{'<mrow>' * 1500}{DIGITS}</math>",
}


@pytest.mark.parametrize("kind", READABLE)
def test_a_formula_appears_once_as_latex(kind):
    assert read(f"<p>Take {READABLE[kind]} cup.</p>") == (f"Take ${TEX}$ cup.", [])


@pytest.mark.parametrize("kind", UNREADABLE)
def test_a_formula_that_cannot_be_read_is_left_out_with_a_warning(kind):
    assert read(f"<p>3{UNREADABLE[kind]}4 or {HALF}</p>") == (f"3 4 or ${TEX}$", [Caveat.UNREAD_EQUATION])


def test_the_attribute_of_a_whole_passage_is_not_taken_for_a_formula():
    assert read(f'<p data-math="on">Take {katex()}</p>') == ("Take", [Caveat.UNREAD_EQUATION])


def test_a_failure_of_the_converter_costs_only_its_formulas(monkeypatch):
    def fail(*_):
        raise ConvertError

    monkeypatch.setattr("parsegate_local.web.formulas.mathml.to_document", fail)
    assert read(f"<p>{HALF}or {annotated('y')}</p>") == ("or $y$", [Caveat.UNREAD_EQUATION])


@pytest.mark.parametrize("formula", [katex(), mathjax_2(), READABLE["prefixed MathML"], READABLE["pandoc for MathJax"]])
def test_routing_pays_for_a_formula(formula):
    assert routing_reason(f"<p>Take {formula} cup.</p>") == "formula"


@pytest.mark.parametrize("name", WEB_FILES)
@pytest.mark.parametrize(
    ("markup", "expected"),
    [
        (
            "<p>Take <math><msup><mn>10</mn><mn>3</mn></msup><mo>&lt;</mo><mtext>5% or $6</mtext></math>.</p>",
            r"Take ${10}^{3}<\text{5\% or \$6}$.",
        ),
        (f"<p>Take</p>{BLOCK}<p>cup.</p>", "Take\n\n$$\n\\frac{1}{2}\n$$\n\ncup."),
        (f"<h2>Take {HALF}</h2>", r"## Take $\frac{1}{2}$"),
        (
            f"<table><tr><th>{BLOCK}</th><th>b</th></tr><tr><td>{annotated('|x|')}</td><td>c</td></tr></table>",
            "| $\\frac{1}{2}$ | b |\n| --- | --- |\n| $\\|x\\|$ | c |",
        ),
    ],
)
def test_a_formula_is_written_to_suit_its_place(name, markup, expected):
    assert one_page(WEB_FILES[name](markup), name).markdown.endswith(expected)


@pytest.mark.parametrize(
    ("markup", "expected"),
    [
        (f"<a href=b>See {BLOCK}</a>", f"[See](b)\n[${TEX}$](b)"),
        (f"<ul><li>Take{BLOCK}</ul>", f"- Take\n\n  $$\n  {TEX}\n  $$"),
        (f"<code>a = {HALF}</code>", f"`a = ${TEX}$`"),
        (f"<pre>a = {HALF}</pre>", f"```\na = ${TEX}$\n```"),
        (f"<del>{BLOCK}</del>", f"~~${TEX}$~~"),
        (f"2<sup>{HALF}</sup>", f"2<sup>${TEX}$</sup>"),
        ("<math><mn>2</mn><mtext>&nbsp;</mtext><mn>1</mn><mo>&thinsp;</mo><mn>3</mn></math>", r"$2\ 1\ 3$"),
        ("<math><mn>2</mn><mo>&it;</mo><mn>3</mn><mo>&it;</mo><mi>x</mi><mo>&it;</mo><mn>4</mn></math>", r"$2\ 3x4$"),
        (f'<div data-math="y"><span class="katex-display">{katex()}</span></div>', "$$\ny\n$$"),
        (f"${HALF}", f"$ ${TEX}$"),
        (HALF * 2, f"${TEX}$ ${TEX}$"),
        (f"Take<mjx-container> {HALF} </mjx-container>cup", f"Take ${TEX}$ cup"),
        (f'<span class="katex-display">{katex(HALF)}</span>', f"$$\n{TEX}\n$$"),
        ('<script type="math/tex; mode=display">a<b &lt c</script>', "$$\na<b &lt c\n$$"),
        (f"<math>{FRACTION}<p>No end tag", f"${TEX}$\n\nNo end tag"),
        (f"{annotated('y')}<img src=a.png alt=Graph>", "$y$![Graph](a.png)"),
        (f'<iframe srcdoc="{escape(HALF)}"></iframe>', f"${TEX}$"),
        (f'<math><mfrac linethickness="0.0pt">{DIGITS}</mfrac></math>', r"${1\atop2}$"),
        ('<math><mn>1</mn><mspace linebreak="newline"/><mn>2</mn></math>', r"$1\ 2$"),
        (annotated("x").replace("</math>", "<mo>+</mo><mn>1</mn></math>"), "$x+1$"),
    ],
)
def test_a_formula_keeps_its_value_and_its_surroundings(markup, expected):
    assert read(markup) == (expected, [])


@pytest.mark.parametrize(
    ("tex", "expected"),
    [
        ("a % note\n\n+ b", "a + b"),
        ("1%\n0\\pi%\nr", r"10\pi r"),
        ("5\\%\n+ \\$6", r"5\% + \$6"),
        (r"\text{if $x$}", r"\text{if \(x\)}"),
        ("$5 + $6", r"\$5 + \$6"),
        ("$$a_i * b_i * c$$", "a_i * b_i * c"),
        ("a\\ ", "a"),
        ("a\ufdee<b>c", "a< b>c"),
    ],
)
def test_tex_stays_one_formula_on_one_line(tex, expected):
    assert read(annotated(tex)) == (f"${expected}$", [])


@pytest.mark.parametrize("kind", ["Wikipedia", "picture after"])
def test_the_hidden_copy_of_a_formula_is_not_reported_as_left_out(kind):
    assert read(SCRIPT + f"<p>{READABLE[kind]}</p>" * 200) == ("\n\n".join([f"${TEX}$"] * 200), [])


@pytest.mark.parametrize("hiding", ["<div hidden>", "<div style='visibility: hidden'>", "<template>"])
def test_the_formulas_of_a_hidden_section_stay_hidden(hiding):
    formulas = " or ".join([HALF, katex(), READABLE["picture after"]])
    assert read(f"<p>Open</p>{hiding}{formulas}") == ("Open", [])


def test_a_formula_that_may_fade_in_gets_the_warning_about_hidden_text():
    assert read(f"{SCRIPT}<p>Open</p><p style='opacity: 0'>{HALF}</p>") == ("Open", [Caveat.HIDDEN_TEXT])


@pytest.mark.parametrize("name", ["katex", "MathJax", "MathJax_Preview", "math", "math inline", "mwe-math-element"])
@pytest.mark.parametrize("content", ["From $5 to $6", "<span>From $5 to $6</span>"])
def test_ordinary_text_with_the_class_of_a_formula_stays_and_is_free(name, content):
    markup = f'<div class="{name}">{content}</div>'
    assert read(markup) == ("From $5 to $6", [])
    assert routing_reason(markup) == "plain_text"


@pytest.mark.parametrize(
    ("markup", "expected"),
    [
        ("<p>The <math>element is <b>old</b>.</p>", "The element is **old**."),
        ("<p>include <math>and <vector>first", "include and first"),
        ('<span class="math inline">{1, 2}</span>', "{1, 2}"),
        ('<span class="math inline">2^3 at 50% off\ntoday</span>', "2^3 at 50% off\ntoday"),
        ("Open<math><mrow/></math><script type=math/tex></script>", "Open"),
        (f"<style>math {{ display: none }}</style>{HALF}<span>1/2</span>", "1/2"),
        ('<span class="math inline">10<sup>3</sup></span>', "10<sup>3</sup>"),
    ],
)
def test_what_shows_no_formula_gets_no_latex_and_no_warning(markup, expected):
    assert read(markup) == (expected, [])


@pytest.mark.parametrize("source", ["a &lt; b", "<![CDATA[a < b]]>"])
def test_the_script_of_a_formula_in_a_book_is_read_as_xml(source):
    markup = f'<p>Take <script type="math/tex">{source}</script></p>'
    assert one_page(epub(markup), "a.epub").markdown == "Take $a < b$"


def test_each_of_thousands_of_formulas_stays_in_its_place():
    lines = "\n" * 60
    markup = "".join(f"<p><math>{lines}<mn>{number}</mn></math></p>" for number in range(5000))
    assert read(markup) == ("\n\n".join(f"${number}$" for number in range(5000)), [])


@pytest.mark.parametrize("kind", ["KaTeX", "MathJax 2"])
def test_drawings_and_other_scripts_do_not_make_a_page_too_large(monkeypatch, kind):
    monkeypatch.setattr(reader, "SMALL_PAGE_CHARACTERS", 0)
    monkeypatch.setattr(reader, "MAX_TREE_TAGS", 50)
    formula = READABLE[kind].replace(DRAWN, DRAWN * 20)
    assert read(f"{SCRIPT * 30}<p>Take {formula} cup.</p>") == (f"Take ${TEX}$ cup.", [])


@pytest.mark.parametrize("formula", [HALF, katex(), READABLE["KaTeX"], READABLE["MathJax 2 from MathML"], "<math/> "])
def test_a_page_that_gets_no_tree_loses_its_formulas_with_a_warning(monkeypatch, formula):
    monkeypatch.setattr(reader, "SMALL_PAGE_CHARACTERS", 0)
    monkeypatch.setattr(reader, "MAX_TREE_TAGS", 0)
    markdown, caveats = read(f"<p>3{formula}4 <span class=katex-html>never closed")
    assert markdown.split() == ["3", "4", "never", "closed"]
    assert caveats == [Caveat.IGNORED_STYLES, Caveat.UNREAD_EQUATION]


def mathjax_4(tex, output, attributes=""):
    drawings = {
        "chtml": f'<mjx-math data-latex="{tex}"><mjx-mn data-latex="1">1</mjx-mn></mjx-math>',
        "svg": f'<svg><g><g data-mml-node="math" data-latex="{tex}"><g data-latex="1"></g></g></g></svg>' * 2,
    }
    return f'<mjx-container class="MathJax" {attributes}>{drawings[output]}</mjx-container>'


@pytest.mark.parametrize("output", ["chtml", "svg"])
@pytest.mark.parametrize("is_large", [False, True])
def test_mathjax_4_gives_the_tex_of_its_drawing_once(monkeypatch, output, is_large):
    if is_large:
        monkeypatch.setattr(reader, "SMALL_PAGE_CHARACTERS", 0)
    inline = mathjax_4(r"n > 7\%", output)
    block = mathjax_4(TEX, output, 'display="true"')
    assert read(f"<p>If {inline}, take</p>{block}") == (f"If $n > 7\\%$, take\n\n$$\n{TEX}\n$$", [])


@pytest.mark.parametrize("tex", ["", "a % this comment lost its line end + b"])
def test_mathjax_4_without_usable_tex_gets_a_warning(tex):
    assert read(f"<p>Take {mathjax_4(tex, 'chtml')}</p>") == ("Take", [Caveat.UNREAD_EQUATION])


def reference(tex, number, output):
    """The part of MathJax 4's drawing that shows an equation's number."""
    if output == "svg":
        glyphs = "".join(f'<use data-c="{ord(character):X}"></use>' for character in number)
        return f'<g data-mml-node="mrow" data-latex="{tex}">{glyphs}</g>'
    glyphs = "".join(f"<mjx-c>{character}</mjx-c>" for character in number)
    return f'<mjx-mrow data-latex="{tex}">{glyphs}</mjx-mrow>'


def with_reference(tex, drawn="", mathml="", output="chtml"):
    drawing = f'<mjx-math data-latex="{tex}">{drawn}</mjx-math>'
    if output == "svg":
        drawing = f'<svg><g data-mml-node="math" data-latex="{tex}">{drawn}</g></svg>'
    spoken = f"<mjx-assistive-mml><math>{mathml}</math></mjx-assistive-mml>" if mathml else ""
    return f'<mjx-container class="MathJax">{drawing}{spoken}</mjx-container>'


@pytest.mark.parametrize("output", ["chtml", "svg"])
@pytest.mark.parametrize(
    ("tex", "command", "number", "shown"),
    [
        (r"\eqref{a}", r"\eqref{a}", "(1)", "(1)"),
        (r"\ref{eq:a_b}", r"\ref{eq:a_b}", "2.3", "2.3"),
        (r"\eqref{a}", r"\eqref{a}", "(A.1)", r"\text{(A.1)}"),
        (r"x \overset{\eqref{a}}{=} y", r"\eqref{a}", "(1)", r"x \overset{(1)}{=} y"),
    ],
)
def test_a_reference_has_the_number_that_mathjax_drew(output, tex, command, number, shown):
    formula = with_reference(tex, reference(command, number, output), output=output)
    assert read(f"<p>See {formula}") == (f"See ${shown}$", [])


@pytest.mark.parametrize("is_large", [False, True])
def test_a_reference_has_the_number_in_its_mathml(monkeypatch, is_large):
    if is_large:
        monkeypatch.setattr(reader, "SMALL_PAGE_CHARACTERS", 0)
    alone = with_reference(r"\eqref{a}", mathml="<mtext>(1)</mtext>")
    within = with_reference(r"x = \ref{a}", mathml="<mi>x</mi><mo>=</mo><mtext>1</mtext>")
    assert read(f"<p>See {alone} and {within}") == (r"See $(1)$ and $x=\text{1}$", [])


def test_a_reference_of_mathjax_2_has_its_number():
    formula = mathjax_2("<math><mtext>(1)</mtext></math>") + r'<script type="math/tex">\eqref{a}</script>'
    assert read(f"<p>See {formula}") == ("See $(1)$", [])


@pytest.mark.parametrize("tex", [r"\eqref{a}", r"\reflectbox{a}"])
def test_tex_without_a_known_number_stays(tex):
    assert read(f"<p>See {with_reference(tex)}") == (f"See ${tex}$", [])


ALIGNED = r"\begin{align*} a = 1 \end{align*}"


@pytest.mark.parametrize(
    ("content", "tex"), [(rf"\[{TEX}\]", TEX), (ALIGNED, ALIGNED), (mathjax_4(TEX, "chtml", 'display="true"'), TEX)]
)
def test_a_numbered_equation_of_sphinx_keeps_its_number(content, tex):
    markup = f'<div class="math notranslate">\n<span class="eqno">(1)</span>{content}</div>'
    assert read(markup) == (f"(1)\n\n$$\n{tex}\n$$", [])
    assert routing_reason(markup) == "formula"
    assert read(f"<style>.math {{ display: none }}</style>Shown{markup}") == ("Shown", [])

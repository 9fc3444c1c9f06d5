"""Markdown with the habits of the live provider: HTML tables, LaTeX, and tags that it leaves open."""

FORMULAS = (
    r"$a_1 * b_2 * c_3$",
    r"$0<x<y$ or $z>1$",
    r"$\{p\} \, \& \_$",
    "$$\n" + r"\begin{matrix} a & b \\" + "\n" + r"- c & d \end{matrix}" + "\n$$",
)
TABLE = """<table>
  <tr><th colspan="2">Beds</th></tr>

    <tr><td rowspan="2">North</td><td>$n<m$</td></tr>
  <tr>
    <ul><li>Iris</li></ul>
  </tr>
</table>"""
CODE = "```python\nif a < b:\n\n    print('$x_1$ <u>')\n```"
PAGE = "\n\n".join(
    [
        "# Garden notes",
        "10<sup>9</sup> seeds need H<sub>2</sub>O, and cost ~~45~~39.",
        "> <u>**Sowing**<u>(1)</u> starts in May.",
        *FORMULAS,
        TABLE,
        CODE,
        "<table><tr><td>A table without an end",
        "The last paragraph.",
    ]
)

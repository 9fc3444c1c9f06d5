"""Shows an `Estimate` to a person, or as JSON."""

import math
import shlex
import shutil
import sys
import textwrap
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from decimal import ROUND_HALF_UP, Decimal
from typing import Any, Final

import click

from domain.job.encoded_text import WHY_NOT_UPLOADED
from domain.job.long_sheets import WHY_NOT_BOUGHT
from domain.job.non_documents import WHAT_IS_NO_DOCUMENT
from domain.job.page_classes import PageReason
from domain.job.routing import Unrouted
from domain.money.amounts import CENT, format_usd_estimate, to_credits
from parsegate.cli.formatting import pluralize
from parsegate.cli.parse.inputs.finder import OTHER_TYPE, PRIVATE_KEY
from parsegate.cli.savings.estimate import Estimate
from parsegate.cli.savings.files import Inventory
from parsegate.cli.savings.pages import LOCAL, UNCHECKED, Division
from parsegate.cli.savings.prices import Saving
from parsegate.cli.tables import printable

MAX_WIDTH: Final = 100
"""Longer lines of text are hard to read, however wide the terminal is."""
MAX_NAMES: Final = 3
"""How many files are named for each reason to leave one out. The JSON names all."""
IMAGE_FILES: Final = "Image files"
"""A row of the text only. The JSON counts their pages under `not_pdf`."""

REASONS: Final[Mapping[str, str]] = {
    PageReason.SCAN: "Scans",
    PageReason.TABLE: "Tables without a plain grid",
    PageReason.PICTURE: "Pictures and charts",
    PageReason.FORMULA: "Formulas",
    PageReason.FORM: "Forms, comments and stamps",
    PageReason.GARBLED: "Characters that cannot be verified",
    PageReason.LAYOUT: "Complex or uncertain layout",
    PageReason.UNREADABLE: "Unreadable for the local parser",
    PageReason.COMMENT: "Comments or tracked changes",
    PageReason.SCRIPT: "Scripts that may add content",
    PageReason.NUMBER_FORMAT: "Unusual number formats",
    PageReason.OMITTED_CONTENT: "Content that the local parser omits",
    PageReason.UNKNOWN_CONTENT: "Content of an unknown kind",
    Unrouted.NOT_PDF: "File types that are not routed",
    Unrouted.PROVIDER_OPTION: "An option that needs LlamaParse",
    Unrouted.DUPLICATE: "Copies that may be billed again",
    UNCHECKED: "Not checked in time",
}


def print_estimate(estimate: Estimate, paths: Sequence[str], exclude: Sequence[str]) -> None:
    """Print the prices, why pages are paid, what is left out, and what to do next."""
    sections = [
        _headline(estimate),
        _price_table(estimate),
        _method(estimate),
        _reason_table(estimate),
        _image_advice(estimate),
        _not_counted(estimate),
        _closing(estimate, paths, exclude),
    ]
    texts = ("\n".join(lines) for lines in sections)
    click.echo("\n\n".join(text for text in texts if text))


def describe_left_out(left_out: Mapping[str, str]) -> Iterator[str]:
    """Yield each reason for leaving out files, followed by a few of their names."""
    names = defaultdict(list)
    for name, problem in sorted(left_out.items()):
        names[problem].append(name)
    for problem, affected in names.items():
        yield _wrap(printable(problem), indent="  ")
        yield from (f"    {printable(name)}" for name in affected[:MAX_NAMES])
        if len(affected) > MAX_NAMES:
            yield f"    and {len(affected) - MAX_NAMES:,} more"


def estimate_json(estimate: Estimate) -> dict[str, Any]:
    """Return the same figures as a JSON object."""
    inventory = estimate.inventory
    total = estimate.total
    left_out = inventory.left_out | dict.fromkeys(inventory.other_types, OTHER_TYPE)
    left_out |= inventory.parsed_locally
    left_out |= dict.fromkeys(inventory.private_keys, PRIVATE_KEY)
    return {
        "documents": _documents(inventory),
        "pages": total.pages,
        "pages_guessed": any(file.count.guessed for file in inventory.files),
        "local_pages": total.local_pages,
        "paid_pages": total.pages - total.local_pages,
        "paid_reasons": estimate.paid_pages,
        "tiers": [_tier_json(tier, saving) for tier, saving in estimate.savings.items()],
        "sample": _sample_json(estimate),
        "copies": [{"path": name, "copy_of": original} for name, original in inventory.copies.items()],
        "left_out": [{"path": name, "reason": problem} for name, problem in sorted(left_out.items())],
        "usd_per_credit": float(total.rate.usd_per_credit),
    }


def _sample_json(estimate: Estimate) -> dict[str, Any] | None:
    if estimate.division.margin is None:
        return None
    return {
        "documents": len(estimate.inventory.files),
        "pages": estimate.division.counted_pages + estimate.division.sampled_pages,
        "ran_out_of_time": estimate.division.ran_out_of_time or bool(estimate.inventory.unread),
        "margin_points": round(100 * estimate.division.margin, 1),
        "price_margin_percent": round(100 * (estimate.pages_margin or 0), 1),
    }


def _tier_json(tier: str, saving: Saving) -> dict[str, Any]:
    return {
        "tier": tier,
        "credits": float(to_credits(saving.full)),
        "usd": float(saving.full_usd),
        "routed_credits": float(to_credits(saving.routed)),
        "routed_usd": float(saving.usd(saving.routed)),
        "saved_credits": float(to_credits(saving.saved)),
        "saved_usd": float(saving.saved_usd),
        "saved_percent": round(100 * saving.share, 1),
        "spreadsheet_extra_credits": float(to_credits(saving.spreadsheet_extra)),
    }


def _documents(inventory: Inventory) -> int:
    """Count the files that the prices cover, or that they were scaled to."""
    return len(inventory.files) + inventory.unread


def _headline(estimate: Estimate) -> Iterator[str]:
    inventory = estimate.inventory
    total = estimate.total
    is_guessed = inventory.unread or any(file.count.guessed for file in inventory.files)
    pages = ("about " if is_guessed else "") + pluralize(total.pages, "page")
    yield _wrap(f"{pluralize(_documents(inventory), 'file')} with {pages}.")
    about = "" if estimate.division.margin is None else "about "
    if total.local_pages:
        verdict = f"Routing would parse {about}{total.local_pages:,} of them locally, for free."
    elif estimate.division.margin is None:
        verdict = "Routing would save nothing on them."
    else:
        verdict = "Not all of them were checked, so it is not known whether routing would save anything."
    yield _wrap(verdict)


def _price_table(estimate: Estimate) -> Iterator[str]:
    rows = [
        (tier, *(f"${usd:,f}" for usd in round_dollars(estimate, saving)), _percent(saving.share))
        for tier, saving in estimate.savings.items()
    ]
    return _table(("Tier", "At LlamaParse", "With routing", "You save", ""), rows)


def round_dollars(estimate: Estimate, saving: Saving) -> tuple[Decimal, Decimal, Decimal]:
    """Return the price at LlamaParse, the price with routing and the saving, rounded so that their sum holds."""
    step = _dollar_step(estimate)
    full = saving.full_usd.quantize(step, ROUND_HALF_UP)
    avoided = saving.usd(saving.full - saving.routed).quantize(step, ROUND_HALF_UP)
    return full, full - avoided, saving.saved_usd.quantize(step, ROUND_HALF_UP)


def _dollar_step(estimate: Estimate) -> Decimal:
    """Return what the table rounds to: cents, unless a price is below a dollar and cents would distort it."""
    savings = estimate.savings.values()
    is_sampled = estimate.division.margin is not None
    if all(saving.full_usd >= 1 for saving in savings):
        return CENT
    if is_sampled:
        return min(CENT, *(Decimal(1).scaleb(saving.full_usd.adjusted() - 1) for saving in savings))  # two digits
    amounts = (saving.usd(amount) for saving in savings for amount in (saving.full, saving.routed, saving.saved))
    exponents = (usd.normalize().as_tuple().exponent for usd in amounts)
    return min(CENT, Decimal(1).scaleb(min(map(int, exponents))))


def describe_sample(estimate: Estimate) -> Iterator[str]:
    """Yield what was sampled, and the margins that follow from it."""
    division = estimate.division
    if margin := division.margin:
        if not division.ran_out_of_time:
            source = f"This comes from {_describe_checked_pages(division)}."
        elif division.sampled_pages:
            source = f"Time ran out, so this comes from only {_describe_checked_pages(division)}."
        else:
            unchecked = pluralize(estimate.paid_pages.get(UNCHECKED, 0), "page")
            source = f"Time ran out with a sample of 0 pages, so {unchecked} count at the full price."
        points = pluralize(math.ceil(100 * margin), "percentage point")
        yield f"{source} The saving's margin is ±{points} (95% confidence)."
    if (pages_margin := estimate.pages_margin) is not None:
        yield (
            f"There was time to count {len(estimate.inventory.files):,} of the files. "
            f"The pages and prices are scaled up from those, with a margin of ±{math.ceil(100 * pages_margin)}%."
        )


def _describe_saving(estimate: Estimate) -> Iterator[str]:
    """Yield why the real saving, or the one that jobs report, can differ from the one shown."""
    savings = estimate.savings
    verdicts = estimate.division.verdicts
    if any(file.count.guessed and not file.count.sheets and verdicts[file].get(LOCAL) for file in verdicts):
        yield "A saving on estimated pages can be too high. Jobs count it cautiously, and may report far less."
    if any(saving.full - saving.routed - saving.saved > 1 for saving in savings.values()):  # 1 is from rounding
        yield "The options make a page's price variable. The prices count the highest, and the saving the lowest."
    extras = {tier: saving.usd(saving.spreadsheet_extra) for tier, saving in savings.items()}
    if more := ", ".join(f"{format_usd_estimate(usd)} more on {tier}" for tier, usd in extras.items() if usd):
        yield f"Local spreadsheets count at their lowest price. At LlamaParse they can cost about {more}."


def _describe_checked_pages(division: Division) -> str:
    if not division.sampled_pages or not division.counted_pages:
        return f"a random sample of {pluralize(division.sampled_pages + division.counted_pages, 'page')}"
    sample = pluralize(division.sampled_pages, "page")
    return f"a random sample of {sample}, besides {division.counted_pages:,} in files that were checked whole"


def _method(estimate: Estimate) -> Iterator[str]:
    inventory = estimate.inventory
    yield from map(_wrap, describe_sample(estimate))
    if guessed := sum(file.count.guessed for file in inventory.files):
        files = "some files" if inventory.unread else pluralize(guessed, "file")
        yield _wrap(f"The pages of {files} are estimated, because only PDFs and images have a fixed number.")
    yield from map(_wrap, _describe_saving(estimate))


def _reason_table(estimate: Estimate) -> Iterator[str]:
    paid = Counter({REASONS.get(reason, reason): pages for reason, pages in estimate.paid_pages.items()})
    paid[IMAGE_FILES] = estimate.image_pages
    paid[REASONS[Unrouted.NOT_PDF]] -= paid[IMAGE_FILES]
    rows = [(name, f"{pages:,}", _percent(pages / estimate.total.pages)) for name, pages in paid.most_common() if pages]
    return _table(("Why pages are paid", "Pages", "Of all"), rows) if rows else iter(())


def _image_advice(estimate: Estimate) -> Iterator[str]:
    if estimate.image_pages:
        yield _wrap("Every image file is billed, even an icon or a logo. To leave some out, use --exclude.")


def _not_counted(estimate: Estimate) -> Iterator[str]:
    inventory = estimate.inventory
    if inventory.copies:
        yield _wrap(
            f"Left out {pluralize(len(inventory.copies), 'duplicate file')}. "
            "LlamaParse serves an identical request free for 48 hours, so that is not counted as a saving."
        )
    local_files = (
        (inventory.encoded_text, WHY_NOT_UPLOADED),
        (inventory.non_documents, f"{WHAT_IS_NO_DOCUMENT} is not uploaded"),
        (inventory.long_sheets, WHY_NOT_BOUGHT),
    )
    for names, reason in local_files:
        if names:
            yield _wrap(
                f"Left out {pluralize(len(names), 'file')} that the local parser reads for free, "
                f"because {reason}. That is not counted as a saving."
            )
    if inventory.left_out:
        yield f"Left out {pluralize(len(inventory.left_out), 'file')} that cannot be priced:"
        yield from describe_left_out(inventory.left_out)
    yield from (_wrap(printable(note)) for note in estimate.notes)


def _closing(estimate: Estimate, paths: Sequence[str], exclude: Sequence[str]) -> Iterator[str]:
    yield _wrap(f"Dollars assume {estimate.total.rate}.")
    yield "Nothing was uploaded or stored."
    if estimate.total.local_pages:
        named = printable(shlex.join(paths)) if len(paths) <= MAX_NAMES else "PATH..."
        yield ""
        yield _wrap("Routing is off until you pass --routing auto. To check its quality first, with an API key:")
        flags = "".join(f" --exclude {printable(shlex.quote(pattern))}" for pattern in exclude)
        yield f"  parsegate compare {named}{flags} -o report.html"


def _percent(share: float) -> str:
    """Format a share. Only nothing is 0%, and only everything is 100%."""
    text = f"{share:.0%}"
    if text == "0%" and share > 0:
        return "<1%"
    return ">99%" if text == "100%" and share < 1 else text


def _table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> Iterator[str]:
    """Lay out a column of names and columns of numbers, without ever cutting a value."""
    cells = [headings, *rows]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    for row in cells:
        numbers = (cell.rjust(width) for cell, width in zip(row[1:], widths[1:], strict=True))
        line = "  " + "   ".join([row[0].ljust(widths[0]), *numbers]).rstrip()
        yield click.style(line, bold=True) if row is headings else line


def _wrap(text: str, indent: str = "") -> str:
    """Wrap a paragraph for a terminal. A program that reads the output gets it on one line."""
    if not sys.stdout.isatty():
        return indent + text
    width = min(shutil.get_terminal_size().columns, MAX_WIDTH)
    return textwrap.fill(text, width, initial_indent=indent, subsequent_indent=indent, break_on_hyphens=False)

"""Plot the benchmark results."""

from __future__ import annotations

from pathlib import Path

from matplotlib.figure import Figure

from bench.kit import Table


def draw(table: Table, folder: Path) -> None:
    """Bars with their spread, as a PNG."""
    labels = [label for label, _ in table.bars]
    middles = [spread.middle for _, spread in table.bars]
    around = [
        [spread.middle - spread.least for _, spread in table.bars],
        [spread.most - spread.middle for _, spread in table.bars],
    ]
    figure = Figure(figsize=(8, 0.6 + 0.5 * len(labels)), layout="constrained")
    axes = figure.subplots()
    colours = ["#2a6f97" if "Parsegate" in label else "#adb5bd" for label in labels]
    axes.barh(labels, middles, xerr=around, color=colours, error_kw={"ecolor": "#495057", "capsize": 3})
    axes.invert_yaxis()
    axes.set_xlabel(table.unit)
    axes.spines[["top", "right"]].set_visible(False)
    figure.savefig(folder / f"{table.name}.png", dpi=120)

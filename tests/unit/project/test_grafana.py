"""Grafana's colours agree with the alerts. Without thresholds, it shows green below 80 and red from there."""

import json

import pytest

from tests.support.system.servers import ROOT

PANELS = json.loads((ROOT / "deploy" / "grafana" / "parsegate.json").read_text())["panels"]
COLOURS = {
    "Overdue": {0: "green", 90: "green", 121: "red"},
    "Provider": {0: "red", 0.5: "yellow", 1: "green"},
    "Billing discrepancies": {0: "green", 1: "red"},
    "Daily budget used": {0.5: "green", 0.85: "yellow", 0.95: "red"},
    "Saved in total": {0: "green", 80: "green"},
}
SINGLE_VALUES = [panel for panel in PANELS if panel["type"] != "timeseries"]


@pytest.mark.parametrize("panel", SINGLE_VALUES, ids=lambda panel: panel["title"])
def test_a_value_is_red_only_if_it_needs_attention(panel):
    steps = panel["fieldConfig"]["defaults"]["thresholds"]["steps"]
    for value, colour in COLOURS[panel["title"]].items():
        reached = [step for step in steps if step["value"] is None or step["value"] <= value]
        assert reached[-1]["color"] == colour

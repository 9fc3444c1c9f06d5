"use strict";
// Draws the chart from the table of the same figures, and says when the page is not live any more.
(() => {
  const chart = document.getElementById("chart");
  const connection = document.getElementById("connection");
  const HEIGHT = 200;
  // Above a cent, labels have two decimals, so the axis needs steps of whole cents.
  const STEPS = Array.from({ length: 14 }, (_, power) => [1, 2, 5].map((digit) => Number(`${digit}e${power - 6}`))).flat();
  let plot = null;

  const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  const rows = () => [...document.querySelectorAll(`#${chart.dataset.table} tbody tr`)];
  const label = (index) => rows()[index]?.dataset.tick ?? rows()[index]?.querySelector("th").textContent.trim() ?? "";
  const dollars = (amount) => "$" + (amount && amount < 0.01 ? Number(amount.toPrecision(3)) : amount.toFixed(2));

  function data() {
    const spent = rows().map((row) => Number(row.dataset.usd));
    // The saving shows as the part of a taller bar that the spending does not cover.
    const direct = rows().map((row, index) => spent[index] + Number(row.dataset.saved ?? 0));
    return [spent.map((_, index) => index), direct, spent];
  }

  function describe(row) {
    const [spent, saved] = [...row.querySelectorAll(".usd")].map((amount) => amount.textContent);
    const name = row.cells[0].textContent.trim();
    if (!spent) return name;
    return saved ? `${name}: ${spent} spent, ${saved} saved` : `${name}: ${spent} spent`;
  }

  function tooltip() {
    const readout = document.createElement("p");
    readout.className = "readout";
    return {
      hooks: {
        init: (self) => self.over.append(readout),
        setCursor: (self) => {
          const index = self.cursor.idx;
          const row = index == null ? null : rows()[index];
          readout.textContent = row ? describe(row) : "";
        },
      },
    };
  }

  function options() {
    const axis = {
      stroke: colour("--muted"),
      grid: { stroke: colour("--line"), width: 1 },
      ticks: { show: false },
      font: "12px system-ui, sans-serif",
    };
    const bars = (fill) => ({ fill: colour(fill), width: 0, paths: uPlot.paths.bars({ size: [0.7, 40] }), points: { show: false } });
    return {
      width: chart.clientWidth,
      height: HEIGHT,
      legend: { show: false },
      cursor: { x: false, y: false, drag: { x: false, y: false }, points: { show: false } },
      scales: { x: { time: false, range: (_, low, high) => [low - 0.6, high + 0.6] }, y: { range: (_, low, high) => [0, high > 0 ? high * 1.15 : 1] } },
      axes: [
        { ...axis, grid: { show: false }, incrs: [1, 2, 3, 4, 6, 12, 28, 56, 112, 224], space: 46, values: (_, splits) => splits.map((at) => (Number.isInteger(at) ? label(at) : "")) },
        { ...axis, size: 60, space: 26, incrs: (_, __, ___, high) => STEPS.filter((step) => high <= 0.01 || step >= 0.01), values: (_, splits) => splits.map(dollars) },
      ],
      series: [{}, bars("--saved"), bars("--spent")],
      plugins: [tooltip()],
    };
  }

  function draw() {
    plot?.destroy();
    plot = new uPlot(options(), data(), chart);
  }

  if (chart) {
    draw();
    new ResizeObserver(() => {
      if (plot && chart.clientWidth && chart.clientWidth !== plot.width) plot.setSize({ width: chart.clientWidth, height: HEIGHT });
    }).observe(chart);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", draw);
  }

  // A tab that nobody sees asks for nothing.
  document.addEventListener("htmx:before:request", (event) => {
    if (document.hidden) event.preventDefault();
  });
  document.addEventListener("htmx:after:swap", () => plot?.setData(data()));

  function lost() {
    connection.textContent = `Live updates are failing. Showing data as of ${document.getElementById("as-of").textContent}.`;
    connection.hidden = false;
  }
  document.addEventListener("htmx:error", lost);
  document.addEventListener("htmx:response:error", lost);
  document.addEventListener("htmx:after:request", (event) => {
    if (event.detail.ctx?.response?.raw?.ok) connection.hidden = true;
  });
})();

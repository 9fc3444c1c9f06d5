"""The formulas of a web page, each written once as LaTeX."""

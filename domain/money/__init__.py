"""Prices, budgets and settlement rules."""

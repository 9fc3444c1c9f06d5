"""The ledger, budgets and spending reports."""

"""Pages that manage budgets, tokens and event deliveries."""

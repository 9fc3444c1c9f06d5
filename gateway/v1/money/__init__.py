"""Routes for quotes, budgets and usage."""

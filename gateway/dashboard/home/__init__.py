"""The first page: spending against the budget, savings, and what needs attention."""

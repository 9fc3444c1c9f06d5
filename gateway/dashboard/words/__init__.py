"""The words that the dashboard shows instead of codes."""

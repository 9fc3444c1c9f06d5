"""Business rules, with no network or database access."""

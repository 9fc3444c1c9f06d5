"""Check the tables that could not be verified against the places of their words."""

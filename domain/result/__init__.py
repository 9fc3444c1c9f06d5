"""Results: their stored form, items, artifacts and completeness."""

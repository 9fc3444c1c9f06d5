"""Routes that serve results and their artifacts."""

"""Recovery after lost responses, failed calls, crashes and restores, without paying twice."""

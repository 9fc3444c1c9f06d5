"""Recovery after lost responses, crashes and restores, without paying twice."""

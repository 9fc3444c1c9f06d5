"""Writes results to the output folder, keeps the paid ones safe meanwhile, and prunes the stale ones."""

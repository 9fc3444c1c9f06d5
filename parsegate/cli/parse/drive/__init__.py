"""Compares the output folder's record with the drive. No other code guesses where a file went."""

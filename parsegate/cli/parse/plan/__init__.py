"""Compares the inputs with the record, and makes a task for each that is not up to date."""

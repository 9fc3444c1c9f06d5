"""Submissions, job states and results."""

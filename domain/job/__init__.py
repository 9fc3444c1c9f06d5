"""Submissions, job states and the pages that a job covers."""

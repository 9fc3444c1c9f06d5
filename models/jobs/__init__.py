"""Queries about jobs and their attempts."""

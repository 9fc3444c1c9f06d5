"""The job list, with its upload form and its actions on many jobs."""

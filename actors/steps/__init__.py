"""The steps that a job takes from submission to the paid call, and those that follow its end."""

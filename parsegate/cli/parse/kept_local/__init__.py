"""Finds the inputs that must not be uploaded, because of a tag, a choice of local mode, or a file that has gone."""

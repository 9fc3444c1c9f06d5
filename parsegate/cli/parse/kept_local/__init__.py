"""Finds the inputs that must not be uploaded, because of their tag or an earlier choice of local mode."""

"""The ``parsegate compare`` command: the local parser beside the provider, on a sample of pages."""

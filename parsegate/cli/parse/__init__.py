"""``parsegate parse``: turns files, folders and URLs into a folder of results."""

"""Shows untrusted content safely: a page as a picture, and Markdown as HTML."""

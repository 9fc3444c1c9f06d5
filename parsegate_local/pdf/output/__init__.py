"""Write a page's blocks as Markdown, plain text and items."""

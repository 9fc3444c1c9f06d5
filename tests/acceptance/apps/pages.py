"""Pages that tests can tell apart. The simulator adds a header and a footer to the text of each."""

FRUIT = ["Apple", "Banana", "Cherry"]


def fruit_in(texts):
    """Return the fruit that each text names."""
    return [" ".join(name for name in FRUIT if name in text) for text in texts]


def markdown_of(result):
    return [page["markdown"] for page in result["pages"]]

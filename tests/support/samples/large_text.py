"""Text that is larger than the local parser's limit."""


def beyond_text_limit(content):
    """Lengthen a file to over 64 MiB. The lines are long, because many short ones are slow to count."""
    return content + (b"-" * 2**16 + b"\n") * 2**10

"""Page estimates from a document's content, one module per family of formats. They run in the sandboxed child."""

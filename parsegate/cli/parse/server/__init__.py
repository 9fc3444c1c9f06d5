"""The server that a run parses with: a configured one, one that it finds running, or its own."""

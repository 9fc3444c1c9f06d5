"""The local engine, which parses documents in sandboxed child processes."""

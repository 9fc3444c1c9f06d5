"""What a run prints: its progress and cost, the lines of ``--json``, or its one result."""

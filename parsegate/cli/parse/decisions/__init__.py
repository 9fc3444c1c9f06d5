"""The rules that decide what a run does with a task, and so whether it pays. Nothing here does I/O."""

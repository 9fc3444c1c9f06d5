"""The command line, process wiring and demo."""

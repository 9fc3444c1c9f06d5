"""The command line, process wiring and demo, and the outgoing HTTP that all layers share (`egress`)."""

"""How settings are read and checked."""

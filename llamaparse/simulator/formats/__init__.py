"""The simulator's readers, one for each family of file formats."""

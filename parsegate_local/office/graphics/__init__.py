"""Charts and SmartArt, rewritten as ordinary tables and lists before anydoc reads a document."""

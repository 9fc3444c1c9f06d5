"""The file store: documents, results and their deletion."""

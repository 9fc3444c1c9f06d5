"""Generates the OpenAPI 3.1 document from the resources' request and response types."""

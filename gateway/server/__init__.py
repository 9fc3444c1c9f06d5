"""The HTTP server that runs the gateway."""

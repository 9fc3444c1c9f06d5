"""What all routes share: authentication, request bodies, errors and middleware."""

"""The records that recovery compares with the provider's job list."""

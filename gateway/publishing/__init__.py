"""Publishing messages from the gateway, with confirms."""

"""Corrected submissions and retries."""

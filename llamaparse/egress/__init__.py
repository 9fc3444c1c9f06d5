"""Outgoing HTTP: deadlines, redirects and protection against server-side request forgery."""

"""Outgoing HTTP to the provider, document sources and callback receivers.

It adds deadlines, redirects, proxies and protection against server-side request forgery. Unlike the rest of
`parsegate`, it is a low layer: it imports only `domain`, and every layer above that may import it.
"""

"""Outgoing events, stored in the transaction that causes them and delivered later."""

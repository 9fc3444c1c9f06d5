"""Alternatives to Parsegate, each written as its own documentation recommends, with the same guarantees."""

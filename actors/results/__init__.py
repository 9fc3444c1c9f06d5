"""The ways to get a part of a result, and storing and settling it."""

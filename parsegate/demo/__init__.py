"""The sample documents of `parsegate demo`."""

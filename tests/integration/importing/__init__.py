"""Tests of `parsegate db import`."""

"""Keeps trial data, which the simulator produced, apart from live data.

See docs/contributors/decisions/0061-trial-data.md.
"""

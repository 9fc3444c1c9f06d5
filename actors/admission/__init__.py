"""Admission: waiting jobs get their budget reservation, in order."""

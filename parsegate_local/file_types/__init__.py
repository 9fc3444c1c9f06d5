"""Tells file types apart by their content, and opens their ZIP and XML containers safely."""

"""Reads as much CSS as decides which text a page shows. What is not understood never hides text."""

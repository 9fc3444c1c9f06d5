"""Decides which pages of a PDF the local parser reads well enough. In doubt, a page goes to the provider."""

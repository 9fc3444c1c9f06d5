"""Follows the changes of the documents at URLs, from the second run on."""

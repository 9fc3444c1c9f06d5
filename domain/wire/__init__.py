"""Message and event formats, and their signatures."""

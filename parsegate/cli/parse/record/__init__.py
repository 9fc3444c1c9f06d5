"""What an output folder remembers between runs: each input's job, and the files that were written for it."""

"""The checks behind `parsegate doctor` and `parsegate live-check`."""

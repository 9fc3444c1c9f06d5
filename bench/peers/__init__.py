"""The ordinary path as plain Celery and Dramatiq tasks, for `bench.path` to compare Parsegate with."""

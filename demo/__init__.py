"""``scripts/demo --distributed``: the message pipeline on a private RabbitMQ and PostgreSQL.

It starts its servers with the tests' helpers, so it runs only in a checkout. It may use only the runtime's packages.
"""

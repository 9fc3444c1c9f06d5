"""The LlamaCloud-compatible API: the official SDK works against Parsegate by changing its `base_url`.

Shapes, names and messages follow the SDK `llama-cloud` 2.21.0 and the provider's responses. Jobs share the budgets,
rate limits and deduplication of ``/v1``.
"""

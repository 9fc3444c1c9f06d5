"""The rules of the rate limiter and the circuit breakers."""

"""The shared rate limiter and circuit breakers for provider calls."""

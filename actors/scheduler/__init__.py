"""The scheduler: it enqueues due work and runs periodic upkeep."""

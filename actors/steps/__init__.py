"""The message handlers that take a job from submission to its result, and those that follow its end."""

"""What the simulator produces for a completed job."""

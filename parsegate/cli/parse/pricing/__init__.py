"""Works out what the plan costs, before anything is sent."""

"""Routes that submit and manage jobs."""

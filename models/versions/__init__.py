"""Files that submit messages save and delete by version. `domain.job.versions` has the rules."""

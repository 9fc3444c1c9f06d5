"""The page of one job: its document beside its result, its downloads and its timeline."""

-- Usage reports find the jobs with pages that no attempt paid for. `models.money.usage_entries` repeats the condition.
CREATE INDEX job_with_free_pages ON job (finished_at)
    WHERE local_pages > 0 OR copied_pages > 0 OR fallback_pages IS NOT NULL;

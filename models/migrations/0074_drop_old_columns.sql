ALTER TABLE job DROP COLUMN remaining_pages;

ALTER TABLE job DROP COLUMN own_pages;

ALTER TABLE job DROP COLUMN absent_from;

-- The lookup reads one job for each offer key (`models.jobs.duplicates`).
CREATE INDEX job_by_offer ON job ((coalesce(work_key, retired_key)), offer_key, newest_parse_at DESC, created_at)
    WHERE coalesce(work_key, retired_key) IS NOT NULL;

-- The planner knows nothing about an indexed expression until then.
-- only: postgres
ANALYZE job;

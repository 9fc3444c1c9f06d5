-- A job's coverage. NULL in the rows of earlier releases, which `domain.job.earlier_releases` decodes.
ALTER TABLE job ADD COLUMN done_pages TEXT;

ALTER TABLE job ADD COLUMN inherited_pages TEXT;

-- What a job's stored result offers for reuse (`domain.job.offers`).
ALTER TABLE job ADD COLUMN offer {json};

ALTER TABLE job ADD COLUMN offer_key TEXT;

ALTER TABLE job ADD COLUMN newest_parse_at {time};

ALTER TABLE job ADD COLUMN parsed_at {time};

ALTER TABLE job ADD COLUMN retired_key TEXT;

-- The lookup reads one job for each offer key (`models.jobs.duplicates`). The second choice in the last two
-- expressions stands in for the new columns in the rows of earlier releases, so that no row is rewritten.
CREATE INDEX job_by_offer ON job (
    (coalesce(work_key, retired_key)),
    (coalesce(offer_key, (parsed_sha256 || own_pages) || provenance)),
    (coalesce(newest_parse_at, finished_at)) DESC,
    created_at
) WHERE coalesce(work_key, retired_key) IS NOT NULL;

CREATE INDEX job_of_incomplete_work ON job (work_key, state, finished_at)
    WHERE work_key IS NOT NULL AND state <> 'completed';

DROP INDEX job_of_work;

-- Only recent jobs get a new work key, so the others stay marked.
DROP INDEX job_with_old_work_key;

CREATE INDEX job_with_old_work_key ON job (finished_at) WHERE has_old_work_key;

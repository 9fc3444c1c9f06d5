-- What a job's stored result offers to other jobs with the same work key, and what it took from them.
ALTER TABLE job ADD COLUMN own_pages TEXT NOT NULL DEFAULT '';

ALTER TABLE job ADD COLUMN absent_from INTEGER;

ALTER TABLE job ADD COLUMN copied_pages INTEGER NOT NULL DEFAULT 0;

ALTER TABLE job ADD COLUMN reuse_saved BIGINT NOT NULL DEFAULT 0;

-- A job that needs no parser has no attempt.
-- only: postgres
ALTER TABLE result ALTER COLUMN attempt_id DROP NOT NULL;

-- SQLite's documented way to drop NOT NULL. The next statements change the schema version, so other connections reload.
-- only: sqlite
PRAGMA writable_schema = ON;
-- only: sqlite
UPDATE sqlite_master SET sql = replace(sql, 'attempt_id TEXT NOT NULL', 'attempt_id TEXT')
    WHERE type = 'table' AND name = 'result';
-- only: sqlite
PRAGMA writable_schema = RESET;

-- Earlier work keys contain the page selection and the routing. A worker replaces them when it starts.
ALTER TABLE job ADD COLUMN has_old_work_key BOOLEAN NOT NULL DEFAULT FALSE;

UPDATE job SET has_old_work_key = TRUE
    WHERE work_key IS NOT NULL AND (state <> 'completed' OR reused_from IS NULL);

CREATE INDEX job_with_old_work_key ON job (job_id) WHERE has_old_work_key;

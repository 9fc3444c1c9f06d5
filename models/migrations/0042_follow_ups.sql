-- Work that continues after a job's result is stored or its cost is settled (domain/job/follow_ups.py).
CREATE TABLE follow_up (
    follow_up_id {serial},
    job_id {uuid} NOT NULL REFERENCES job (job_id) ON DELETE RESTRICT,
    kind TEXT NOT NULL,
    started_at {time} NOT NULL,
    due_at {time} NOT NULL,
    UNIQUE (job_id, kind)
);
CREATE INDEX follow_up_due ON follow_up (due_at);

-- Earlier releases fetched missing files only on request.
INSERT INTO follow_up (job_id, kind, started_at, due_at)
    SELECT job_id, 'missing_files', updated_at, updated_at FROM job
    WHERE replace(CAST(warnings AS TEXT), 'files could not be downloaded from the provider', '') <> CAST(warnings AS TEXT);

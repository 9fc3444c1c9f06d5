-- The caller whose request created a job, and the one that repeated the request: 'command' or 'other'.
ALTER TABLE job ADD COLUMN requested_by TEXT;
ALTER TABLE job ADD COLUMN joined_by TEXT;

-- Unfinished jobs keep the callers that release 0.6.0 read from their correlation id and their history.
UPDATE job SET requested_by = 'command'
WHERE due_at IS NOT NULL AND substr(replace(CAST(correlation_id AS TEXT), '-', ''), 1, 12) = '706172736567';

UPDATE job SET joined_by = 'command'
WHERE due_at IS NOT NULL AND EXISTS (
    SELECT 1 FROM history WHERE history.job_id = job.job_id AND who = 'another caller'
);

UPDATE job SET joined_by = 'other'
WHERE due_at IS NOT NULL AND EXISTS (
    SELECT 1 FROM history
    WHERE history.job_id = job.job_id AND who = 'another caller' AND replace(why, ' 70617273-6567-', '') = why
);

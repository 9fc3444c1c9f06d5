-- The review after a switch to local mode tells the switch from other choices (`models.jobs.local_choices`).
ALTER TABLE job ADD COLUMN inherits_choice BOOLEAN NOT NULL DEFAULT FALSE;
UPDATE job SET inherits_choice = TRUE WHERE job_id IN (SELECT job_id FROM history WHERE code = 'taken_by_local_mode');

-- It also covers the jobs that a switch cancelled. Only their message recorded that, with advice that goes out of date.
UPDATE history SET code = 'taken_by_local_mode'
WHERE attempt_id IS NULL AND after = 'cancelled' AND job_id IN (
    SELECT job_id FROM job
    WHERE state = 'cancelled' AND message <> replace(message, '. The server was switched to local mode. ', '')
);
UPDATE job SET message = replace(
    message,
    'The server was switched to local mode. An admin ends that with ''parsegate mode set real''. The job can then be retried.',
    'A switch to local mode cancelled it. A retry works whenever the server uses LlamaParse.'
)
WHERE state = 'cancelled' AND message <> replace(message, '. The server was switched to local mode. ', '');

-- The status page polls the number of jobs that ask for the provider in local mode (`models.jobs.local_switch`).
CREATE INDEX job_for_provider ON job (created_at) WHERE mode IN ('real', 'hybrid');

-- The clock finds the next job that is due without passing all who wait to be admitted.
CREATE INDEX job_due_without_turn ON job (due_at) WHERE due_at IS NOT NULL AND turn IS NULL;

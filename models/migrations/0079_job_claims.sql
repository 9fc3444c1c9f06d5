-- The output folders that wait for a job (`models.jobs.claims`).
ALTER TABLE job ADD COLUMN claims {json};

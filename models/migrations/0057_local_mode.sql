-- The job was parsed in local mode, so its result is no fallback. It is not known for earlier jobs.
ALTER TABLE job ADD COLUMN in_local_mode BOOLEAN NOT NULL DEFAULT FALSE;

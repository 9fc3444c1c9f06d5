-- The job was parsed in local mode, so its result is no fallback. It is NULL for earlier jobs, where that is not known.
ALTER TABLE job ADD COLUMN in_local_mode BOOLEAN;

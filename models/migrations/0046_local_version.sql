-- The version of the local parser that made a job's local pages. Results from before this column have the first.
ALTER TABLE job ADD COLUMN local_version INTEGER NOT NULL DEFAULT 1;

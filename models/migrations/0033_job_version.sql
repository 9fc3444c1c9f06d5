-- Counts the transitions of a job and its attempts, so that one compare-and-set covers them all.
ALTER TABLE job ADD COLUMN version BIGINT NOT NULL DEFAULT 0;

-- The jobs that a job copied pages from. `reused_from` has room for one.
ALTER TABLE job ADD COLUMN copied_from {json};

-- A private token sees only its user's data, and its jobs share pages only with that user's other private jobs.
ALTER TABLE token ADD COLUMN is_private BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE job ADD COLUMN is_private BOOLEAN NOT NULL DEFAULT FALSE;

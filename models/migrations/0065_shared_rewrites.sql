-- Lets the documents that retention deletes share a rewrite of SQLite's file (`models.storage.purge`).
ALTER TABLE erasure ADD COLUMN is_routine BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE erasure ADD COLUMN awaited_rewrite BIGINT;

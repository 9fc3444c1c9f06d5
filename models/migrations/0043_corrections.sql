-- A document without a result accepts a corrected submission (models/jobs/corrections.py).
CREATE TABLE replaced_submission (
    replaced_by {uuid} PRIMARY KEY,
    document_id {uuid} NOT NULL REFERENCES document (document_id) ON DELETE RESTRICT,
    order_sha256 TEXT NOT NULL,
    raw_path TEXT NOT NULL,
    raw_sha256 TEXT
);

CREATE INDEX replaced_submission_of_document ON replaced_submission (document_id);

ALTER TABLE job ADD COLUMN replaced_by {uuid};
ALTER TABLE job ADD COLUMN replaced_filename TEXT;

-- Counts towards the tenant's storage in place of raw_bytes, until the corrected file is in place.
ALTER TABLE document ADD COLUMN pending_bytes BIGINT NOT NULL DEFAULT 0;

-- only: sqlite
CREATE TRIGGER pending_file_resized AFTER UPDATE OF pending_bytes, deleted_at ON document
    WHEN OLD.deleted_at IS NULL AND OLD.pending_bytes + NEW.pending_bytes > 0 BEGIN
    INSERT INTO storage_change (tenant, bytes)
    VALUES (NEW.tenant, CASE WHEN NEW.deleted_at IS NULL THEN NEW.pending_bytes ELSE 0 END - OLD.pending_bytes); END;

-- only: postgres
CREATE FUNCTION count_pending_bytes() RETURNS trigger AS $$ BEGIN
    INSERT INTO storage_change (tenant, bytes)
    VALUES (NEW.tenant, CASE WHEN NEW.deleted_at IS NULL THEN NEW.pending_bytes ELSE 0 END - OLD.pending_bytes); RETURN NULL; END $$ LANGUAGE plpgsql;

-- only: postgres
CREATE TRIGGER pending_file_resized AFTER UPDATE OF pending_bytes, deleted_at ON document
    FOR EACH ROW WHEN (OLD.deleted_at IS NULL AND OLD.pending_bytes + NEW.pending_bytes > 0)
    EXECUTE FUNCTION count_pending_bytes();

-- Results that are assembled from page ranges. Page sets are text such as '1-3,7'.
ALTER TABLE job ADD COLUMN split BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE job ADD COLUMN remaining_pages TEXT;
ALTER TABLE job ADD COLUMN fallback_pages TEXT;
ALTER TABLE job ADD COLUMN paid_pages INTEGER NOT NULL DEFAULT 0;
ALTER TABLE job ADD COLUMN partial_bytes BIGINT NOT NULL DEFAULT 0;
ALTER TABLE attempt ADD COLUMN target_pages TEXT;
ALTER TABLE attempt ADD COLUMN parsed_pages INTEGER;

DROP INDEX job_mocked;
CREATE INDEX job_mocked ON job (created_at, job_id)
    WHERE state = 'completed' AND (provenance = 'mock' OR fallback_pages IS NOT NULL);

-- Two more provenances. Existing rows satisfy the wider checks, so they are not read.
-- only: postgres
ALTER TABLE job DROP CONSTRAINT job_provenance_check, ADD CONSTRAINT job_provenance_check
    CHECK (provenance IN ('real', 'cached', 'mock', 'local', 'mixed')) NOT VALID;
-- only: postgres
ALTER TABLE result DROP CONSTRAINT result_provenance_check, ADD CONSTRAINT result_provenance_check
    CHECK (provenance IN ('real', 'cached', 'mock', 'local', 'mixed')) NOT VALID;

-- SQLite's documented way to relax a check. The trigger below changes the schema version, so other connections reload.
-- only: sqlite
PRAGMA writable_schema = ON;
-- only: sqlite
UPDATE sqlite_master SET sql = replace(sql, '''cached'', ''mock'')', '''cached'', ''mock'', ''local'', ''mixed'')')
    WHERE type = 'table' AND name IN ('job', 'result');
-- only: sqlite
PRAGMA writable_schema = RESET;

-- A partial result counts towards its tenant's storage.
-- only: sqlite
CREATE TRIGGER partial_result_resized AFTER UPDATE OF partial_bytes ON job
    WHEN NEW.partial_bytes <> OLD.partial_bytes BEGIN
    INSERT INTO storage_change (tenant, bytes) VALUES (NEW.tenant, NEW.partial_bytes - OLD.partial_bytes); END;
-- only: postgres
CREATE FUNCTION count_partial_bytes() RETURNS trigger AS $$ BEGIN
    INSERT INTO storage_change (tenant, bytes)
    VALUES (NEW.tenant, NEW.partial_bytes - OLD.partial_bytes); RETURN NULL; END $$ LANGUAGE plpgsql;
-- only: postgres
CREATE TRIGGER partial_result_resized AFTER UPDATE OF partial_bytes ON job
    FOR EACH ROW WHEN (NEW.partial_bytes <> OLD.partial_bytes) EXECUTE FUNCTION count_partial_bytes();

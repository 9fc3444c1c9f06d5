-- A tenant's stored bytes are the sum of its rows. Writers only insert, so they never wait for each other, and the
-- scheduler merges the rows (models/storage/usage.py).
CREATE TABLE storage_change (
    change_id {serial},
    tenant TEXT NOT NULL,
    bytes BIGINT NOT NULL
);

CREATE INDEX storage_change_of_tenant ON storage_change (tenant, bytes);

-- The size of a result's Markdown, pages and archive.
ALTER TABLE result ADD COLUMN stored_bytes BIGINT;

-- The pages of earlier results were not measured. They hold the Markdown again and the text.
UPDATE result SET stored_bytes = 3 * markdown_bytes + (SELECT archive_bytes FROM job WHERE job.job_id = result.job_id)
    WHERE job_id IN (SELECT job_id FROM job WHERE archive_bytes IS NOT NULL);

-- A document's results share their paths, so only the largest one counts.
CREATE VIEW result_size AS
    SELECT document_id, job_id, coalesce(stored_bytes, 3 * markdown_bytes) AS bytes FROM result JOIN job USING (job_id);

-- only: postgres
CREATE FUNCTION count_document_bytes() RETURNS trigger AS $$ BEGIN
    INSERT INTO storage_change (tenant, bytes) VALUES (NEW.tenant, -coalesce(OLD.raw_bytes, 0) + CASE
        WHEN NEW.deleted_at IS NULL THEN coalesce(NEW.raw_bytes, 0)
        ELSE -(SELECT coalesce(max(bytes), 0) FROM result_size WHERE document_id = NEW.document_id)
    END); RETURN NULL; END $$ LANGUAGE plpgsql;

-- only: postgres
CREATE TRIGGER document_added AFTER INSERT ON document
    FOR EACH ROW WHEN (NEW.raw_bytes IS NOT NULL AND NEW.deleted_at IS NULL) EXECUTE FUNCTION count_document_bytes();

-- only: postgres
CREATE TRIGGER document_resized AFTER UPDATE OF raw_bytes, deleted_at ON document
    FOR EACH ROW WHEN (OLD.deleted_at IS NULL) EXECUTE FUNCTION count_document_bytes();

-- only: postgres
CREATE FUNCTION count_result_bytes() RETURNS trigger AS $$ BEGIN
    INSERT INTO storage_change (tenant, bytes)
    SELECT document.tenant, max(bytes) - max(CASE
        WHEN result_size.job_id = NEW.job_id THEN coalesce(OLD.stored_bytes, 3 * OLD.markdown_bytes, 0) ELSE bytes END)
    FROM result_size JOIN document USING (document_id)
    WHERE document_id = (SELECT document_id FROM job WHERE job_id = NEW.job_id) AND deleted_at IS NULL
    GROUP BY document.tenant; RETURN NULL; END $$ LANGUAGE plpgsql;

-- only: postgres
CREATE TRIGGER result_resized AFTER INSERT OR UPDATE OF stored_bytes ON result
    FOR EACH ROW EXECUTE FUNCTION count_result_bytes();

-- only: postgres
CREATE FUNCTION count_upload_bytes() RETURNS trigger AS $$ BEGIN
    INSERT INTO storage_change (tenant, bytes)
    VALUES (coalesce(NEW.tenant, OLD.tenant), coalesce(NEW.bytes, -OLD.bytes)); RETURN NULL; END $$ LANGUAGE plpgsql;

-- only: postgres
CREATE TRIGGER upload_added_or_deleted AFTER INSERT OR DELETE ON upload_file
    FOR EACH ROW EXECUTE FUNCTION count_upload_bytes();

-- only: sqlite
CREATE TRIGGER document_added AFTER INSERT ON document WHEN NEW.raw_bytes IS NOT NULL AND NEW.deleted_at IS NULL BEGIN
    INSERT INTO storage_change (tenant, bytes) VALUES (NEW.tenant, NEW.raw_bytes); END;

-- only: sqlite
CREATE TRIGGER document_resized AFTER UPDATE OF raw_bytes, deleted_at ON document WHEN OLD.deleted_at IS NULL BEGIN
    INSERT INTO storage_change (tenant, bytes) VALUES (NEW.tenant, -coalesce(OLD.raw_bytes, 0) + CASE
        WHEN NEW.deleted_at IS NULL THEN coalesce(NEW.raw_bytes, 0)
        ELSE -(SELECT coalesce(max(bytes), 0) FROM result_size WHERE document_id = NEW.document_id)
    END); END;

-- only: sqlite
CREATE TRIGGER result_added AFTER INSERT ON result BEGIN
    INSERT INTO storage_change (tenant, bytes)
    SELECT document.tenant, max(bytes) - max(CASE WHEN result_size.job_id = NEW.job_id THEN 0 ELSE bytes END)
    FROM result_size JOIN document USING (document_id)
    WHERE document_id = (SELECT document_id FROM job WHERE job_id = NEW.job_id) AND deleted_at IS NULL
    GROUP BY document.tenant; END;

-- only: sqlite
CREATE TRIGGER result_resized AFTER UPDATE OF stored_bytes ON result BEGIN
    INSERT INTO storage_change (tenant, bytes)
    SELECT document.tenant, max(bytes) - max(CASE
        WHEN result_size.job_id = NEW.job_id THEN coalesce(OLD.stored_bytes, 3 * OLD.markdown_bytes) ELSE bytes END)
    FROM result_size JOIN document USING (document_id)
    WHERE document_id = (SELECT document_id FROM job WHERE job_id = NEW.job_id) AND deleted_at IS NULL
    GROUP BY document.tenant; END;

-- only: sqlite
CREATE TRIGGER upload_added AFTER INSERT ON upload_file BEGIN
    INSERT INTO storage_change (tenant, bytes) VALUES (NEW.tenant, NEW.bytes); END;

-- only: sqlite
CREATE TRIGGER upload_deleted AFTER DELETE ON upload_file BEGIN
    INSERT INTO storage_change (tenant, bytes) VALUES (OLD.tenant, -OLD.bytes); END;

-- After the triggers, whose locks keep running processes from storing anything that neither would count.
INSERT INTO storage_change (tenant, bytes)
    SELECT tenant, sum(coalesce(raw_bytes, 0) + coalesce(largest.bytes, 0)) FROM document
    LEFT JOIN (SELECT document_id, max(bytes) AS bytes FROM result_size GROUP BY document_id) AS largest USING (document_id)
    WHERE deleted_at IS NULL GROUP BY tenant
    UNION ALL SELECT tenant, sum(bytes) FROM upload_file GROUP BY tenant;

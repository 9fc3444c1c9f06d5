-- What usage reports sum, in narrow rows (`models.money.stored_entries`).
CREATE TABLE usage_entry (
    at {time} NOT NULL,
    document_id {uuid} NOT NULL,
    number INTEGER NOT NULL,
    is_irregular BOOLEAN NOT NULL,
    pages BIGINT NOT NULL,
    billed BIGINT NOT NULL,
    cached BIGINT NOT NULL,
    routed BIGINT NOT NULL,
    job_pages BIGINT NOT NULL,
    job_id {uuid} NOT NULL,
    user_id {uuid} NOT NULL,
    tenant TEXT NOT NULL,
    tier TEXT NOT NULL,
    provenance TEXT NOT NULL,
    token TEXT NOT NULL,
    user_key TEXT NOT NULL,
    tags TEXT NOT NULL,
    previous_at {time},
    previous_of_provenance_at {time},
    PRIMARY KEY (at, document_id, number)
) {clustered};

CREATE INDEX usage_entry_of_document ON usage_entry (document_id);
CREATE INDEX usage_entry_irregular ON usage_entry (at) WHERE is_irregular;

-- The documents whose entries are out of date. Writers only insert, so they never wait for each other.
CREATE TABLE usage_change (
    document_id {uuid} NOT NULL
);

CREATE INDEX usage_change_of_document ON usage_change (document_id);

-- only: postgres
ALTER TABLE usage_change REPLICA IDENTITY FULL;

-- A whole result that an earlier release copied saved what its original cost, and that may still be corrected.
CREATE INDEX job_released_copy ON job (reused_from) WHERE reused_from IS NOT NULL AND copied_pages = 0;

-- The triggers name every column that `models.money.usage_entries` reads.
-- only: postgres
CREATE FUNCTION note_document_usage() RETURNS trigger AS $$ BEGIN
    INSERT INTO usage_change VALUES (NEW.document_id); RETURN NULL; END $$ LANGUAGE plpgsql;

-- only: postgres
CREATE FUNCTION note_job_usage() RETURNS trigger AS $$ BEGIN
    IF OLD.finished_at IS NOT NULL OR NEW.cost <> OLD.cost THEN
        INSERT INTO usage_change
        SELECT OLD.document_id UNION SELECT coalesce(NEW.document_id, OLD.document_id)
        UNION SELECT document_id FROM job WHERE reused_from = OLD.job_id AND copied_pages = 0; ELSIF
    NEW.finished_at IS NOT NULL OR EXISTS (SELECT FROM attempt WHERE job_id = NEW.job_id AND settled_at IS NOT NULL) THEN
        INSERT INTO usage_change VALUES (NEW.document_id); END IF; RETURN NULL; END $$ LANGUAGE plpgsql;

-- only: postgres
CREATE FUNCTION note_attempt_usage() RETURNS trigger AS $$ BEGIN
    IF coalesce(NEW.settled_at, OLD.settled_at) IS NOT NULL OR coalesce(NEW.parsed_pages, OLD.parsed_pages) IS NOT NULL THEN
        INSERT INTO usage_change
        SELECT document_id FROM job WHERE job_id IN (NEW.job_id, OLD.job_id); END IF; RETURN NULL; END $$ LANGUAGE plpgsql;

-- only: postgres
CREATE TRIGGER document_usage_changed AFTER UPDATE OF tenant, user_id, external_user_id ON document
    FOR EACH ROW EXECUTE FUNCTION note_document_usage();

-- only: postgres
CREATE TRIGGER job_usage_changed AFTER INSERT OR DELETE OR UPDATE OF
    document_id, tenant, state, tier, tags, token, pages, estimate, cost, provenance, created_at, finished_at,
    parsed_pages, reused_from, redoes, replaced_by, failed_pages, fallback_pages, paid_pages, local_pages,
    copied_pages, routing_saved, reuse_saved
    ON job FOR EACH ROW EXECUTE FUNCTION note_job_usage();

-- only: postgres
CREATE TRIGGER attempt_usage_changed AFTER INSERT OR DELETE OR UPDATE OF
    job_id, number, state, provenance, billed, settled_at, page_price, parsed_pages
    ON attempt FOR EACH ROW EXECUTE FUNCTION note_attempt_usage();

-- Also in a bulk load that sets session_replication_role to skip the foreign keys.
-- only: postgres
ALTER TABLE document ENABLE ALWAYS TRIGGER document_usage_changed;

-- only: postgres
ALTER TABLE job ENABLE ALWAYS TRIGGER job_usage_changed;

-- only: postgres
ALTER TABLE attempt ENABLE ALWAYS TRIGGER attempt_usage_changed;

-- only: sqlite
CREATE TRIGGER document_usage_changed AFTER UPDATE OF tenant, user_id, external_user_id ON document BEGIN
    INSERT INTO usage_change VALUES (NEW.document_id); END;

-- only: sqlite
CREATE TRIGGER job_usage_added AFTER INSERT ON job WHEN NEW.finished_at IS NOT NULL BEGIN
    INSERT INTO usage_change VALUES (NEW.document_id); END;

-- only: sqlite
CREATE TRIGGER job_usage_changed AFTER UPDATE OF
    document_id, tenant, state, tier, tags, token, pages, estimate, cost, provenance, created_at, finished_at,
    parsed_pages, reused_from, redoes, replaced_by, failed_pages, fallback_pages, paid_pages, local_pages,
    copied_pages, routing_saved, reuse_saved
    ON job WHEN coalesce(NEW.finished_at, OLD.finished_at) IS NOT NULL OR NEW.cost <> OLD.cost
        OR EXISTS (SELECT 1 FROM attempt WHERE job_id = NEW.job_id AND settled_at IS NOT NULL) BEGIN
    INSERT INTO usage_change
    SELECT OLD.document_id UNION SELECT NEW.document_id
    UNION SELECT document_id FROM job WHERE reused_from = OLD.job_id AND copied_pages = 0; END;

-- only: sqlite
CREATE TRIGGER job_usage_deleted AFTER DELETE ON job BEGIN
    INSERT INTO usage_change
    SELECT OLD.document_id UNION SELECT document_id FROM job WHERE reused_from = OLD.job_id AND copied_pages = 0; END;

-- only: sqlite
CREATE TRIGGER attempt_usage_added AFTER INSERT ON attempt WHEN coalesce(NEW.settled_at, NEW.parsed_pages) IS NOT NULL BEGIN
    INSERT INTO usage_change SELECT document_id FROM job WHERE job_id = NEW.job_id; END;

-- only: sqlite
CREATE TRIGGER attempt_usage_changed AFTER UPDATE OF
    job_id, number, state, provenance, billed, settled_at, page_price, parsed_pages
    ON attempt WHEN coalesce(NEW.settled_at, OLD.settled_at, NEW.parsed_pages, OLD.parsed_pages) IS NOT NULL BEGIN
    INSERT INTO usage_change SELECT document_id FROM job WHERE job_id IN (NEW.job_id, OLD.job_id); END;

-- only: sqlite
CREATE TRIGGER attempt_usage_deleted AFTER DELETE ON attempt BEGIN
    INSERT INTO usage_change SELECT document_id FROM job WHERE job_id = OLD.job_id; END;

-- After the triggers, whose locks keep running processes from changing anything that neither would note.
INSERT INTO usage_change SELECT document_id FROM document;

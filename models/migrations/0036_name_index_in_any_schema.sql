-- A database has one pg_trgm. If it is in a schema outside the search path, migration 0022 made no index.
-- only: postgres
DO $$ DECLARE home text := (SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'pg_trgm'); BEGIN
    IF home IS NOT NULL THEN EXECUTE
        'CREATE INDEX IF NOT EXISTS document_filename ON document USING gin (filename ' || home || '.gin_trgm_ops)'; END
    IF; EXCEPTION WHEN insufficient_privilege THEN NULL; END $$;

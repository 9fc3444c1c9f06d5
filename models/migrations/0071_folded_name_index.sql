-- The index of migrations 0022, 0027 and 0036, on the expression that `models.jobs.listing` searches.
-- only: postgres
DO $$ DECLARE home text := (SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'pg_trgm'); BEGIN
    IF home IS NOT NULL THEN EXECUTE
        'CREATE INDEX document_filename ON document USING gin (coalesce(folded_filename, lower(filename COLLATE "C")) '
        || home || '.gin_trgm_ops) WITH (gin_pending_list_limit = 64)'; END
    IF; EXCEPTION WHEN insufficient_privilege THEN NULL; END $$;

-- The planner knows nothing about an indexed expression until then.
-- only: postgres
ANALYZE document;

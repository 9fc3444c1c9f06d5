-- A file's name as a search compares it (`domain.name_search`). `stored_names.py` fills it in.
ALTER TABLE document ADD COLUMN folded_filename TEXT;

-- The next migration replaces this index. One of that name further along the search path is another installation's.
-- only: postgres
DO $$ BEGIN
    IF EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass('document_filename') AND indrelid = 'document'::regclass)
    THEN DROP INDEX document_filename; END IF; END $$;

-- Documents are found by their bytes, for the tag `local-only`. A corrected upload counts before it replaces the file.
ALTER TABLE document ADD COLUMN pending_sha256 TEXT;
CREATE INDEX document_by_content ON document (COALESCE(raw_sha256, pending_sha256)) WHERE deleted_at IS NULL;

-- `PUT /process` tags every text file by itself. Such a document is an upload with a random id, in mode mock, with no
-- other tag. The commands and the client derive their ids, which are of version 5. In the file's path, the id's version is
-- character 67, and the extension starts at character 90.
ALTER TABLE document ADD COLUMN has_automatic_tag BOOLEAN NOT NULL DEFAULT FALSE;
UPDATE document SET has_automatic_tag = TRUE
WHERE source IS NULL AND external_id IS NULL AND metadata IS NULL AND substr(raw_path, 67, 1) = '4'
    AND substr(raw_path, 90) IN (
        'csv', 'dif', 'eml', 'fods', 'fodt', 'htm', 'html', 'json', 'markdown', 'md', 'prn', 'rtf', 'slk', 'svg', 'sylk',
        'tab', 'tsv', 'txt', 'xhtml', 'xml'
    )
    AND document_id IN (
        SELECT document_id FROM job
        WHERE mode = 'mock' AND CAST(tags AS TEXT) = '["local-only"]' AND redoes IS NULL AND replaced_by IS NULL
    );

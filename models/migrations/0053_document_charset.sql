-- The encoding that an upload's Content-Type stated. The local parser decodes text with it.
ALTER TABLE document ADD COLUMN charset TEXT;

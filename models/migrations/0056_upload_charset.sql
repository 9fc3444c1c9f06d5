-- The encoding that an upload's Content-Type stated. A document that is made from the file gets it.
ALTER TABLE upload_file ADD COLUMN charset TEXT;

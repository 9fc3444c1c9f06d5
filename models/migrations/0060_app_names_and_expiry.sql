-- The name and e-mail address that an app sent for a document's user. They are only displayed, and deletion blanks them.
ALTER TABLE document ADD COLUMN user_name TEXT;
ALTER TABLE document ADD COLUMN user_email TEXT;
CREATE INDEX document_with_user_name ON document (user_id, created_at) WHERE user_name IS NOT NULL;

-- When an upload is removed, if its request set an expiry.
ALTER TABLE upload_file ADD COLUMN expires_at {time};
CREATE INDEX upload_file_by_expiry ON upload_file (expires_at) WHERE expires_at IS NOT NULL;

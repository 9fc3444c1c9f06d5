-- A caller's id that is not a UUID, as given. The UUID column beside it holds the id derived from it and the tenant.
ALTER TABLE document ADD COLUMN external_id TEXT;
ALTER TABLE document ADD COLUMN external_user_id TEXT;
ALTER TABLE token ADD COLUMN external_user_id TEXT;

ALTER TABLE document ADD COLUMN metadata {json};

CREATE INDEX document_by_external_id ON document (external_id) WHERE external_id IS NOT NULL;
CREATE INDEX document_by_external_user ON document (external_user_id) WHERE external_user_id IS NOT NULL;

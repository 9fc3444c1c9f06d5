-- Submit messages can name a file and its version (`domain.job.versions`).
CREATE TABLE versioned_file (
    file_id {uuid} PRIMARY KEY,
    tenant TEXT NOT NULL,
    user_id {uuid} NOT NULL,
    name_sha256 TEXT NOT NULL,
    unversioned_id {uuid} NOT NULL,
    deleted_through BIGINT,
    first_tagged BIGINT
);
CREATE INDEX versioned_file_by_name ON versioned_file (name_sha256);
CREATE INDEX versioned_file_by_document ON versioned_file (unversioned_id);
CREATE INDEX versioned_file_by_tenant ON versioned_file (tenant, file_id);

ALTER TABLE document ADD COLUMN versioned_file_id {uuid};
ALTER TABLE document ADD COLUMN file_version BIGINT;
CREATE UNIQUE INDEX document_by_version ON document (versioned_file_id, file_version) WHERE versioned_file_id IS NOT NULL;

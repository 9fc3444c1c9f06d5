-- Claims on paths in an object store, from the start of an upload until its commit (models/storage/placement.py).
CREATE TABLE pending_write (
    path TEXT NOT NULL,
    write_id {uuid} NOT NULL,
    owner_id {uuid} NOT NULL,
    sha256 TEXT NOT NULL,
    expires_at {time} NOT NULL,
    PRIMARY KEY (path, write_id)
);

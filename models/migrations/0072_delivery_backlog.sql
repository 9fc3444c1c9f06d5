-- When a failing delivery may be sent ahead of its backoff, once its receiver works again.
ALTER TABLE delivery ADD COLUMN release_at {time};

UPDATE delivery SET release_at = created_at WHERE due_at IS NOT NULL AND tries > 0;

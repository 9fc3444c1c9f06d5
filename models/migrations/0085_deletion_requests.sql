-- When someone first asked for the deletion. That can be long after retention has carried it out.
ALTER TABLE erasure ADD COLUMN requested_at {time};

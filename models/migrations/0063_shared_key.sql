-- The work key that a private job would have had with a token that is not private.
ALTER TABLE job ADD COLUMN shared_key TEXT;

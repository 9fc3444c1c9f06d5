-- What keeps a document from being paid again when one call to the provider fails (decision 0046).
ALTER TABLE attempt ADD COLUMN told_of TEXT;
ALTER TABLE attempt ADD COLUMN asked_in_vain INTEGER NOT NULL DEFAULT 0;

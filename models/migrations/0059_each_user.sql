-- A user's budget without a limit of its own: it has a copy of the limit of each-user.
ALTER TABLE budget ADD COLUMN inherited BOOLEAN NOT NULL DEFAULT FALSE;

-- The charset that a submission gave for a text that states none. The local parser uses it instead of a guess.
ALTER TABLE document ADD COLUMN encoding TEXT;

-- The parts of an unfinished result. NULL for a result in one set of files, as every earlier one is.
ALTER TABLE job ADD COLUMN parts {json};

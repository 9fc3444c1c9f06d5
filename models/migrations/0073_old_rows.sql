-- `old_rows.py` converts the jobs and attempts of releases up to 0.2.0. The next migration replaces this index.
DROP INDEX job_by_offer;

-- Before migration 0032, these rows had a sentence, but no code.
UPDATE job SET message_code = 'rate_limited' WHERE message_code IS NULL AND substr(message, 1, 14) = 'waits for its ';

UPDATE history SET code = 'file_gone' WHERE code IS NULL AND substr(why, 1, 25) = 'the uploaded file is gone';

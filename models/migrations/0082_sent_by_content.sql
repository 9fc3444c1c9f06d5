-- The dashboard asks whether any job has uploaded a file's bytes (`models.jobs.sent_content`).
CREATE INDEX sent_file_by_content ON sent_file (sha256) WHERE sha256 IS NOT NULL;

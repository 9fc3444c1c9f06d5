-- A job's coverage. NULL in the rows of earlier releases, which `domain.job.earlier_releases` decodes.
ALTER TABLE job ADD COLUMN done_pages TEXT;

ALTER TABLE job ADD COLUMN inherited_pages TEXT;

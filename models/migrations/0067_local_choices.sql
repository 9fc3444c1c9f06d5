-- A choice of local mode lasts (`models.jobs.local_choices`). Earlier releases recorded one only as the job's mode.
-- `PUT /process` gives every text file that mode by itself.
ALTER TABLE job ADD COLUMN is_kept_local BOOLEAN NOT NULL DEFAULT FALSE;
UPDATE job SET is_kept_local = TRUE
WHERE mode = 'mock' AND document_id NOT IN (SELECT document_id FROM document WHERE has_automatic_tag);

-- The choices for bytes that no job stands for.
CREATE TABLE local_choice (
    sha256 TEXT NOT NULL,
    tenant TEXT NOT NULL,
    user_id {uuid} NOT NULL,
    chosen_at {time} NOT NULL,
    PRIMARY KEY (sha256, tenant, user_id)
);
INSERT INTO local_choice
SELECT replaced_submission.raw_sha256, document.tenant, document.user_id, max(job.created_at)
FROM replaced_submission
JOIN document ON document.document_id = replaced_submission.document_id
JOIN job ON job.document_id = document.document_id AND job.replaced_by = replaced_submission.replaced_by
WHERE job.is_kept_local AND replaced_submission.raw_sha256 IS NOT NULL
GROUP BY replaced_submission.raw_sha256, document.tenant, document.user_id;

-- A deleted document's choice, or its tag `local-only`, is found by its bytes too.
DROP INDEX document_by_content;
CREATE INDEX document_by_content ON document (COALESCE(raw_sha256, pending_sha256));

ALTER TABLE job ADD COLUMN documents_only BOOLEAN NOT NULL DEFAULT FALSE;

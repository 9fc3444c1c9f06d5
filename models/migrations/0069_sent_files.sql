-- The jobs whose file was, or may have been, uploaded to the provider (`models.jobs.sent_files`).
CREATE TABLE sent_file (
    job_id {uuid} NOT NULL PRIMARY KEY REFERENCES job (job_id) ON DELETE RESTRICT,
    sha256 TEXT,
    sent_at {time} NOT NULL,
    last_sent_at {time} NOT NULL
);

-- Earlier releases recorded an upload only as the address of an attempt.
INSERT INTO sent_file (job_id, sha256, sent_at, last_sent_at)
SELECT job.job_id, CASE WHEN job.replaced_by IS NULL THEN document.raw_sha256 ELSE replaced.raw_sha256 END,
    upload.sent_at, upload.last_sent_at
FROM (
    SELECT job_id,
        min(COALESCE(provider_date, submitted_at, created_at)) AS sent_at,
        max(COALESCE(provider_date, submitted_at, created_at)) AS last_sent_at
    FROM attempt WHERE base_url IS NOT NULL GROUP BY job_id
) AS upload
JOIN job ON job.job_id = upload.job_id
JOIN document ON document.document_id = job.document_id
LEFT JOIN replaced_submission AS replaced ON replaced.replaced_by = job.replaced_by;

-- After these failures, a retry on the same tier fetched a source again and overwrote the document's hash. A deletion
-- or a correction hides whether there was a source. The hash still holds for a job with the last job's work key.
UPDATE sent_file SET sha256 = NULL
WHERE job_id IN (
    SELECT earlier.job_id
    FROM job AS failed
    JOIN job AS retry ON retry.document_id = failed.document_id AND retry.redoes = failed.job_id
    JOIN document ON document.document_id = failed.document_id
    JOIN job AS earlier ON earlier.document_id = failed.document_id AND earlier.created_at <= failed.created_at
    WHERE failed.reason IN (
            'UNSUPPORTED_FILE_TYPE', 'PDF_IS_PROTECTED', 'PDF_IS_BROKEN', 'DOCUMENT_TOO_LARGE', 'TOO_MANY_PAGES'
        )
        AND retry.tier = failed.tier
        AND earlier.job_id <> retry.job_id
        AND COALESCE(earlier.replaced_by, document.document_id) = COALESCE(retry.replaced_by, document.document_id)
        AND (document.source IS NOT NULL OR document.deleted_at IS NOT NULL OR retry.replaced_by IS NOT NULL)
        AND NOT EXISTS (
            SELECT 1 FROM job AS latest
            WHERE latest.document_id = earlier.document_id AND latest.work_key = earlier.work_key
                AND latest.replaced_by IS NULL AND earlier.replaced_by IS NULL
                AND NOT EXISTS (
                    SELECT 1 FROM job AS later WHERE later.document_id = latest.document_id AND later.redoes = latest.job_id
                )
        )
);

CREATE INDEX sent_file_by_age ON sent_file (sent_at, job_id);

-- The home page polls the number of fallback results (`models.jobs.fallbacks`).
CREATE INDEX job_fallback ON job (state, created_at)
    WHERE NOT in_local_mode AND (provenance = 'mock' OR fallback_pages IS NOT NULL);

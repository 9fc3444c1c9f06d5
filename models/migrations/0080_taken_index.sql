-- The home page polls the number of jobs that local mode took while they waited (`models.jobs.fallbacks`).
CREATE INDEX history_taken ON history (at) WHERE code = 'taken_by_local_mode';

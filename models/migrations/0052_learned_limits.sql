-- A limit that was learned from 429 responses is held until its next test (domain/ratelimit/learning.py).
-- A limit learned before this migration has no such time, so it is tested at once.

ALTER TABLE pace ADD COLUMN refused_at {time};
ALTER TABLE pace ADD COLUMN retest_at {time};
ALTER TABLE pace ADD COLUMN retests INTEGER NOT NULL DEFAULT 0;

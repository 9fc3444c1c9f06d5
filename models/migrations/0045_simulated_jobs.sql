-- Marks a trial's job that an earlier release left in live data. Every job in a trial's own database is simulated.
ALTER TABLE job ADD COLUMN simulated BOOLEAN NOT NULL DEFAULT FALSE;

-- Jobs whose easy pages are parsed locally.
ALTER TABLE job ADD COLUMN routing TEXT NOT NULL DEFAULT 'provider';
ALTER TABLE job ADD COLUMN unrouted_reason TEXT;
ALTER TABLE job ADD COLUMN routing_note TEXT;
ALTER TABLE job ADD COLUMN local_pages INTEGER NOT NULL DEFAULT 0;
ALTER TABLE job ADD COLUMN routing_saved BIGINT NOT NULL DEFAULT 0;

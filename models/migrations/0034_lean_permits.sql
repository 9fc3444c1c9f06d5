-- A permit is granted by one statement (models/ratelimit/fast_path.py).

-- Counts the requests for a route's permits, so that a statement knows how many its snapshot has missed.
ALTER TABLE pace ADD COLUMN acquisitions BIGINT NOT NULL DEFAULT 0;

-- Changes whenever a limit may have become stricter, so that a process notices that its copy is out of date.
ALTER TABLE pace ADD COLUMN revision TEXT NOT NULL DEFAULT '';

-- A holder has one open permit per route, waiting or in use. Until now a hung call could have a successor.
UPDATE slot SET done_at = CASE WHEN at > used_at THEN at ELSE used_at END, outcome = 'lost'
WHERE done_at IS NULL AND used_at IS NOT NULL AND EXISTS (
    SELECT 1 FROM slot AS other
    WHERE other.route = slot.route AND other.holder = slot.holder AND other.done_at IS NULL
        AND (other.used_at IS NULL OR other.slot_id > slot.slot_id)
);

DROP INDEX slot_promised;
CREATE UNIQUE INDEX slot_holder ON slot (route, holder) WHERE done_at IS NULL;

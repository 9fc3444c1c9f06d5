-- When each price list came into use here. Without earlier jobs there is no row, and the list has always applied.
-- only: postgres
INSERT INTO setting (name, value, changed_at, changed_by)
SELECT 'price_list:2026-11-25', 'true', clock_timestamp(), 'upgrade' WHERE EXISTS (SELECT 1 FROM job);

-- only: sqlite
INSERT INTO setting (name, value, changed_at, changed_by)
SELECT 'price_list:2026-11-25', 'true', strftime('%Y-%m-%dT%H:%M:%f000Z', 'now'), 'upgrade' WHERE EXISTS (SELECT 1 FROM job);

-- A temporary increase as it was entered, if that was in dollars.
ALTER TABLE budget ADD COLUMN extra_usd TEXT;

-- The unit of earlier increases was not stored, so they take that of their limit.
-- A limit of zero does not reveal the rate that it was converted at; the default was 800,000 millicredits per dollar.
UPDATE budget
SET extra_usd = CAST(round(CASE WHEN amount > 0 THEN 1.0 * extra * CAST(usd AS NUMERIC) / amount ELSE extra / 800000.0 END, 6) AS TEXT)
WHERE usd IS NOT NULL AND extra > 0;

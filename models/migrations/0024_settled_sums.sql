-- What was settled in each quarter of an hour, for everybody who can have a budget (decision 0039).
CREATE TABLE settled_sum (
    scope TEXT NOT NULL,
    subject TEXT NOT NULL,
    -- Quarters of an hour since 1970, UTC.
    quarter BIGINT NOT NULL,
    tenant TEXT NOT NULL,
    amount BIGINT NOT NULL,
    PRIMARY KEY (scope, subject, quarter, tenant)
) {hot};

CREATE INDEX settled_sum_in_time ON settled_sum (scope, quarter);

-- The sums that a job's money counts in. A user's id has no hyphens, as SQLite keeps it.
CREATE VIEW job_subject AS
    SELECT job_id, 'global' AS scope, '' AS subject, '' AS tenant FROM job
    UNION ALL SELECT job_id, 'tenant', tenant, tenant FROM job
    UNION ALL SELECT job_id, 'token', token, tenant FROM job WHERE token IS NOT NULL
    UNION ALL SELECT job_id, 'user', replace(CAST(user_id AS TEXT), '-', ''), job.tenant
        FROM job JOIN document USING (document_id);

-- The same sums from the attempts themselves: what the table begins with, and is checked against.
-- only: postgres
CREATE VIEW settled_sum_recounted AS
    SELECT scope, subject, floor(date_part('epoch', settled_at) / 900)::bigint AS quarter, tenant, sum(billed) AS amount
    FROM attempt JOIN job_subject USING (job_id) WHERE billed <> 0 GROUP BY 1, 2, 3, 4;

-- Without the fraction of a second, which SQLite would round into the next quarter.
-- only: sqlite
CREATE VIEW settled_sum_recounted AS
    SELECT scope, subject, strftime('%s', substr(settled_at, 1, 19)) / 900 AS quarter, tenant, sum(billed) AS amount
    FROM attempt JOIN job_subject USING (job_id) WHERE billed <> 0 GROUP BY 1, 2, 3, 4;

-- only: postgres
CREATE FUNCTION add_to_settled_sums() RETURNS trigger AS $$ BEGIN
    INSERT INTO settled_sum
    SELECT scope, subject, floor(date_part('epoch', NEW.settled_at) / 900), tenant, NEW.billed - coalesce(OLD.billed, 0)
    FROM job_subject WHERE job_id = NEW.job_id ORDER BY scope
    ON CONFLICT (scope, subject, quarter, tenant)
    DO UPDATE SET amount = settled_sum.amount + excluded.amount; RETURN NULL; END $$ LANGUAGE plpgsql;

-- Deferred to the commit: the rows that all settlements share are locked last, and for the shortest time.
-- only: postgres
CREATE CONSTRAINT TRIGGER attempt_billed AFTER UPDATE OF billed ON attempt INITIALLY DEFERRED
    FOR EACH ROW WHEN (NEW.billed <> coalesce(OLD.billed, 0)) EXECUTE FUNCTION add_to_settled_sums();

-- only: sqlite
CREATE TRIGGER attempt_billed AFTER UPDATE OF billed ON attempt WHEN NEW.billed <> coalesce(OLD.billed, 0) BEGIN
    INSERT INTO settled_sum
    SELECT scope, subject, strftime('%s', substr(NEW.settled_at, 1, 19)) / 900, tenant, NEW.billed - coalesce(OLD.billed, 0)
    FROM job_subject WHERE job_id = NEW.job_id
    ON CONFLICT (scope, subject, quarter, tenant) DO UPDATE SET amount = amount + excluded.amount; END;

-- After the trigger, whose lock keeps running processes from settling anything that neither would count.
INSERT INTO settled_sum SELECT * FROM settled_sum_recounted;

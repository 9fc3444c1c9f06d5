-- The bills that callers would have got by going straight to the provider (`models.money.direct_bills`).
CREATE TABLE direct_bill (
    request_key TEXT NOT NULL,
    number INTEGER NOT NULL,
    sent_at {time} NOT NULL,
    cached_until {time} NOT NULL,
    may_be_uncached BOOLEAN NOT NULL,
    spent BIGINT NOT NULL,
    job_id {uuid},
    own_cost BIGINT NOT NULL,
    bought_price BIGINT NOT NULL,
    copied_price BIGINT NOT NULL,
    local_price BIGINT NOT NULL,
    reuse_saved BIGINT NOT NULL,
    routing_saved BIGINT NOT NULL,
    PRIMARY KEY (request_key, number)
) {clustered};

CREATE INDEX direct_bill_of_job ON direct_bill (job_id);

-- A bill gets its job in the transaction that completes the job, whose own trigger notes that.
-- only: postgres
CREATE FUNCTION note_direct_bill_usage() RETURNS trigger AS $$ BEGIN
    INSERT INTO usage_change SELECT document_id FROM job WHERE job_id IN (NEW.job_id, OLD.job_id); RETURN NULL; END $$
    LANGUAGE plpgsql;

-- only: postgres
CREATE TRIGGER direct_bill_usage_changed AFTER UPDATE OF job_id, reuse_saved, routing_saved
    ON direct_bill FOR EACH ROW EXECUTE FUNCTION note_direct_bill_usage();

-- only: postgres
ALTER TABLE direct_bill ENABLE ALWAYS TRIGGER direct_bill_usage_changed;

-- only: sqlite
CREATE TRIGGER direct_bill_usage_changed AFTER UPDATE OF job_id, reuse_saved, routing_saved ON direct_bill BEGIN
    INSERT INTO usage_change SELECT document_id FROM job WHERE job_id IN (NEW.job_id, OLD.job_id); END;

-- Local pages that save nothing.
ALTER TABLE job ADD COLUMN blank_pages INTEGER NOT NULL DEFAULT 0;

-- A job that completes from now on gets its saving from its direct bill.
UPDATE job SET reuse_saved = 0, routing_saved = 0 WHERE due_at IS NOT NULL AND reuse_saved + routing_saved > 0;

-- Hits in the provider's cache, and jobs that did not complete, no longer count as savings.
INSERT INTO usage_change SELECT DISTINCT document_id FROM usage_entry WHERE cached > 0;

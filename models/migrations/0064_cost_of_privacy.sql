-- What Parsegate paid beyond a direct bill, which totals deduct from the saving (`models.money.direct_bills`).
ALTER TABLE attempt ADD COLUMN privacy_cost BIGINT NOT NULL DEFAULT 0;
ALTER TABLE attempt ADD COLUMN routing_cost BIGINT NOT NULL DEFAULT 0;
ALTER TABLE direct_bill ADD COLUMN has_private_job BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE direct_bill ADD COLUMN highest_cost BIGINT NOT NULL DEFAULT 0;
ALTER TABLE direct_bill ADD COLUMN excess BIGINT NOT NULL DEFAULT 0;
ALTER TABLE usage_entry ADD COLUMN privacy_cost BIGINT NOT NULL DEFAULT 0;

-- only: postgres
CREATE TRIGGER excess_usage_changed AFTER UPDATE OF privacy_cost, routing_cost ON attempt
    FOR EACH ROW EXECUTE FUNCTION note_attempt_usage();

-- only: postgres
ALTER TABLE attempt ENABLE ALWAYS TRIGGER excess_usage_changed;

-- only: sqlite
CREATE TRIGGER excess_usage_changed AFTER UPDATE OF privacy_cost, routing_cost ON attempt BEGIN
    INSERT INTO usage_change SELECT document_id FROM job WHERE job_id = NEW.job_id; END;

-- Earlier bills do not say which jobs paid again, so their first job bears what private tokens cost.
UPDATE direct_bill SET has_private_job = TRUE, excess = spent - own_cost - copied_price - local_price
WHERE spent > own_cost + copied_price + local_price
    AND EXISTS (SELECT 1 FROM attempt WHERE attempt.job_id = direct_bill.job_id AND billed > 0)
    AND EXISTS (
        SELECT 1 FROM job JOIN document USING (document_id)
        WHERE job.job_id = direct_bill.job_id AND (job.is_private OR raw_sha256 IN (
            SELECT raw_sha256 FROM job JOIN document USING (document_id) WHERE is_private AND cost > 0
        ))
    );
UPDATE attempt SET privacy_cost = (SELECT sum(excess) FROM direct_bill WHERE direct_bill.job_id = attempt.job_id)
WHERE job_id IN (SELECT job_id FROM direct_bill WHERE excess > 0)
    AND number = (SELECT max(number) FROM attempt AS paid WHERE paid.job_id = attempt.job_id AND billed > 0);

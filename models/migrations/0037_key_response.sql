-- The job and state returned to a key whose first request found its document already submitted.
ALTER TABLE idempotency_key ADD COLUMN response {json};

-- The guessed price, in millicredits, at which a retry was confirmed. The job stops before it would cost more.
ALTER TABLE job ADD COLUMN quoted_price BIGINT;

-- A `read` token can see every tenant.
ALTER TABLE token ADD COLUMN all_tenants BOOLEAN NOT NULL DEFAULT FALSE;

-- The latest deletion of each tenant (`models.tenants.deletions`).
CREATE TABLE tenant_deletion (
    tenant TEXT NOT NULL PRIMARY KEY,
    asked_at {time} NOT NULL,
    asked_by TEXT NOT NULL,
    step TEXT NOT NULL,
    awaited_rewrite BIGINT,
    due_at {time},
    waits_for TEXT,
    finished_at {time},
    CHECK ((due_at IS NULL) <> (finished_at IS NULL))
);

-- A budget's name can hold a user's id, and `why` can quote a file's name. So while a tenant is being deleted, `why` may
-- change, and entries may go with their budget. Those of the global budgets, which have every amount, never go.
-- only: postgres
CREATE OR REPLACE FUNCTION ledger_is_append_only() RETURNS trigger AS $$ BEGIN
    IF EXISTS (SELECT 1 FROM tenant_deletion WHERE finished_at IS NULL) THEN
        IF TG_OP = 'DELETE' AND left(OLD.budget, 7) <> 'global/' THEN RETURN OLD; END IF; IF TG_OP = 'UPDATE'
            AND to_jsonb(NEW) - 'why' = to_jsonb(OLD) - 'why' THEN RETURN NEW; END IF; END IF; RAISE EXCEPTION
        'the ledger is append-only' USING ERRCODE = 'integrity_constraint_violation'; END $$ LANGUAGE plpgsql;

-- only: sqlite
DROP TRIGGER ledger_no_update;

-- only: sqlite
CREATE TRIGGER ledger_no_update BEFORE UPDATE OF
    entry_id, attempt_id, budget, window_name, kind, amount, reserved_change, spent_change, reserved_after, spent_after,
    limit_then, closes, follows, carried, drift, at
ON ledger_entry BEGIN SELECT RAISE(ABORT, 'the ledger is append-only'); END;

-- only: sqlite
CREATE TRIGGER ledger_keeps_why BEFORE UPDATE OF why ON ledger_entry
WHEN NOT EXISTS (SELECT 1 FROM tenant_deletion WHERE finished_at IS NULL)
BEGIN SELECT RAISE(ABORT, 'the ledger is append-only'); END;

-- only: sqlite
DROP TRIGGER ledger_no_delete;

-- only: sqlite
CREATE TRIGGER ledger_no_delete BEFORE DELETE ON ledger_entry
WHEN OLD.budget LIKE 'global/%' OR NOT EXISTS (SELECT 1 FROM tenant_deletion WHERE finished_at IS NULL)
BEGIN SELECT RAISE(ABORT, 'the ledger is append-only'); END;

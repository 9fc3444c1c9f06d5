-- Permits to send wait in the order of the admission queue: by their job's priority, and then tenants take turns.
ALTER TABLE slot ADD COLUMN priority INTEGER NOT NULL DEFAULT 0;
ALTER TABLE slot ADD COLUMN turn BIGINT NOT NULL DEFAULT 0;
CREATE INDEX slot_by_turn ON slot (route, priority, turn) WHERE turn > 0;

CREATE INDEX job_waiting_by_tenant ON job (tenant, priority DESC, turn) WHERE turn IS NOT NULL AND waits_for IS NULL;

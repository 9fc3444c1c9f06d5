-- A command can end a choice of local mode without buying the file (`models.jobs.choice_histories`).
CREATE TABLE local_choice_end (
    sha256 TEXT NOT NULL,
    tenant TEXT NOT NULL,
    user_id {uuid} NOT NULL,
    is_private BOOLEAN NOT NULL,
    ended_at {time} NOT NULL,
    PRIMARY KEY (sha256, tenant, user_id, is_private)
);

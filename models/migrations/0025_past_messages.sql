-- The messages that were about a job, for its story. Those that are alike share a row, so that no job has many.
CREATE TABLE past_message (
    job_id {uuid} NOT NULL,
    actor TEXT NOT NULL,
    fate TEXT NOT NULL,
    times BIGINT NOT NULL,
    first_at {time} NOT NULL,
    last_at {time} NOT NULL,
    PRIMARY KEY (job_id, actor, fate)
);

-- The dashboard sessions that were logged out of, so that a copy of their cookie stops working (`models.admin.sessions`).
CREATE TABLE ended_session (
    session_id TEXT NOT NULL PRIMARY KEY,
    kept_until {time} NOT NULL
);
CREATE INDEX ended_session_by_expiry ON ended_session (kept_until);

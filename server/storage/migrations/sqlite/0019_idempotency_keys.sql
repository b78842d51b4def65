-- Requests to the HTTP API that had an Idempotency-Key. `caller` is the id of the token. `id` and `request` are keyed hashes, and
-- `response` is encrypted; it is NULL until the request has finished.
CREATE TABLE idempotency_key (
    caller TEXT NOT NULL,
    id BLOB NOT NULL,
    request BLOB NOT NULL,
    started_at INTEGER NOT NULL,
    response BLOB,
    PRIMARY KEY (caller, id)
) STRICT;

CREATE INDEX idempotency_key_age ON idempotency_key (caller, started_at);

-- Requests to the HTTP API that had an Idempotency-Key. `caller` is the id of the token. `id` and `request` are keyed hashes, and
-- `response` is encrypted; it is NULL until the request has finished.
CREATE TABLE idempotency_key (
    caller text COLLATE "C" NOT NULL,
    id bytea NOT NULL,
    request bytea NOT NULL,
    started_at bigint NOT NULL,
    response bytea,
    PRIMARY KEY (caller, id)
);

CREATE INDEX idempotency_key_age ON idempotency_key (caller, started_at);

-- The clients that have logged in to an account with SASL2. Tokens are not stored: they are derived from a key outside the database.
CREATE TABLE client (
    account INTEGER NOT NULL REFERENCES account (id) ON DELETE CASCADE,
    id TEXT NOT NULL,
    software TEXT NOT NULL,
    device TEXT NOT NULL,
    resource TEXT NOT NULL,
    first_seen INTEGER NOT NULL,
    last_seen INTEGER NOT NULL,
    keys_fingerprint INTEGER NOT NULL,
    token_expiry INTEGER,
    previous_expiry INTEGER,
    PRIMARY KEY (account, id)
) STRICT, WITHOUT ROWID;

CREATE INDEX client_last_seen ON client (last_seen);

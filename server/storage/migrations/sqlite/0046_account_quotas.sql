-- An account's own quotas, and its prepaid transfer credit. A quota that is NULL follows the configuration.
CREATE TABLE account_quota (
    account INTEGER PRIMARY KEY REFERENCES account (id) ON DELETE CASCADE,
    upload_bytes INTEGER,
    transfer_bytes INTEGER,
    credit_bytes INTEGER NOT NULL DEFAULT 0
) STRICT;

-- The latest changes of a credit, by which a repeated request is recognised. The caller chooses `reference`.
CREATE TABLE credit_entry (
    account INTEGER NOT NULL REFERENCES account_quota (account) ON DELETE CASCADE,
    reference TEXT NOT NULL,
    bytes INTEGER NOT NULL,
    at INTEGER NOT NULL,
    PRIMARY KEY (account, reference)
) STRICT;

INSERT INTO meta (key, value) VALUES ('schema/46/usable_from', CAST('39' AS BLOB)) ON CONFLICT DO NOTHING;

-- Transfers through the SOCKS5 proxy. `charged` is the part of the quotas that one holds. `outcome` is NULL while it runs.
CREATE TABLE transfer (
    id TEXT PRIMARY KEY,
    host TEXT NOT NULL,
    account TEXT NOT NULL,
    peer TEXT NOT NULL,
    month INTEGER NOT NULL,
    started_at INTEGER NOT NULL,
    updated_at INTEGER NOT NULL,
    bytes INTEGER NOT NULL,
    charged INTEGER NOT NULL,
    outcome TEXT
) STRICT;
CREATE INDEX transfer_started ON transfer (started_at);
CREATE INDEX transfer_host ON transfer (host, started_at);
CREATE INDEX transfer_account ON transfer (account, started_at);
CREATE INDEX transfer_running ON transfer (updated_at) WHERE outcome IS NULL;

-- The use of the quotas in a month. `name` is an account's JID, a host, or empty for the whole server.
CREATE TABLE transfer_usage (
    month INTEGER NOT NULL,
    name TEXT NOT NULL,
    host TEXT NOT NULL,
    bytes INTEGER NOT NULL,
    transfers INTEGER NOT NULL,
    PRIMARY KEY (month, name)
) STRICT;

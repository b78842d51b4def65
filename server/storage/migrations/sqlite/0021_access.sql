-- API tokens. `id` is the hash of the secret. `scopes` and `hosts` have one name per line; no hosts means all.
CREATE TABLE api_token (
    id TEXT PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    scopes TEXT NOT NULL,
    hosts TEXT NOT NULL,
    created_by TEXT NOT NULL,
    created_at INTEGER NOT NULL,
    expires_at INTEGER NOT NULL
) STRICT;

-- Console sessions that were ended before their expiry.
CREATE TABLE console_logout (
    session TEXT PRIMARY KEY,
    expires_at INTEGER NOT NULL
) STRICT;

-- The audit log. `id` starts with the time. `outcome` is NULL until it is known.
CREATE TABLE audit_entry (
    id TEXT PRIMARY KEY,
    at INTEGER NOT NULL,
    host TEXT,
    caller TEXT NOT NULL,
    front_end TEXT NOT NULL,
    address TEXT,
    operation TEXT NOT NULL,
    arguments TEXT NOT NULL,
    outcome TEXT,
    detail TEXT
) STRICT;
CREATE INDEX audit_entry_host ON audit_entry (host, id);

-- API tokens. `id` is the hash of the secret. `scopes` and `hosts` have one name per line; no hosts means all.
CREATE TABLE api_token (
    id text COLLATE "C" PRIMARY KEY,
    name text COLLATE "C" NOT NULL UNIQUE,
    scopes text NOT NULL,
    hosts text NOT NULL,
    created_by text NOT NULL,
    created_at bigint NOT NULL,
    expires_at bigint NOT NULL
);

-- Console sessions that were ended before their expiry.
CREATE TABLE console_logout (
    session text COLLATE "C" PRIMARY KEY,
    expires_at bigint NOT NULL
);

-- The audit log. `id` starts with the time. `outcome` is NULL until it is known.
CREATE TABLE audit_entry (
    id text COLLATE "C" PRIMARY KEY,
    at bigint NOT NULL,
    host text COLLATE "C",
    caller text NOT NULL,
    front_end text NOT NULL,
    address text,
    operation text NOT NULL,
    arguments text NOT NULL,
    outcome text,
    detail text
);
CREATE INDEX audit_entry_host ON audit_entry (host, id);

-- Transfers through the SOCKS5 proxy. `charged` is the part of the quotas that one holds. `outcome` is NULL while it runs.
CREATE TABLE transfer (
    id text COLLATE "C" PRIMARY KEY,
    host text COLLATE "C" NOT NULL,
    account text COLLATE "C" NOT NULL,
    peer text NOT NULL,
    month bigint NOT NULL,
    started_at bigint NOT NULL,
    updated_at bigint NOT NULL,
    bytes bigint NOT NULL,
    charged bigint NOT NULL,
    outcome text
);
CREATE INDEX transfer_started ON transfer (started_at);
CREATE INDEX transfer_host ON transfer (host, started_at);
CREATE INDEX transfer_account ON transfer (account, started_at);
CREATE INDEX transfer_running ON transfer (updated_at) WHERE outcome IS NULL;

-- The use of the quotas in a month. `name` is an account's JID, a host, or empty for the whole server.
CREATE TABLE transfer_usage (
    month bigint NOT NULL,
    name text COLLATE "C" NOT NULL,
    host text COLLATE "C" NOT NULL,
    bytes bigint NOT NULL,
    transfers bigint NOT NULL,
    PRIMARY KEY (month, name)
);

-- Hosts that were added by command. `state` is 0 (served), 1 (removed) or 2 (being erased), and `options` is JSON.
CREATE TABLE stored_host (
    name TEXT PRIMARY KEY,
    state INTEGER NOT NULL,
    options TEXT NOT NULL
) STRICT;

-- The number of accounts of each host. Triggers maintain it, so it stays correct while an older version runs.
CREATE TABLE host_size (
    host TEXT PRIMARY KEY,
    accounts INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

INSERT INTO host_size SELECT host, count(*) FROM account GROUP BY host;

CREATE TRIGGER host_size_more AFTER INSERT ON account BEGIN
    INSERT INTO host_size (host, accounts) VALUES (new.host, 1) ON CONFLICT (host) DO UPDATE SET accounts = accounts + 1;
END;

CREATE TRIGGER host_size_less AFTER DELETE ON account BEGIN
    UPDATE host_size SET accounts = accounts - 1 WHERE host = old.host;
END;

-- Covers the sum for a host's upload quota.
CREATE INDEX upload_host ON upload (host, expires_at, size, stored_at, made_at);

-- For paging through the unused invitations.
CREATE INDEX invitation_unused ON invitation (created_at, id) WHERE state = 0;

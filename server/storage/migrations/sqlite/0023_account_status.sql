-- `source` is 0 (local), 1 (ldap), 2 (sql), 3 (command), 4 (http) or 5 (oidc), and `subject` is the account's id there.
-- `disabled` now also says why: 1 (an administrator), 2 (the source) or 3 (awaits approval).
ALTER TABLE account ADD COLUMN source INTEGER NOT NULL DEFAULT 0;
ALTER TABLE account ADD COLUMN subject TEXT;
-- NULL for a trusted account. Any other is new for a while after this time, and then ordinary.
ALTER TABLE account ADD COLUMN new_since INTEGER;
-- NULL (everyone), 'host', 'server' or a JSON list of domains.
ALTER TABLE account ADD COLUMN contact_policy TEXT;
ALTER TABLE account ADD COLUMN last_login INTEGER;
ALTER TABLE account ADD COLUMN limited_at INTEGER;

CREATE INDEX account_awaiting_approval ON account (host, localpart) WHERE disabled = 3;

-- The strangers that accounts without full trust have written to. `at` starts the day for which a row counts. `state` is
-- 0 (refused), 1 (reached) or 2 (reached by a new account). A row with a negative `account` is left by a removed
-- account, and names nobody.
CREATE TABLE stranger (
    account INTEGER NOT NULL,
    jid TEXT NOT NULL,
    host TEXT NOT NULL,
    at INTEGER NOT NULL,
    state INTEGER NOT NULL,
    messages INTEGER NOT NULL,
    PRIMARY KEY (account, jid)
) STRICT, WITHOUT ROWID;
CREATE INDEX stranger_host ON stranger (host, state, at);
CREATE INDEX stranger_at ON stranger (at);

-- The SCRAM hashes for which an account with a password has no keys: 1 (SHA-1), 2 (SHA-256) and 4 (SHA-512). Older versions
-- always store all three.
ALTER TABLE account ADD COLUMN missing_keys INTEGER NOT NULL DEFAULT 0;

-- The number of enabled accounts with each value of `missing_keys` other than 0. Triggers maintain it.
CREATE TABLE key_gap (
    host TEXT NOT NULL,
    missing_keys INTEGER NOT NULL,
    accounts INTEGER NOT NULL,
    PRIMARY KEY (host, missing_keys)
) STRICT, WITHOUT ROWID;

CREATE TRIGGER account_keys_added AFTER INSERT ON account WHEN new.missing_keys <> 0 BEGIN
    INSERT INTO key_gap (host, missing_keys, accounts) SELECT new.host, new.missing_keys, 1 WHERE new.missing_keys <> 0 AND new.disabled = 0
        ON CONFLICT (host, missing_keys) DO UPDATE SET accounts = key_gap.accounts + 1;
END;

CREATE TRIGGER account_keys_changed AFTER UPDATE OF missing_keys, disabled ON account BEGIN
    UPDATE key_gap SET accounts = accounts - 1 WHERE host = old.host AND missing_keys = old.missing_keys AND old.disabled = 0;
    INSERT INTO key_gap (host, missing_keys, accounts) SELECT new.host, new.missing_keys, 1 WHERE new.missing_keys <> 0 AND new.disabled = 0
        ON CONFLICT (host, missing_keys) DO UPDATE SET accounts = key_gap.accounts + 1;
END;

CREATE TRIGGER account_keys_removed AFTER DELETE ON account WHEN old.missing_keys <> 0 BEGIN
    UPDATE key_gap SET accounts = accounts - 1 WHERE host = old.host AND missing_keys = old.missing_keys AND old.disabled = 0;
END;

-- One line of the list of erased accounts, which names nobody. `is_due` is 1 if the line is newer than the restored database.
CREATE TABLE erasure (
    entry TEXT PRIMARY KEY,
    is_due INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

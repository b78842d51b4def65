-- Whether a name was assigned or chosen. `name_key` is the same for assigned names that look alike, and empty for a name that its
-- user chose. It is NULL for a name that an older version wrote, until the server has classified it.
ALTER TABLE profile ADD COLUMN name_key TEXT;

CREATE INDEX profile_name_key ON profile (name_key);

-- An older version changes a name without its key.
CREATE TRIGGER profile_name_changed AFTER UPDATE OF name ON profile WHEN new.name IS NOT old.name BEGIN
    UPDATE profile SET name_key = NULL WHERE account = new.account;
END;

INSERT INTO meta (key, value) VALUES ('schema/40/usable_from', CAST('39' AS BLOB)) ON CONFLICT DO NOTHING;

-- Whether a name was assigned or chosen. `name_key` is the same for assigned names that look alike, and empty for a name that its
-- user chose. It is NULL for a name that an older version wrote, until the server has classified it.
ALTER TABLE profile ADD COLUMN name_key text COLLATE "C";

CREATE INDEX profile_name_key ON profile (name_key);

-- An older version changes a name without its key.
CREATE FUNCTION profile_name_changed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    new.name_key = NULL;
    RETURN new;
END $$;

CREATE TRIGGER profile_name_changed BEFORE UPDATE OF name ON profile FOR EACH ROW
    WHEN (new.name IS DISTINCT FROM old.name) EXECUTE FUNCTION profile_name_changed();

INSERT INTO meta (key, value) VALUES ('schema/40/usable_from', '39') ON CONFLICT DO NOTHING;

-- The address of an account's picture, which a backend hosts. An older version keeps it when it changes the profile.
ALTER TABLE profile ADD COLUMN picture_url TEXT;

INSERT INTO meta (key, value) VALUES ('schema/47/usable_from', CAST('39' AS BLOB)) ON CONFLICT DO NOTHING;

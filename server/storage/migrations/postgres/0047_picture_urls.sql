-- first: LOCK TABLE profile IN ACCESS EXCLUSIVE MODE;

-- The address of an account's picture, which a backend hosts. An older version keeps it when it changes the profile.
ALTER TABLE profile ADD COLUMN picture_url text COLLATE "C";

INSERT INTO meta (key, value) VALUES ('schema/47/usable_from', '39') ON CONFLICT DO NOTHING;

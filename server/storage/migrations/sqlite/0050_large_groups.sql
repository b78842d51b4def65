INSERT INTO meta (key, value) VALUES ('schema/50/usable_from', CAST('47' AS BLOB)) ON CONFLICT DO NOTHING;

-- A new database has no retractions that an earlier version has stored without applying them.
INSERT INTO meta (key, value) SELECT 'old_retractions', CAST('done' AS BLOB) WHERE NOT EXISTS (SELECT 1 FROM account)
    ON CONFLICT DO NOTHING;

-- The channels that include everybody on their host. Quotes within a JSON string are escaped, so no name can match.
CREATE INDEX room_for_everybody ON room (id) WHERE instr(config, CAST('"includes_everybody":true' AS BLOB)) > 0;

-- `is_stale`: the search index may have words of deleted messages. `rebuilt_up_to`: the last message in the index that is being
-- built to replace it, if there is one. Earlier versions have left such words too.
ALTER TABLE words_head ADD COLUMN is_stale INTEGER NOT NULL DEFAULT 0;
ALTER TABLE words_head ADD COLUMN rebuilt_up_to INTEGER;
UPDATE words_head SET is_stale = up_to > 0;
CREATE TRIGGER message_text_deleted AFTER DELETE ON message_text BEGIN
    UPDATE words_head SET is_stale = 1 WHERE is_stale = 0 AND up_to >= old.message;
END;

-- 1 if the last attempt to send the file of this slot has broken off.
ALTER TABLE upload ADD COLUMN is_interrupted INTEGER NOT NULL DEFAULT 0;

-- 1 if the inviter has created this link, and it was adopted later.
ALTER TABLE invitation ADD COLUMN was_inviters INTEGER NOT NULL DEFAULT 0;

-- The true hosts and expiry of a token whose creator was removed. Its other columns then have values that version 0.6.0 refuses.
ALTER TABLE api_token ADD COLUMN masked_hosts TEXT;
ALTER TABLE api_token ADD COLUMN masked_expires_at INTEGER;

-- Who has been sent whose presence in a large room: a client knows the occupants whose `known_below` is above its `arrival`.
ALTER TABLE room_occupant ADD COLUMN arrival INTEGER NOT NULL DEFAULT 0;
ALTER TABLE room_occupant ADD COLUMN known_below INTEGER NOT NULL DEFAULT 1;

-- The destroyed rooms whose bookmarks may still join automatically. Unlike `room_gone`, a row outlives a new room of that name.
CREATE TABLE destroyed_room (
    room TEXT PRIMARY KEY,
    service TEXT NOT NULL,
    until INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
INSERT INTO destroyed_room (room, service, until) SELECT name || '@' || service, service, until FROM room_gone;

-- The subscription requests that wait for a place in `pending_request`.
CREATE TABLE waiting_request (
    account INTEGER NOT NULL REFERENCES account (id) ON DELETE CASCADE,
    sender TEXT NOT NULL,
    stanza BLOB NOT NULL,
    at INTEGER NOT NULL,
    PRIMARY KEY (account, sender)
) STRICT, WITHOUT ROWID;

-- Copies of the messages that open abuse reports name. `host` is that of the archive which has the original.
CREATE TABLE reported_message (
    report TEXT NOT NULL REFERENCES abuse_report (id) ON DELETE CASCADE,
    stanza_id TEXT NOT NULL,
    host TEXT NOT NULL,
    writer TEXT NOT NULL,
    at INTEGER NOT NULL,
    in_room INTEGER NOT NULL,
    stanza TEXT NOT NULL,
    PRIMARY KEY (report, stanza_id)
) STRICT;

CREATE INDEX reported_message_age ON reported_message (host, at);

-- Whether a token is refused while its creator's account is disabled. It is 0 if an older version created the token.
ALTER TABLE api_token ADD COLUMN can_pause INTEGER NOT NULL DEFAULT 0;

-- The id of the room into which an invitation also invites. The room may no longer exist.
ALTER TABLE invitation ADD COLUMN room INTEGER;

INSERT INTO meta (key, value) VALUES ('schema/44/usable_from', CAST('39' AS BLOB)) ON CONFLICT DO NOTHING;

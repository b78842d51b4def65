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

INSERT INTO meta (key, value) VALUES ('schema/44/usable_from', CAST('39' AS BLOB)) ON CONFLICT DO NOTHING;

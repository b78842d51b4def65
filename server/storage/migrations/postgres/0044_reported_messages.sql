-- first: LOCK TABLE api_token IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE invitation IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE abuse_report IN SHARE ROW EXCLUSIVE MODE;

-- Copies of the messages that open abuse reports name. `host` is that of the archive which has the original.
CREATE TABLE reported_message (
    report text COLLATE "C" NOT NULL REFERENCES abuse_report (id) ON DELETE CASCADE,
    stanza_id text COLLATE "C" NOT NULL,
    host text COLLATE "C" NOT NULL,
    writer text COLLATE "C" NOT NULL,
    at bigint NOT NULL,
    in_room bigint NOT NULL,
    stanza text COLLATE "C" NOT NULL,
    PRIMARY KEY (report, stanza_id)
);

CREATE INDEX reported_message_age ON reported_message (host, at);

-- Whether a token is refused while its creator's account is disabled. It is 0 if an older version created the token.
ALTER TABLE api_token ADD COLUMN can_pause bigint NOT NULL DEFAULT 0;

-- The id of the room into which an invitation also invites. The room may no longer exist.
ALTER TABLE invitation ADD COLUMN room bigint;

INSERT INTO meta (key, value) VALUES ('schema/44/usable_from', '39') ON CONFLICT DO NOTHING;

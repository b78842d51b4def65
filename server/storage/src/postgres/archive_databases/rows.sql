-- The tables of the row format. Migration 34's functions for reading are added to them.

-- Each row contains its stanza, so `message` is always null.
CREATE TABLE archive (
    owner bigint NOT NULL,
    pos bigint NOT NULL,
    at bigint NOT NULL,
    message bigint,
    month integer NOT NULL,
    unpacked_size integer,
    flags smallint NOT NULL,
    kind smallint NOT NULL,
    peer text COLLATE "C" NOT NULL,
    peer_resource text COLLATE "C",
    own_bytes bytea NOT NULL,
    words text COLLATE "C",
    PRIMARY KEY (owner, pos)
);

CREATE INDEX archive_peer ON archive (owner, peer, pos);

CREATE TABLE archive_words (
    owner bigint NOT NULL,
    after_pos bigint NOT NULL,
    last_pos bigint NOT NULL,
    hashes bytea,
    PRIMARY KEY (owner, after_pos)
) WITH (toast_tuple_target = 8160);

-- Empty, so that the statements of the main database work here.
CREATE VIEW message_text AS SELECT 0::bigint AS message, ''::text AS content, ''::tsvector AS words WHERE false;

-- A compact row refers to no message: own_bytes is its packed stanza, and words are those that a search finds it by.
ALTER TABLE archive ADD COLUMN unpacked_size integer, ADD COLUMN words text COLLATE "C";

-- The search index of compact rows: hashes of the words in an owner's rows above after_pos, up to last_pos.
-- NULL: a search has to read the rows themselves.
CREATE TABLE archive_words (
    owner bigint NOT NULL,
    after_pos bigint NOT NULL,
    last_pos bigint NOT NULL,
    hashes bytea,
    PRIMARY KEY (owner, after_pos)
) WITH (toast_tuple_target = 8160);

-- Hashes do not compress.
ALTER TABLE archive_words ALTER COLUMN hashes SET STORAGE EXTERNAL;

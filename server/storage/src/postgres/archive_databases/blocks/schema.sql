-- The tables of the block format.

-- The owner's rows above after_pos and up to last_pos. Both ends have a row, and an owner's blocks never overlap. `data` has the
-- rows (see codec.rs). The other columns are derived from it, so that queries can skip blocks.
CREATE TABLE archive_block (
    owner bigint NOT NULL,
    after_pos bigint NOT NULL,
    last_pos bigint NOT NULL,
    first_at bigint NOT NULL,
    -- The rows' share of the checksum in archive_copy.
    position_sum bigint NOT NULL,
    row_count integer NOT NULL,
    peer_hashes integer[] NOT NULL,
    word_hashes bytea NOT NULL,
    data bytea NOT NULL,
    PRIMARY KEY (owner, after_pos)
);

-- Each move leaves dead blocks, which would by default grow to a fifth of the table.
ALTER TABLE archive_block SET (autovacuum_vacuum_scale_factor = 0.02, toast.autovacuum_vacuum_scale_factor = 0.02);

-- TOAST fills its pages well, and keeps `data` out of the way of scans for hashes.
ALTER TABLE archive_block ALTER data SET STORAGE EXTERNAL, ALTER peer_hashes SET STORAGE MAIN, ALTER word_hashes SET STORAGE MAIN;

-- The condition keeps the planner from choosing this index for lookups by position.
CREATE INDEX archive_block_time ON archive_block (owner, first_at, after_pos) WHERE first_at IS NOT NULL;

-- The bounds of the owner's rows with a peer, which may be too wide. last_at is null if the row at last_pos is no longer one of
-- them.
CREATE TABLE archive_block_peer (
    owner bigint NOT NULL,
    first_pos bigint NOT NULL,
    last_pos bigint NOT NULL,
    last_at bigint,
    hash integer NOT NULL,
    peer text COLLATE "C" NOT NULL,
    PRIMARY KEY (owner, peer)
);

-- The search index for backups.
CREATE VIEW archive_words AS SELECT owner, after_pos, last_pos, word_hashes AS hashes FROM archive_block;

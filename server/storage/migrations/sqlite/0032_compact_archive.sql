-- Compact rows and their search index. Only PostgreSQL writes them; they get here in backups and copies.
ALTER TABLE archive ADD COLUMN unpacked_size INTEGER;
ALTER TABLE archive ADD COLUMN words TEXT;

CREATE TABLE archive_words (
    owner INTEGER NOT NULL,
    after_pos INTEGER NOT NULL,
    last_pos INTEGER NOT NULL,
    hashes BLOB,
    PRIMARY KEY (owner, after_pos)
) STRICT;

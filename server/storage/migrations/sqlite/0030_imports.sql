-- What imports from other servers have stored. The rows are deleted in steps with their owner's archive.
-- Where an owner's imported history continues.
CREATE TABLE imported_owner (
    owner INTEGER PRIMARY KEY,
    next_pos INTEGER NOT NULL
) STRICT;

-- The ids that messages had on the old server.
CREATE TABLE imported_id (
    owner INTEGER NOT NULL,
    id TEXT NOT NULL,
    pos INTEGER NOT NULL,
    PRIMARY KEY (owner, id)
) STRICT, WITHOUT ROWID;

-- A digest of each other value as it was imported, and the last pass that found it.
CREATE TABLE imported_mark (
    owner INTEGER NOT NULL,
    key TEXT NOT NULL,
    digest BLOB NOT NULL,
    pass INTEGER NOT NULL,
    PRIMARY KEY (owner, key)
) STRICT, WITHOUT ROWID;

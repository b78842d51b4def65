-- What imports from other servers have stored. The rows are deleted in steps with their owner's archive.
-- Where an owner's imported history continues.
CREATE TABLE imported_owner (
    owner bigint PRIMARY KEY,
    next_pos bigint NOT NULL
);

-- The ids that messages had on the old server.
CREATE TABLE imported_id (
    owner bigint NOT NULL,
    id text COLLATE "C" NOT NULL,
    pos bigint NOT NULL,
    PRIMARY KEY (owner, id)
);

-- A digest of each other value as it was imported, and the last pass that found it.
CREATE TABLE imported_mark (
    owner bigint NOT NULL,
    key text COLLATE "C" NOT NULL,
    digest bytea NOT NULL,
    pass bigint NOT NULL,
    PRIMARY KEY (owner, key)
);

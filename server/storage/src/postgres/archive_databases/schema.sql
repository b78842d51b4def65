-- The tables that archive databases of both formats have.

-- One row, with the values of archive_database in the main database.
CREATE TABLE archive_identity (
    id text PRIMARY KEY,
    generation bigint NOT NULL DEFAULT 0
);

-- This database has the owner's rows up to copied_up_to, with the amendments up to the number `amended`.
CREATE TABLE archive_copy (
    owner bigint PRIMARY KEY,
    assigned_at bigint NOT NULL,
    copied_up_to bigint NOT NULL,
    amended bigint NOT NULL
);

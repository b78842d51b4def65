-- Sessions that somebody of another server sees as available. A row outlives its account: these have to be told all the same.
CREATE TABLE session_record (
    account INTEGER NOT NULL,
    resource TEXT NOT NULL,
    bare TEXT NOT NULL,
    directed TEXT NOT NULL,
    PRIMARY KEY (account, resource)
) STRICT, WITHOUT ROWID;

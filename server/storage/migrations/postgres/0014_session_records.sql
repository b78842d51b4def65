-- Sessions that somebody of another server sees as available. A row outlives its account: these have to be told all the same.
CREATE TABLE session_record (
    account bigint NOT NULL,
    resource text COLLATE "C" NOT NULL,
    bare text COLLATE "C" NOT NULL,
    directed text COLLATE "C" NOT NULL,
    PRIMARY KEY (account, resource)
);

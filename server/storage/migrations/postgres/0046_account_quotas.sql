-- first: LOCK TABLE account IN SHARE ROW EXCLUSIVE MODE;

-- An account's own quotas, and its prepaid transfer credit. A quota that is NULL follows the configuration.
CREATE TABLE account_quota (
    account bigint PRIMARY KEY REFERENCES account (id) ON DELETE CASCADE,
    upload_bytes bigint,
    transfer_bytes bigint,
    credit_bytes bigint NOT NULL DEFAULT 0
);

-- The latest changes of a credit, by which a repeated request is recognised. The caller chooses `reference`.
CREATE TABLE credit_entry (
    account bigint NOT NULL REFERENCES account_quota (account) ON DELETE CASCADE,
    reference text COLLATE "C" NOT NULL,
    bytes bigint NOT NULL,
    at bigint NOT NULL,
    PRIMARY KEY (account, reference)
);

INSERT INTO meta (key, value) VALUES ('schema/46/usable_from', '39') ON CONFLICT DO NOTHING;

-- The newest resend keys, in commit order. They move to resend_key in bulk.
CREATE TABLE resend_key_log (
    account INTEGER NOT NULL,
    at INTEGER NOT NULL,
    key BLOB NOT NULL
) STRICT;

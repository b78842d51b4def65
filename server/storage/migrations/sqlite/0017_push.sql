-- XEP-0357. `device` is derived from the app server and the node; `request` is the client's <enable/> element.
CREATE TABLE push_registration (
    account INTEGER NOT NULL REFERENCES account (id) ON DELETE CASCADE,
    device INTEGER NOT NULL,
    resource TEXT NOT NULL,
    request TEXT NOT NULL,
    enabled_at INTEGER NOT NULL,
    refusals INTEGER NOT NULL,
    PRIMARY KEY (account, device)
) STRICT;

-- Devices that may still have to be woken. There is no foreign key, so that a removed account cannot fail a commit of messages.
CREATE TABLE push_due (
    account INTEGER NOT NULL,
    device INTEGER NOT NULL,
    at INTEGER NOT NULL,
    summary TEXT NOT NULL,
    PRIMARY KEY (account, device)
) STRICT, WITHOUT ROWID;

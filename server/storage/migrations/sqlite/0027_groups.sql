-- Shared groups. `room_id` tells the group's room from a later one of the same name.
CREATE TABLE shared_group (
    host TEXT NOT NULL,
    name TEXT NOT NULL,
    from_directory INTEGER NOT NULL,
    room TEXT,
    room_id INTEGER,
    PRIMARY KEY (host, name)
) STRICT, WITHOUT ROWID;

-- A row without `account` is that of a removed account, which the other members still have as a contact.
CREATE TABLE group_member (
    host TEXT NOT NULL,
    name TEXT NOT NULL,
    localpart TEXT NOT NULL,
    account INTEGER REFERENCES account (id) ON DELETE SET NULL,
    PRIMARY KEY (host, name, localpart)
) STRICT, WITHOUT ROWID;

CREATE INDEX group_member_account ON group_member (account);

-- `changed` counts the changes of an account's groups, and `applied` is the last one that its roster and rooms reflect.
-- `rooms` is JSON: the affiliations and bookmarks that groups gave it.
CREATE TABLE group_account (
    account INTEGER PRIMARY KEY REFERENCES account (id) ON DELETE CASCADE,
    changed INTEGER NOT NULL DEFAULT 1,
    applied INTEGER NOT NULL DEFAULT 0,
    rooms TEXT NOT NULL DEFAULT '[]'
) STRICT;

CREATE INDEX group_account_due ON group_account (account) WHERE changed > applied;

-- The accounts that a user search can find. `card` is a JSON list of the values to show, and `words` is what is searched.
CREATE TABLE search_entry (
    account INTEGER PRIMARY KEY REFERENCES account (id) ON DELETE CASCADE,
    is_listed INTEGER NOT NULL,
    card TEXT NOT NULL,
    words TEXT NOT NULL
) STRICT;

-- JSON: the shared groups that made this contact, and what the item was before.
ALTER TABLE roster ADD COLUMN shared TEXT;

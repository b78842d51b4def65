-- Events that wait for a hook. `size` is that of `body`; the index has it so that the totals of a queue need no rows.
CREATE TABLE hook_event (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    queue TEXT NOT NULL,
    at INTEGER NOT NULL,
    size INTEGER NOT NULL,
    event TEXT NOT NULL,
    subject TEXT NOT NULL,
    body BLOB NOT NULL
) STRICT;

CREATE INDEX hook_event_queue ON hook_event (queue, id, at, size);

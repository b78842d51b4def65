-- The metrics of each member, for charts. `step` is the resolution in seconds; `content` is a JSON object of values.
CREATE TABLE metric_history (
    step INTEGER NOT NULL,
    at INTEGER NOT NULL,
    member TEXT NOT NULL,
    seconds INTEGER NOT NULL,
    content TEXT NOT NULL,
    PRIMARY KEY (step, at, member)
) STRICT;

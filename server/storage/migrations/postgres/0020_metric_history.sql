-- The metrics of each member, for charts. `step` is the resolution in seconds; `content` is a JSON object of values.
CREATE TABLE metric_history (
    step bigint NOT NULL,
    at bigint NOT NULL,
    member text NOT NULL,
    seconds bigint NOT NULL,
    content text NOT NULL,
    PRIMARY KEY (step, at, member)
);

-- Reads an archive without visiting every month's partition. Archive databases run this file too.

-- The bounds of an owner's rows with one peer in a closed month. The peer '' stands for all. Bounds may be too wide.
CREATE TABLE archive_span (
    owner bigint NOT NULL,
    first_pos bigint NOT NULL,
    last_pos bigint NOT NULL,
    first_at bigint NOT NULL,
    month integer NOT NULL,
    peer text COLLATE "C" NOT NULL,
    PRIMARY KEY (owner, peer, month)
);

CREATE INDEX archive_span_order ON archive_span (owner, peer, last_pos) INCLUDE (first_pos, first_at, month);

-- One row. A trigger records new rows of months below tracked_below, and all rows of months below closed_below have spans.
CREATE TABLE archive_months (
    id boolean PRIMARY KEY DEFAULT true CHECK (id),
    tracked_below integer NOT NULL DEFAULT 0,
    closed_below integer NOT NULL DEFAULT 0 CHECK (closed_below <= tracked_below)
);

INSERT INTO archive_months DEFAULT VALUES;

-- Each transaction writes the span, so that archive_trim_spans notices a concurrent insert. Writing it for every row would take
-- quadratic time, so the second write covers the later rows of the statement, which are visible by then.
CREATE OR REPLACE FUNCTION archive_widen_span() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    the_peer text;
    is_covered boolean;
    high bigint := new.pos;
BEGIN
    FOREACH the_peer IN ARRAY array_remove(ARRAY['', nullif(new.peer, '')], NULL) LOOP
        SELECT new.pos BETWEEN first_pos AND last_pos AND first_at <= new.at INTO is_covered FROM archive_span
            WHERE owner = new.owner AND peer = the_peer AND month = new.month AND xmin = pg_current_xact_id()::xid;
        CONTINUE WHEN is_covered;
        IF FOUND THEN
            high := greatest(high, (SELECT max(pos) FROM archive WHERE owner = new.owner AND month = new.month));
        END IF;
        INSERT INTO archive_span AS s (owner, peer, month, first_pos, last_pos, first_at)
            VALUES (new.owner, the_peer, new.month, new.pos, high, new.at)
            ON CONFLICT (owner, peer, month) DO UPDATE SET first_pos = least(s.first_pos, new.pos),
            last_pos = greatest(s.last_pos, high), first_at = least(s.first_at, new.at);
    END LOOP;
    RETURN NULL;
END $$;

-- Deletes the spans that have no rows left, because they name peers. Only those that overlap the given range are examined.
CREATE OR REPLACE FUNCTION archive_trim_spans(the_owner bigint, peers text[], low bigint, high bigint) RETURNS void
LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan SET enable_seqscan = off AS $$
DECLARE
    span record;
BEGIN
    FOR span IN SELECT xmin AS version, * FROM archive_span
        WHERE owner = the_owner AND peer = ANY (peers || ''::text) AND last_pos >= low AND first_pos <= high
    LOOP
        IF span.peer = '' THEN
            PERFORM FROM archive WHERE owner = the_owner AND month = span.month ORDER BY pos DESC LIMIT 1;
        ELSE
            PERFORM FROM archive WHERE owner = the_owner AND month = span.month AND peer = span.peer ORDER BY pos DESC LIMIT 1;
        END IF;
        IF NOT FOUND THEN
            DELETE FROM archive_span WHERE owner = the_owner AND peer = span.peer AND month = span.month AND xmin = span.version;
        END IF;
    END LOOP;
END $$;

-- The planner inlines this. `coalesce` hides the filters from it, because it would misjudge their selectivity.
CREATE OR REPLACE FUNCTION archive_matching(the_owner bigint, first_month integer, last_month integer, mask integer,
    resource text, since bigint, until bigint, terms text[], patterns text[]) RETURNS SETOF archive LANGUAGE sql STABLE AS $$
    SELECT * FROM archive WHERE owner = the_owner AND month BETWEEN first_month AND last_month
    AND coalesce(flags & mask = mask AND (resource IS NULL OR peer_resource = resource)
        AND (since IS NULL OR at >= since) AND (until IS NULL OR at <= until)
        AND (terms IS NULL OR (string_to_array(words, ' ') @> terms AND words LIKE ALL (patterns))), false)
$$;

-- Returns at least the first `wanted` matching rows between two exclusive positions. The caller sorts and limits them: months
-- can overlap, for example after the clock was set back. `positions` must be in the order of the scan.
--
-- Each statement gets its months as parameters, so PostgreSQL opens only those partitions. The settings make it walk an index,
-- whatever the size of the average archive.
CREATE OR REPLACE FUNCTION archive_scan(the_owner bigint, low bigint, high bigint, is_backward boolean, wanted bigint,
    mask integer = 0, the_peer text = NULL, resource text = NULL, since bigint = NULL, until bigint = NULL,
    positions bigint[] = NULL, terms text[] = NULL, patterns text[] = NULL) RETURNS SETOF archive LANGUAGE plpgsql STABLE ROWS 20
SET plan_cache_mode = force_generic_plan SET enable_sort = off SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
    closed integer := (SELECT closed_below FROM archive_months);
    spans refcursor;
    span record;
    matches refcursor;
    one archive;
    needed bigint;
    returned bigint := 0;
    -- The furthest position that was returned.
    edge bigint := CASE WHEN is_backward THEN high ELSE low END;
BEGIN
    IF is_backward THEN
        OPEN spans NO SCROLL FOR SELECT closed AS month, 2147483647 AS last_month, low AS first_pos, high AS last_pos UNION ALL
            (SELECT month, month, first_pos, last_pos FROM archive_span WHERE owner = the_owner AND peer = coalesce(the_peer, '')
            AND last_pos > low AND first_pos < high AND month < closed ORDER BY last_pos DESC);
    ELSE
        OPEN spans NO SCROLL FOR
            (SELECT month, month AS last_month, first_pos, last_pos FROM archive_span WHERE owner = the_owner
            AND peer = coalesce(the_peer, '') AND last_pos > low AND first_pos < high AND month < closed ORDER BY last_pos)
            UNION ALL SELECT closed, 2147483647, low, high;
    END IF;
    LOOP
        FETCH spans INTO span;
        EXIT WHEN NOT FOUND OR low >= high - 1 OR (is_backward AND span.last_pos <= low);
        CONTINUE WHEN span.first_pos >= high;
        IF positions IS NOT NULL THEN
            CONTINUE WHEN NOT EXISTS (SELECT FROM unnest(positions) p WHERE p BETWEEN span.first_pos AND span.last_pos);
            OPEN matches NO SCROLL FOR SELECT a.* FROM unnest(positions) p, LATERAL (SELECT * FROM
                archive_matching(the_owner, span.month, span.last_month, mask, resource, since, until, terms, patterns)
                WHERE pos BETWEEN p AND p AND (the_peer IS NULL OR peer = the_peer) ORDER BY pos LIMIT 1) a
                WHERE p > low AND p < high AND p BETWEEN span.first_pos AND span.last_pos;
        ELSIF the_peer IS NULL AND is_backward THEN
            OPEN matches NO SCROLL FOR SELECT * FROM
                archive_matching(the_owner, span.month, span.last_month, mask, resource, since, until, terms, patterns)
                WHERE pos > low AND pos < high ORDER BY pos DESC;
        ELSIF the_peer IS NULL THEN
            OPEN matches NO SCROLL FOR SELECT * FROM
                archive_matching(the_owner, span.month, span.last_month, mask, resource, since, until, terms, patterns)
                WHERE pos > low AND pos < high ORDER BY pos;
        ELSIF is_backward THEN
            OPEN matches NO SCROLL FOR SELECT * FROM
                archive_matching(the_owner, span.month, span.last_month, mask, resource, since, until, terms, patterns)
                WHERE peer = the_peer AND pos > low AND pos < high ORDER BY pos DESC;
        ELSE
            OPEN matches NO SCROLL FOR SELECT * FROM
                archive_matching(the_owner, span.month, span.last_month, mask, resource, since, until, terms, patterns)
                WHERE peer = the_peer AND pos > low AND pos < high ORDER BY pos;
        END IF;
        needed := wanted;
        WHILE needed > 0 LOOP
            FETCH matches INTO one;
            EXIT WHEN NOT FOUND;
            RETURN NEXT one;
            returned := returned + 1;
            IF (one.pos < edge) = is_backward THEN
                edge := one.pos;
                needed := wanted - returned;
            ELSE
                needed := needed - 1;
            END IF;
        END LOOP;
        CLOSE matches;
        IF returned >= wanted AND is_backward THEN
            low := edge;
        ELSIF returned >= wanted THEN
            high := edge;
        END IF;
    END LOOP;
    CLOSE spans;
END $$;

CREATE OR REPLACE FUNCTION archive_newest(the_owner bigint) RETURNS TABLE (pos bigint, at bigint, flags smallint)
LANGUAGE sql STABLE AS $$
    SELECT pos, at, flags FROM archive_scan(the_owner, 0, 9223372036854775807, true, 1) ORDER BY pos DESC LIMIT 1
$$;

-- A join would open all partitions of `message`, even for compact rows, which need none.
CREATE OR REPLACE FUNCTION message_bytes(the_id bigint, the_month integer) RETURNS bytea LANGUAGE plpgsql STABLE STRICT
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off AS $$
BEGIN
    RETURN (SELECT bytes FROM message WHERE id = the_id AND month = the_month);
END $$;

CREATE OR REPLACE FUNCTION message_text_has(terms tsquery) RETURNS boolean LANGUAGE plpgsql STABLE SET enable_seqscan = off AS $$
BEGIN
    RETURN EXISTS (SELECT FROM message_text WHERE words @@ terms);
END $$;

-- The position after the owner's last row before a time, or 1. Positions have large gaps, so both bounds move to existing rows.
CREATE OR REPLACE FUNCTION archive_first_at(the_owner bigint, since bigint) RETURNS bigint LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan SET enable_sort = off SET enable_seqscan = off SET jit = off AS $$
DECLARE
    closed integer := (SELECT closed_below FROM archive_months);
    span record;
    probe record;
    low bigint := 1;
    middle bigint;
    high bigint;
BEGIN
    FOR span IN SELECT closed AS month, 2147483647 AS last_month, 9223372036854775806 AS last_pos UNION ALL
        (SELECT month, month, last_pos FROM archive_span
        WHERE owner = the_owner AND peer = '' AND first_at < since AND month < closed ORDER BY last_pos DESC)
    LOOP
        EXIT WHEN span.last_pos < low;
        -- Most searches end among the newest rows.
        SELECT coalesce(max(pos) FILTER (WHERE at < since) + 1, low), CASE WHEN count(*) = 32 THEN min(pos) ELSE low END
            INTO low, high FROM (SELECT pos, at FROM archive WHERE owner = the_owner
            AND month BETWEEN span.month AND span.last_month AND pos >= low ORDER BY pos DESC LIMIT 32) newest;
        middle := low;
        WHILE low < high LOOP
            SELECT pos, at INTO probe FROM archive WHERE owner = the_owner AND month BETWEEN span.month AND span.last_month
                AND pos >= middle AND pos < high ORDER BY pos LIMIT 1;
            IF probe.at < since THEN
                low := probe.pos + 1;
            ELSIF FOUND OR middle = low THEN
                high := middle;
            ELSE
                SELECT pos, at INTO probe FROM archive WHERE owner = the_owner AND month BETWEEN span.month AND span.last_month
                    AND pos >= low AND pos < middle ORDER BY pos DESC LIMIT 1;
                high := coalesce(probe.pos, low);
                low := CASE WHEN probe.at < since THEN probe.pos + 1 ELSE low END;
            END IF;
            middle := low + (high - low) / 2;
        END LOOP;
    END LOOP;
    RETURN low;
END $$;

-- The peers after `previous` in order, each with the time of its newest archived row above `low` and below `high`.
CREATE OR REPLACE FUNCTION archive_peers(the_owner bigint, low bigint, high bigint, previous text, wanted bigint)
RETURNS TABLE (name text, newest bigint) LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan SET enable_sort = off SET enable_seqscan = off SET jit = off AS $$
DECLARE
    closed integer := (SELECT closed_below FROM archive_months);
BEGIN
    name := previous;
    WHILE wanted > 0 LOOP
        name := least((SELECT peer FROM archive WHERE owner = the_owner AND month >= closed AND peer > name ORDER BY peer LIMIT 1),
            (SELECT peer FROM archive_span WHERE owner = the_owner AND peer > name ORDER BY peer LIMIT 1));
        EXIT WHEN name IS NULL;
        SELECT at INTO newest FROM archive_scan(the_owner, low, high, true, 1, 1, name) ORDER BY pos DESC LIMIT 1;
        CONTINUE WHEN NOT FOUND;
        RETURN NEXT;
        wanted := wanted - 1;
    END LOOP;
END $$;

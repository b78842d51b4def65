-- first: LOCK TABLE account IN SHARE ROW EXCLUSIVE MODE;
-- first: LOCK TABLE upload IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE api_token, invitation IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE room IN SHARE MODE;
-- first: LOCK TABLE room_occupant IN ACCESS EXCLUSIVE MODE;

INSERT INTO meta (key, value) VALUES ('schema/50/usable_from', '47') ON CONFLICT DO NOTHING;

-- A new database has no retractions that an earlier version has stored without applying them.
INSERT INTO meta (key, value) SELECT 'old_retractions', 'done'::bytea WHERE NOT EXISTS (SELECT 1 FROM account)
    ON CONFLICT DO NOTHING;

-- The channels that include everybody on their host. Quotes within a JSON string are escaped, so no name can match.
CREATE INDEX room_for_everybody ON room (id) WHERE position('"includes_everybody":true'::bytea IN config) > 0;

-- 1 if the last attempt to send the file of this slot has broken off.
ALTER TABLE upload ADD COLUMN is_interrupted smallint NOT NULL DEFAULT 0;

-- 1 if the inviter has created this link, and it was adopted later.
ALTER TABLE invitation ADD COLUMN was_inviters smallint NOT NULL DEFAULT 0;

-- The true hosts and expiry of a token whose creator was removed. Its other columns then have values that version 0.6.0 refuses.
ALTER TABLE api_token ADD COLUMN masked_hosts text;
ALTER TABLE api_token ADD COLUMN masked_expires_at bigint;

-- Who has been sent whose presence in a large room: a client knows the occupants whose `known_below` is above its `arrival`.
ALTER TABLE room_occupant ADD COLUMN arrival bigint NOT NULL DEFAULT 0;
ALTER TABLE room_occupant ADD COLUMN known_below bigint NOT NULL DEFAULT 1;

-- Counts a service's nodes under the lock for its node limit. Unlike a subquery, it sees what was committed while it waited.
CREATE FUNCTION pubsub_locked_count(the_service text) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(hashtextextended(the_service, 0));
    RETURN (SELECT count(*) FROM pubsub_node WHERE service = the_service COLLATE "C");
END $$;

-- The size of a service's items: each node's bytes, plus the change that a busy node has since counted in pubsub_counter.
CREATE OR REPLACE FUNCTION pubsub_service_bytes(the_service text) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT coalesce(sum(bytes), 0)::bigint + coalesce(sum(CASE WHEN item_seq > 100 THEN
            (SELECT c.bytes FROM pubsub_counter c WHERE c.node = n.id ORDER BY c.seq DESC LIMIT 1) END), 0)::bigint
            FROM pubsub_node n WHERE service = the_service);
END $$;

-- Records the maximum age of a locked node's items, and deletes all but the newest items_max. Returns their ids, oldest first.
CREATE OR REPLACE FUNCTION pubsub_retain(the_node bigint, items_max bigint, seconds_max bigint) RETURNS text[]
LANGUAGE plpgsql AS $$
DECLARE
    evicted text[];
    oldest bigint;
    newest bigint;
BEGIN
    IF seconds_max IS NULL THEN
        DELETE FROM pubsub_expiry WHERE node = the_node;
    ELSE
        INSERT INTO pubsub_expiry (node, seconds, version) SELECT id, seconds_max, version FROM pubsub_node WHERE id = the_node
            ON CONFLICT (node) DO UPDATE SET seconds = excluded.seconds, version = excluded.version;
    END IF;
    -- Numbers start at 1, so a node whose newest number is within the limit need not be counted.
    IF (SELECT seq FROM pubsub_item WHERE node = the_node AND seq > 0 ORDER BY seq DESC LIMIT 1) <= items_max THEN
        RETURN '{}';
    END IF;
    -- "seq > 0" makes the planner walk the index by number instead of sorting the items.
    SELECT array_agg(id ORDER BY seq), min(seq), max(seq) INTO evicted, oldest, newest
        FROM (SELECT id, seq FROM pubsub_item WHERE node = the_node AND seq > 0 ORDER BY seq DESC OFFSET items_max) surplus;
    IF evicted IS NOT NULL THEN
        DELETE FROM pubsub_item WHERE node = the_node AND seq BETWEEN oldest AND newest;
    END IF;
    RETURN coalesce(evicted, '{}');
END $$;

-- Stores an item, and applies the retention limits if the node's configuration still has the_version. Returns no row if the node
-- does not exist. With a refusal, nothing has changed. bytes_max limits the size of the service's items, unless it is null.
CREATE OR REPLACE FUNCTION pubsub_publish(
    the_service text, the_node bigint, the_id text, the_publisher text, the_payload bytea, the_time bigint,
    the_version bigint, items_max bigint, seconds_max bigint, bytes_max bigint, replaces_others boolean
) RETURNS TABLE (refusal text, replaced boolean, trimmed text[], has_relations boolean) LANGUAGE plpgsql AS $$
DECLARE
    is_current boolean;
    stored bigint;
    growth bigint := octet_length(the_payload);
BEGIN
    SELECT version = the_version INTO is_current FROM pubsub_node WHERE id = the_node AND service = the_service FOR NO KEY UPDATE;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    IF NOT replaces_others THEN
        -- Publishers are compared by their bare JIDs.
        SELECT 'foreign' INTO refusal FROM pubsub_item
            WHERE node = the_node AND id = the_id AND split_part(publisher, '/', 1) <> split_part(the_publisher, '/', 1);
    END IF;
    IF refusal IS NULL AND bytes_max IS NOT NULL THEN
        stored := pubsub_service_bytes(the_service);
        IF stored + growth > bytes_max THEN
            -- The items that this one replaces or evicts make room. A service that is over its limit may shrink or stay as it is.
            growth := growth - coalesce((SELECT octet_length(payload) FROM pubsub_item WHERE node = the_node AND id = the_id), 0);
            IF is_current THEN
                growth := growth - (SELECT coalesce(sum(size), 0) FROM (SELECT octet_length(payload) AS size FROM pubsub_item
                    WHERE node = the_node AND id <> the_id ORDER BY seq DESC OFFSET greatest(items_max - 1, 0)) surplus);
            END IF;
            IF growth > 0 AND stored + growth > bytes_max THEN
                refusal := 'full';
            END IF;
        END IF;
    END IF;
    IF refusal IS NULL THEN
        DELETE FROM pubsub_item WHERE node = the_node AND id = the_id;
        replaced := FOUND;
        INSERT INTO pubsub_item (node, id, seq, publisher, payload, at)
            VALUES (the_node, the_id, pubsub_next_seq(the_node), the_publisher, the_payload, the_time);
        -- Limits from an earlier version of the configuration could delete too many items.
        trimmed := CASE WHEN is_current THEN pubsub_retain(the_node, items_max, seconds_max) ELSE '{}' END;
        has_relations := EXISTS (SELECT FROM pubsub_affiliation WHERE node = the_node)
            OR EXISTS (SELECT FROM pubsub_subscription WHERE node = the_node);
    END IF;
    RETURN NEXT;
END $$;

-- The next two functions read a few rows for each of many owners, because `archive_scan` would cost more for each owner than all
-- the rest. Their settings make them walk an index: a plan made while a partition was small would scan it for every owner.
--
-- The same as `archive_newest` for each owner. It calls that only if a closed month has a newer row than the open ones.
CREATE OR REPLACE FUNCTION archive_newest_of(owners bigint[]) RETURNS TABLE (owner bigint, pos bigint, at bigint, flags smallint)
LANGUAGE plpgsql STABLE ROWS 100
SET plan_cache_mode = force_generic_plan SET enable_sort = off SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
    closed integer := (SELECT closed_below FROM archive_months);
BEGIN
    RETURN QUERY SELECT u.owner, coalesce(c.pos, n.pos), coalesce(c.at, n.at), coalesce(c.flags, n.flags)
    FROM unnest(owners) u (owner)
    LEFT JOIN LATERAL (SELECT a.pos, a.at, a.flags FROM archive a
        WHERE a.owner = u.owner AND a.month >= closed ORDER BY a.pos DESC LIMIT 1) n ON true
    LEFT JOIN LATERAL (SELECT * FROM archive_newest(u.owner) WHERE EXISTS (SELECT FROM archive_span s
        WHERE s.owner = u.owner AND s.peer = '' AND s.last_pos > coalesce(n.pos, 0)) OFFSET 0) c ON true;
END $$;

-- The number and size of the debts after each owner's stored watermark. An owner with `scan_max` rows or more there is left out.
CREATE OR REPLACE FUNCTION archive_debt_bounds(owners bigint[], scan_max bigint)
RETURNS TABLE (owner bigint, archived_rows bigint, archived_bytes bigint, other_rows bigint, other_bytes bigint)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
    closed integer := (SELECT closed_below FROM archive_months);
BEGIN
    RETURN QUERY SELECT o.owner, t.* FROM unnest(owners) u (owner),
    LATERAL (SELECT w.owner, w.acked_up_to FROM archive_owner w WHERE w.owner = u.owner OFFSET 0) o,
    LATERAL (SELECT count(*) FILTER (WHERE kind = 3), coalesce(sum(size) FILTER (WHERE kind = 3), 0)::bigint,
        count(*) FILTER (WHERE kind = 2), coalesce(sum(size) FILTER (WHERE kind = 2), 0)::bigint
        FROM (SELECT r.* FROM (SELECT closed AS first, 2147483647 AS last UNION ALL SELECT month, month FROM archive_span s
            WHERE s.owner = o.owner AND peer = '' AND last_pos > o.acked_up_to AND month < closed) m,
            LATERAL (SELECT flags & 3 AS kind, CASE WHEN flags & 2 = 2
                THEN coalesce(unpacked_size, octet_length(coalesce(own_bytes, message_bytes(message, month), ''))) END AS size
                FROM archive a WHERE a.owner = o.owner AND month BETWEEN m.first AND m.last AND pos > o.acked_up_to OFFSET 0) r
            LIMIT scan_max) scanned
        HAVING count(*) < scan_max) t;
END $$;

-- The destroyed rooms whose bookmarks may still join automatically. Unlike `room_gone`, a row outlives a new room of that name.
CREATE TABLE destroyed_room (
    room text COLLATE "C" PRIMARY KEY,
    service text COLLATE "C" NOT NULL,
    until bigint NOT NULL
);
INSERT INTO destroyed_room (room, service, until) SELECT name || '@' || service, service, until FROM room_gone;

-- The subscription requests that wait for a place in `pending_request`.
CREATE TABLE waiting_request (
    account bigint NOT NULL REFERENCES account (id) ON DELETE CASCADE,
    sender text COLLATE "C" NOT NULL,
    stanza bytea NOT NULL,
    at bigint NOT NULL,
    PRIMARY KEY (account, sender)
);

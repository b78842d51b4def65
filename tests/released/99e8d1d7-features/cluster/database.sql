--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: account_words(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.account_words() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO account_word SELECT DISTINCT id, 0, word, host
        FROM changed, unnest((string_to_array(translate(localpart, '_-', '..'), '.'))[2:]) word;
    RETURN NULL;
END $$;


--
-- Name: archive_amend(bigint, bigint, bytea, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_amend(the_owner bigint, the_pos bigint, new_bytes bytea, new_peer text) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    earlier bigint;
    latest bigint;
BEGIN
    IF NOT EXISTS (SELECT FROM archive_database) OR NOT EXISTS (SELECT FROM archive_owner WHERE owner = the_owner) THEN
        RETURN;
    ELSIF NOT EXISTS (SELECT FROM archive_placement WHERE owner = the_owner AND the_pos <= reserved_up_to)
        AND NOT EXISTS (SELECT FROM archive_scan(the_owner, the_pos - 1, the_pos + 1, true, 1, 1)) THEN
        RETURN;
    END IF;
    INSERT INTO archive_placement (owner, assigned_at, reserved_up_to) VALUES (the_owner, 0, 0) ON CONFLICT DO NOTHING;
    SELECT amended INTO earlier FROM archive_placement WHERE owner = the_owner FOR UPDATE;
    latest := greatest(earlier + 1, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint);
    UPDATE archive_placement SET version = version + 1, amended = latest, due_at = CASE WHEN database IS NOT NULL THEN 0 END
        WHERE owner = the_owner;
    INSERT INTO archive_amendment AS a VALUES (the_owner, the_pos, latest, new_bytes, new_peer, earlier) ON CONFLICT (owner, pos)
        DO UPDATE SET number = latest, previous = earlier, bytes = coalesce(new_bytes, a.bytes), peer = coalesce(new_peer, a.peer);
    UPDATE archive_discard SET amendment = latest WHERE owner = the_owner AND NOT is_done;
END $$;


--
-- Name: archive_blank(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_blank() RETURNS bytea
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT '<message xmlns="jabber:client"><retracted xmlns="urn:xmpp:message-retract:1"/></message>'::bytea
$$;


--
-- Name: archive_discard_copies(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_discard_copies() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO archive_discard (owner, database, assigned_at, amendment, since)
        SELECT old.owner, name, assigned_at, nullif(old.amended, 0),
        CASE WHEN TG_OP = 'UPDATE' OR EXISTS (SELECT FROM archive_removal WHERE owner = old.owner)
            THEN extract(epoch FROM clock_timestamp()) * 1000000 ELSE 0 END
        FROM (VALUES (old.database, old.assigned_at), (old.next_database, old.next_assigned_at)) v (name, assigned_at)
        WHERE name IS NOT NULL AND name IS DISTINCT FROM new.database AND name IS DISTINCT FROM new.next_database
        ON CONFLICT DO NOTHING;
    DELETE FROM archive_deletion WHERE owner = old.owner AND new.database IS NULL;
    UPDATE archive_amendment SET bytes = archive_blank() WHERE owner = old.owner AND bytes IS NOT NULL AND TG_OP = 'DELETE';
    RETURN NULL;
END $$;


--
-- Name: archive_first_at(bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_first_at(the_owner bigint, since bigint) RETURNS bigint
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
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


--
-- Name: archive_is_erased(bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_is_erased(the_owner bigint) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
    SELECT NOT EXISTS (SELECT FROM archive_owner WHERE owner = the_owner) AND coalesce(
        (SELECT EXISTS (SELECT FROM archive_erasure e WHERE e.name IN (r.name, r.host) AND e.at >= r.at)
            FROM archive_removal r WHERE r.owner = the_owner),
        NOT archive_is_room(the_owner) AND EXISTS (SELECT FROM archive_erasure e WHERE e.at > the_owner - 65536
            AND NOT EXISTS (SELECT FROM archive_removal r WHERE r.name = e.name)))
$$;


--
-- Name: archive_is_room(bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_is_room(the_owner bigint) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT the_owner >> 52 > 0 OR the_owner >> 40 = 1
$$;


SET default_tablespace = '';

--
-- Name: archive; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive (
    owner bigint NOT NULL,
    pos bigint NOT NULL,
    month integer NOT NULL,
    at bigint NOT NULL,
    message bigint,
    flags smallint NOT NULL,
    kind smallint NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    peer_resource text COLLATE pg_catalog."C",
    own_bytes bytea,
    unpacked_size integer,
    words text COLLATE pg_catalog."C"
)
PARTITION BY RANGE (month);


--
-- Name: archive_matching(bigint, integer, integer, integer, text, bigint, bigint, text[], text[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_matching(the_owner bigint, first_month integer, last_month integer, mask integer, resource text, since bigint, until bigint, terms text[], patterns text[]) RETURNS SETOF public.archive
    LANGUAGE sql STABLE
    AS $$
    SELECT * FROM archive WHERE owner = the_owner AND month BETWEEN first_month AND last_month
    AND coalesce(flags & mask = mask AND (resource IS NULL OR peer_resource = resource)
        AND (since IS NULL OR at >= since) AND (until IS NULL OR at <= until)
        AND (terms IS NULL OR (string_to_array(words, ' ') @> terms AND words LIKE ALL (patterns))), false)
$$;


--
-- Name: archive_moved_rows_changed(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_moved_rows_changed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF new.deleted_up_to > old.deleted_up_to THEN
        INSERT INTO archive_deletion VALUES (old.owner, old.deleted_up_to, extract(epoch FROM clock_timestamp()) * 1000000)
            ON CONFLICT (owner, after_pos) DO UPDATE SET at = excluded.at;
    END IF;
    IF new.moved_up_to <= new.deleted_up_to THEN
        new.checksum := 0;
    ELSIF new.checksum = old.checksum AND (new.deleted_up_to, new.moved_up_to) <> (old.deleted_up_to, old.moved_up_to) THEN
        new.checksum := NULL;
    END IF;
    RETURN new;
END $$;


--
-- Name: archive_name(text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_name(text) RETURNS bytea
    LANGUAGE sql STABLE
    AS $_$SELECT sha256(convert_to('97b57edb-0b00-411f-abe0-c2daed9f8db9' || $1, 'UTF8'))$_$;


--
-- Name: archive_newest(bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_newest(the_owner bigint) RETURNS TABLE(pos bigint, at bigint, flags smallint)
    LANGUAGE sql STABLE
    AS $$
    SELECT pos, at, flags FROM archive_scan(the_owner, 0, 9223372036854775807, true, 1) ORDER BY pos DESC LIMIT 1
$$;


--
-- Name: archive_of_removed(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_of_removed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    DELETE FROM archive_span WHERE owner = old.id;
    DELETE FROM archive_placement WHERE owner = old.id;
    RETURN NULL;
END $$;


--
-- Name: archive_peers(bigint, bigint, bigint, text, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_peers(the_owner bigint, low bigint, high bigint, previous text, wanted bigint) RETURNS TABLE(name text, newest bigint)
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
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


--
-- Name: archive_refuse_older_version(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_refuse_older_version() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF current_setting('eider.reads_archive_databases', true) IS DISTINCT FROM 'on'
        AND EXISTS (SELECT FROM archive_placement WHERE database IS NOT NULL) THEN
        RAISE EXCEPTION 'this version of Eider cannot read the messages in archive databases. '
            'Start the newer version, and empty each of them with `eider archive-db drain`';
    END IF;
    RETURN new;
END $$;


--
-- Name: archive_scan(bigint, bigint, bigint, boolean, bigint, integer, text, text, bigint, bigint, bigint[], text[], text[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_scan(the_owner bigint, low bigint, high bigint, is_backward boolean, wanted bigint, mask integer DEFAULT 0, the_peer text DEFAULT NULL::text, resource text DEFAULT NULL::text, since bigint DEFAULT NULL::bigint, until bigint DEFAULT NULL::bigint, positions bigint[] DEFAULT NULL::bigint[], terms text[] DEFAULT NULL::text[], patterns text[] DEFAULT NULL::text[]) RETURNS SETOF public.archive
    LANGUAGE plpgsql STABLE ROWS 20
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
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


--
-- Name: archive_tombstones(bigint[], bigint[], bytea[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_tombstones(owner_ids bigint[], positions bigint[], stanzas bytea[]) RETURNS void
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    one record;
    the_month integer;
    shared bigint;
    months integer[];
    messages bigint[];
BEGIN
    PERFORM FROM archive_owner WHERE owner = ANY (owner_ids) FOR KEY SHARE;
    FOR one IN SELECT * FROM unnest(owner_ids, positions, stanzas) WITH ORDINALITY u (owner, pos, bytes, n) ORDER BY 1, 2 LOOP
        SELECT month INTO the_month FROM archive_scan(one.owner, one.pos - 1, one.pos + 1, true, 1);
        SELECT message INTO shared FROM archive WHERE owner = one.owner AND pos = one.pos AND month = the_month FOR UPDATE;
        UPDATE archive SET own_bytes = one.bytes, message = NULL, unpacked_size = NULL, words = NULL
            WHERE owner = one.owner AND pos = one.pos AND month = the_month;
        months[one.n] := the_month;
        messages[one.n] := shared;
    END LOOP;
    FOR one IN SELECT * FROM unnest(owner_ids, positions, stanzas, months, messages) u (owner, pos, bytes, month, message) LOOP
        IF one.message IS NOT NULL THEN
            UPDATE message SET owners = owners - 1 WHERE id = one.message AND month = one.month;
        END IF;
        UPDATE archive_words SET hashes = NULL WHERE owner = one.owner AND last_pos >= one.pos AND hashes <> ''
            AND after_pos = (SELECT max(after_pos) FROM archive_words WHERE owner = one.owner AND after_pos < one.pos);
        PERFORM archive_amend(one.owner, one.pos, one.bytes, NULL);
    END LOOP;
END $$;


--
-- Name: archive_trim_spans(bigint, text[], bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_trim_spans(the_owner bigint, peers text[], low bigint, high bigint) RETURNS void
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    AS $$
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


--
-- Name: archive_widen_span(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_widen_span() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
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


--
-- Name: count_key_gap(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.count_key_gap() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    UPDATE key_gap SET accounts = accounts - 1 WHERE host = old.host AND missing_keys = old.missing_keys AND old.disabled = 0;
    INSERT INTO key_gap (host, missing_keys, accounts) SELECT new.host, new.missing_keys, 1 WHERE new.missing_keys <> 0 AND new.disabled = 0
        ON CONFLICT (host, missing_keys) DO UPDATE SET accounts = key_gap.accounts + 1;
    RETURN NULL;
END $$;


--
-- Name: host_size_less(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.host_size_less() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    UPDATE host_size SET accounts = accounts - 1 WHERE host = old.host;
    RETURN NULL;
END $$;


--
-- Name: host_size_more(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.host_size_more() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO host_size AS size SELECT host, count(*) FROM changed GROUP BY host
        ON CONFLICT (host) DO UPDATE SET accounts = size.accounts + excluded.accounts;
    RETURN NULL;
END $$;


--
-- Name: message_bytes(bigint, integer); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.message_bytes(the_id bigint, the_month integer) RETURNS bytea
    LANGUAGE plpgsql STABLE STRICT
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    RETURN (SELECT bytes FROM message WHERE id = the_id AND month = the_month);
END $$;


--
-- Name: message_text_has(tsquery); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.message_text_has(terms tsquery) RETURNS boolean
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    RETURN EXISTS (SELECT FROM message_text WHERE words @@ terms);
END $$;


--
-- Name: profile_name_changed(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.profile_name_changed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    new.name_key = NULL;
    RETURN new;
END $$;


--
-- Name: profile_words(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.profile_words() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    DELETE FROM account_word WHERE account = new.account AND from_profile = 1;
    INSERT INTO account_word SELECT DISTINCT id, 1, word, host FROM account, json_array_elements_text(new.words::json) word
        WHERE id = new.account;
    RETURN NULL;
END $$;


--
-- Name: pubsub_count(bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_count(the_node bigint, growth bigint) RETURNS bigint
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    AS $$
DECLARE
    taken bigint;
BEGIN
    UPDATE pubsub_counter SET seq = seq + 1, bytes = bytes + growth
        WHERE ctid = (SELECT ctid FROM pubsub_counter WHERE node = the_node ORDER BY seq DESC LIMIT 1)
        AND seq < reserved_up_to AND reserved_up_to = (SELECT item_seq FROM pubsub_node WHERE id = the_node)
        RETURNING seq INTO taken;
    RETURN taken;
END $$;


--
-- Name: pubsub_end_reservation(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_end_reservation() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF pubsub_count(new.node, 0) IS NOT NULL THEN
        UPDATE pubsub_node SET item_seq = item_seq + 1 WHERE id = new.node;
    END IF;
    RETURN NULL;
END $$;


--
-- Name: pubsub_forget(text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_forget(gone text) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    WITH nobody AS (SELECT 1 WHERE NOT EXISTS
            (SELECT 1 FROM account WHERE host = split_part(gone, '@', 2) AND localpart = split_part(gone, '@', 1))),
        affiliations AS (DELETE FROM pubsub_affiliation WHERE jid = gone AND EXISTS (SELECT 1 FROM nobody)),
        nodes AS (DELETE FROM pubsub_maker WHERE maker = gone AND EXISTS (SELECT 1 FROM nobody))
    -- Its resources too: '0' follows '/'.
    DELETE FROM pubsub_subscription WHERE (jid = gone OR (jid > gone || '/' AND jid < gone || '0'))
        AND EXISTS (SELECT 1 FROM nobody);
END $$;


--
-- Name: pubsub_grow(bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_grow(the_node bigint, growth bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF pubsub_count(the_node, growth) IS NULL THEN
        UPDATE pubsub_node SET bytes = bytes + growth WHERE id = the_node;
    END IF;
END $$;


--
-- Name: pubsub_item_less(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_item_less() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM pubsub_grow(node, -sum(octet_length(payload))) FROM changed GROUP BY node;
    RETURN NULL;
END $$;


--
-- Name: pubsub_item_more(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_item_more() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM pubsub_grow(node, sum(octet_length(payload))) FROM changed GROUP BY node;
    RETURN NULL;
END $$;


--
-- Name: pubsub_next_seq(bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_next_seq(the_node bigint) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
DECLARE
    unreserved bigint;
    taken bigint;
    reserved bigint;
    uncounted bigint;
BEGIN
    SELECT item_seq + 1 INTO unreserved FROM pubsub_node WHERE id = the_node FOR NO KEY UPDATE;
    taken := pubsub_count(the_node, 0);
    IF taken IS NOT NULL THEN
        RETURN taken;
    END IF;
    reserved := CASE WHEN unreserved > 100 THEN 10000 ELSE 0 END;
    DELETE FROM pubsub_counter WHERE node = the_node RETURNING bytes INTO uncounted;
    UPDATE pubsub_node SET item_seq = unreserved + reserved, bytes = bytes + coalesce(uncounted, 0) WHERE id = the_node;
    INSERT INTO pubsub_counter SELECT the_node, unreserved, unreserved + reserved, 0 WHERE reserved > 0;
    RETURN unreserved;
END $$;


--
-- Name: pubsub_of_removed(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_of_removed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM pubsub_forget(old.localpart || '@' || old.host);
    RETURN NULL;
END $$;


--
-- Name: pubsub_subscription_less(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_subscription_less() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    -- In one order: two who end several do not stop each other.
    PERFORM 1 FROM pubsub_size WHERE node IN (SELECT node FROM changed) ORDER BY node FOR UPDATE;
    UPDATE pubsub_size size SET subscriptions = size.subscriptions - s.count FROM
        (SELECT node, count(*) AS count FROM changed GROUP BY node) s WHERE size.node = s.node;
    DELETE FROM pubsub_size WHERE subscriptions = 0 AND node IN (SELECT node FROM changed);
    RETURN NULL;
END $$;


--
-- Name: pubsub_subscription_more(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_subscription_more() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO pubsub_size AS size SELECT node, count(*) FROM changed GROUP BY node
        ON CONFLICT (node) DO UPDATE SET subscriptions = size.subscriptions + excluded.subscriptions;
    RETURN NULL;
END $$;


--
-- Name: refuse_older_version(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.refuse_older_version() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF current_setting('eider.reads_compact', true) IS DISTINCT FROM 'on'
        AND EXISTS (SELECT 1 FROM meta WHERE key = 'compact_archive') THEN
        RAISE EXCEPTION 'this version of Eider cannot read the compact messages that a newer version has stored. '
            'Convert them with unpack-archive.sql, as docs/upgrading.md of the newer version describes';
    END IF;
    RETURN NEW;
END $$;


--
-- Name: room_affiliation_of_removed(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.room_affiliation_of_removed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    DELETE FROM room_affiliation WHERE jid = old.localpart || '@' || old.host;
    RETURN NULL;
END $$;


--
-- Name: upload_of_removed(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.upload_of_removed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    DELETE FROM upload WHERE account = old.id AND stored_at IS NULL;
    UPDATE upload SET expires_at = 0 WHERE account = old.id;
    RETURN NULL;
END $$;


SET default_table_access_method = heap;

--
-- Name: abuse_report; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.abuse_report (
    id text NOT NULL COLLATE pg_catalog."C",
    host text NOT NULL COLLATE pg_catalog."C",
    at bigint NOT NULL,
    reporter text NOT NULL COLLATE pg_catalog."C",
    reported text NOT NULL COLLATE pg_catalog."C",
    reason text NOT NULL COLLATE pg_catalog."C",
    content text NOT NULL COLLATE pg_catalog."C",
    messages text NOT NULL COLLATE pg_catalog."C",
    consent bigint DEFAULT 0 NOT NULL,
    received bigint DEFAULT 0 NOT NULL,
    evidence text DEFAULT ''::text NOT NULL,
    forwarded_at bigint,
    closed_at bigint
);


--
-- Name: account; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account (
    id bigint NOT NULL,
    host text NOT NULL COLLATE pg_catalog."C",
    localpart text NOT NULL COLLATE pg_catalog."C",
    disabled smallint DEFAULT 0 NOT NULL,
    created_at bigint NOT NULL,
    credentials bytea NOT NULL,
    roster_version bigint DEFAULT 0 NOT NULL,
    roster_floor bigint DEFAULT 0 NOT NULL,
    archive_preferences text,
    blocked_version bigint DEFAULT 0 NOT NULL,
    blocked text DEFAULT '[]'::text NOT NULL,
    last_at bigint,
    last_status text,
    source smallint DEFAULT 0 NOT NULL,
    subject text,
    new_since bigint,
    contact_policy text,
    last_login bigint,
    limited_at bigint,
    device_passwords bytea DEFAULT '\x'::bytea NOT NULL,
    oidc_grant bytea DEFAULT '\x'::bytea NOT NULL,
    privacy_lists text,
    missing_keys smallint DEFAULT 0 NOT NULL,
    source_admin smallint DEFAULT 0 NOT NULL,
    policy_exempt smallint DEFAULT 0 NOT NULL
);


--
-- Name: account_id_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.account ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.account_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: account_word; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account_word (
    account bigint NOT NULL,
    from_profile smallint NOT NULL,
    word text NOT NULL COLLATE pg_catalog."C",
    host text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: api_token; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.api_token (
    id text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    scopes text NOT NULL,
    hosts text NOT NULL,
    created_by text NOT NULL,
    created_at bigint NOT NULL,
    expires_at bigint NOT NULL
);


--
-- Name: archive_2026_10; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_2026_10 (
    owner bigint NOT NULL,
    pos bigint NOT NULL,
    month integer NOT NULL,
    at bigint NOT NULL,
    message bigint,
    flags smallint NOT NULL,
    kind smallint NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    peer_resource text COLLATE pg_catalog."C",
    own_bytes bytea,
    unpacked_size integer,
    words text COLLATE pg_catalog."C"
);


--
-- Name: archive_2027_01; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_2027_01 (
    owner bigint NOT NULL,
    pos bigint NOT NULL,
    month integer NOT NULL,
    at bigint NOT NULL,
    message bigint,
    flags smallint NOT NULL,
    kind smallint NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    peer_resource text COLLATE pg_catalog."C",
    own_bytes bytea,
    unpacked_size integer,
    words text COLLATE pg_catalog."C"
);


--
-- Name: archive_2027_02; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_2027_02 (
    owner bigint NOT NULL,
    pos bigint NOT NULL,
    month integer NOT NULL,
    at bigint NOT NULL,
    message bigint,
    flags smallint NOT NULL,
    kind smallint NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    peer_resource text COLLATE pg_catalog."C",
    own_bytes bytea,
    unpacked_size integer,
    words text COLLATE pg_catalog."C"
);


--
-- Name: archive_amendment; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_amendment (
    owner bigint NOT NULL,
    pos bigint NOT NULL,
    number bigint NOT NULL,
    bytes bytea,
    peer text,
    previous bigint
);


--
-- Name: archive_copied; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_copied (
    owner bigint NOT NULL,
    pos bigint NOT NULL,
    month integer NOT NULL,
    at bigint NOT NULL,
    message bigint,
    flags smallint NOT NULL,
    kind smallint NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    peer_resource text COLLATE pg_catalog."C",
    own_bytes bytea,
    unpacked_size integer,
    words text COLLATE pg_catalog."C"
);


--
-- Name: archive_database; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_database (
    name text NOT NULL COLLATE pg_catalog."C",
    id text DEFAULT gen_random_uuid() NOT NULL,
    generation bigint DEFAULT 0 NOT NULL,
    revisit_after bigint,
    is_draining boolean DEFAULT false NOT NULL,
    next_generation bigint,
    reconciled_at bigint DEFAULT 0 NOT NULL
);


--
-- Name: archive_default; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_default (
    owner bigint NOT NULL,
    pos bigint NOT NULL,
    month integer NOT NULL,
    at bigint NOT NULL,
    message bigint,
    flags smallint NOT NULL,
    kind smallint NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    peer_resource text COLLATE pg_catalog."C",
    own_bytes bytea,
    unpacked_size integer,
    words text COLLATE pg_catalog."C"
);


--
-- Name: archive_deletion; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_deletion (
    owner bigint NOT NULL,
    after_pos bigint NOT NULL,
    at bigint NOT NULL
);


--
-- Name: archive_discard; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_discard (
    owner bigint NOT NULL,
    assigned_at bigint NOT NULL,
    database text NOT NULL COLLATE pg_catalog."C",
    is_done boolean DEFAULT false NOT NULL,
    since bigint DEFAULT 0 NOT NULL,
    amendment bigint
);


--
-- Name: archive_erasure; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_erasure (
    at bigint NOT NULL,
    name bytea NOT NULL,
    rooms bytea
);


--
-- Name: archive_months; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_months (
    id boolean DEFAULT true NOT NULL,
    tracked_below integer DEFAULT 0 NOT NULL,
    closed_below integer DEFAULT 0 NOT NULL,
    CONSTRAINT archive_months_check CHECK ((closed_below <= tracked_below)),
    CONSTRAINT archive_months_id_check CHECK (id)
);


--
-- Name: archive_owner; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_owner (
    owner bigint NOT NULL,
    pos_floor bigint DEFAULT 0 NOT NULL,
    acked_up_to bigint DEFAULT 0 NOT NULL,
    acked_above bytea DEFAULT '\x'::bytea NOT NULL
)
WITH (fillfactor='70');


--
-- Name: archive_placement; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_placement (
    owner bigint NOT NULL,
    version bigint DEFAULT 0 NOT NULL,
    assigned_at bigint NOT NULL,
    deleted_up_to bigint DEFAULT 0 NOT NULL,
    moved_up_to bigint DEFAULT 0 NOT NULL,
    copied_up_to bigint DEFAULT 0 NOT NULL,
    reserved_up_to bigint NOT NULL,
    oldest_moved_at bigint DEFAULT 0 NOT NULL,
    newest_moved_at bigint DEFAULT 0 NOT NULL,
    copied_at bigint DEFAULT 0 NOT NULL,
    amended bigint DEFAULT 0 NOT NULL,
    next_assigned_at bigint DEFAULT 0 NOT NULL,
    next_copied_up_to bigint DEFAULT 0 NOT NULL,
    due_at bigint,
    is_missing boolean DEFAULT false NOT NULL,
    database text COLLATE pg_catalog."C",
    next_database text COLLATE pg_catalog."C",
    checksum bigint DEFAULT 0,
    CONSTRAINT archive_placement_check CHECK (((moved_up_to <= copied_up_to) AND (copied_up_to <= reserved_up_to) AND ((database IS NOT NULL) OR (moved_up_to = 0))))
);


--
-- Name: archive_removal; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_removal (
    owner bigint NOT NULL,
    at bigint NOT NULL,
    name bytea,
    host bytea NOT NULL
);


--
-- Name: archive_span; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_span (
    owner bigint NOT NULL,
    first_pos bigint NOT NULL,
    last_pos bigint NOT NULL,
    first_at bigint NOT NULL,
    month integer NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: archive_words; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_words (
    owner bigint NOT NULL,
    after_pos bigint NOT NULL,
    last_pos bigint NOT NULL,
    hashes bytea
)
WITH (toast_tuple_target='8160');
ALTER TABLE ONLY public.archive_words ALTER COLUMN hashes SET STORAGE EXTERNAL;


--
-- Name: audit_entry; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.audit_entry (
    id text NOT NULL COLLATE pg_catalog."C",
    at bigint NOT NULL,
    host text COLLATE pg_catalog."C",
    caller text NOT NULL,
    front_end text NOT NULL,
    address text,
    operation text NOT NULL,
    arguments text NOT NULL,
    outcome text,
    detail text
);


--
-- Name: captcha_attempt; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.captcha_attempt (
    id text NOT NULL COLLATE pg_catalog."C",
    expires_at bigint NOT NULL
);


--
-- Name: client; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.client (
    account bigint NOT NULL,
    id text NOT NULL COLLATE pg_catalog."C",
    software text NOT NULL,
    device text NOT NULL,
    resource text NOT NULL COLLATE pg_catalog."C",
    first_seen bigint NOT NULL,
    last_seen bigint NOT NULL,
    keys_fingerprint bigint NOT NULL,
    token_expiry bigint,
    previous_expiry bigint
);


--
-- Name: cluster_founding; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.cluster_founding (
    only_row boolean DEFAULT true NOT NULL,
    cluster bytea NOT NULL,
    founder bigint NOT NULL,
    CONSTRAINT cluster_founding_only_row_check CHECK (only_row)
);


--
-- Name: console_logout; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.console_logout (
    session text NOT NULL COLLATE pg_catalog."C",
    expires_at bigint NOT NULL
);


--
-- Name: conversation_cache; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.conversation_cache (
    account bigint NOT NULL,
    list bytea NOT NULL
);
ALTER TABLE ONLY public.conversation_cache ALTER COLUMN list SET STORAGE EXTERNAL;


--
-- Name: erasure; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.erasure (
    entry text NOT NULL COLLATE pg_catalog."C",
    is_due smallint NOT NULL
);


--
-- Name: group_account; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.group_account (
    account bigint NOT NULL,
    changed bigint DEFAULT 1 NOT NULL,
    applied bigint DEFAULT 0 NOT NULL,
    rooms text DEFAULT '[]'::text NOT NULL
);


--
-- Name: group_member; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.group_member (
    host text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    localpart text NOT NULL COLLATE pg_catalog."C",
    account bigint
);


--
-- Name: group_viewer; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.group_viewer (
    host text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    viewer text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: hook_event; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.hook_event (
    id bigint NOT NULL,
    queue text NOT NULL COLLATE pg_catalog."C",
    at bigint NOT NULL,
    size bigint NOT NULL,
    event text NOT NULL,
    subject text NOT NULL,
    body bytea NOT NULL
);


--
-- Name: hook_event_id_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.hook_event ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.hook_event_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: host_policy; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.host_policy (
    host text NOT NULL COLLATE pg_catalog."C",
    contact_policy text NOT NULL
);


--
-- Name: host_size; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.host_size (
    host text NOT NULL COLLATE pg_catalog."C",
    accounts bigint NOT NULL
);


--
-- Name: idempotency_key; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.idempotency_key (
    caller text NOT NULL COLLATE pg_catalog."C",
    id bytea NOT NULL,
    request bytea NOT NULL,
    started_at bigint NOT NULL,
    response bytea
);


--
-- Name: imported_id; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.imported_id (
    owner bigint NOT NULL,
    id text NOT NULL COLLATE pg_catalog."C",
    pos bigint NOT NULL
);


--
-- Name: imported_mark; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.imported_mark (
    owner bigint NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    digest bytea NOT NULL,
    pass bigint NOT NULL
);


--
-- Name: imported_owner; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.imported_owner (
    owner bigint NOT NULL,
    next_pos bigint NOT NULL
);


--
-- Name: invitation; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.invitation (
    id text NOT NULL COLLATE pg_catalog."C",
    kind smallint NOT NULL,
    host text NOT NULL COLLATE pg_catalog."C",
    localpart text COLLATE pg_catalog."C",
    account bigint,
    inviter text,
    created_at bigint NOT NULL,
    expires_at bigint NOT NULL,
    state smallint DEFAULT 0 NOT NULL,
    contact text,
    extra_uses bigint DEFAULT 0 NOT NULL,
    note text,
    created_by text COLLATE pg_catalog."C",
    creator_account bigint,
    creator_token text COLLATE pg_catalog."C"
);


--
-- Name: invitation_group; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.invitation_group (
    invitation text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    host text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: key_gap; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.key_gap (
    host text NOT NULL COLLATE pg_catalog."C",
    missing_keys smallint NOT NULL,
    accounts bigint NOT NULL
);


--
-- Name: member_address; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.member_address (
    member bigint NOT NULL,
    address text NOT NULL,
    seen_at timestamp with time zone NOT NULL,
    cluster bytea
);


--
-- Name: member_fence; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.member_fence (
    cluster bytea NOT NULL,
    run bigint NOT NULL,
    dead boolean DEFAULT false NOT NULL
);


--
-- Name: message; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.message (
    month integer NOT NULL,
    id bigint NOT NULL,
    owners smallint NOT NULL,
    bytes bytea NOT NULL
)
PARTITION BY RANGE (month);


--
-- Name: message_2026_10; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.message_2026_10 (
    month integer NOT NULL,
    id bigint NOT NULL,
    owners smallint NOT NULL,
    bytes bytea NOT NULL
);


--
-- Name: message_2027_01; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.message_2027_01 (
    month integer NOT NULL,
    id bigint NOT NULL,
    owners smallint NOT NULL,
    bytes bytea NOT NULL
);


--
-- Name: message_2027_02; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.message_2027_02 (
    month integer NOT NULL,
    id bigint NOT NULL,
    owners smallint NOT NULL,
    bytes bytea NOT NULL
);


--
-- Name: message_block; Type: SEQUENCE; Schema: public; Owner: -
--

CREATE SEQUENCE public.message_block
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;


--
-- Name: message_copied; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.message_copied (
    month integer NOT NULL,
    id bigint NOT NULL,
    owners smallint NOT NULL,
    bytes bytea NOT NULL
);


--
-- Name: message_default; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.message_default (
    month integer NOT NULL,
    id bigint NOT NULL,
    owners smallint NOT NULL,
    bytes bytea NOT NULL
);


--
-- Name: message_text; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.message_text (
    message bigint NOT NULL,
    content text NOT NULL,
    words tsvector GENERATED ALWAYS AS (array_to_tsvector(string_to_array(content, ' '::text))) STORED NOT NULL
);


--
-- Name: meta; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.meta (
    key text NOT NULL COLLATE pg_catalog."C",
    value bytea NOT NULL
);


--
-- Name: metric_history; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.metric_history (
    step bigint NOT NULL,
    at bigint NOT NULL,
    member text NOT NULL,
    seconds bigint NOT NULL,
    content text NOT NULL
);


--
-- Name: outbox; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.outbox (
    seq bigint NOT NULL,
    host text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C",
    at bigint NOT NULL,
    bytes bytea NOT NULL
);


--
-- Name: pending_request; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pending_request (
    account bigint NOT NULL,
    sender text NOT NULL COLLATE pg_catalog."C",
    stanza bytea NOT NULL,
    at bigint NOT NULL
);


--
-- Name: private_xml; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.private_xml (
    account bigint NOT NULL,
    namespace text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    xml text NOT NULL
);


--
-- Name: profile; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.profile (
    account bigint NOT NULL,
    name text,
    email text,
    phone text,
    photo bytea,
    words text NOT NULL,
    published text,
    name_key text COLLATE pg_catalog."C"
);


--
-- Name: pubsub_affiliation; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_affiliation (
    node bigint NOT NULL,
    jid text NOT NULL COLLATE pg_catalog."C",
    state text NOT NULL,
    options bytea NOT NULL
);


--
-- Name: pubsub_child; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_child (
    node bigint NOT NULL,
    collection bigint NOT NULL
);


--
-- Name: pubsub_counter; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_counter (
    node bigint NOT NULL,
    seq bigint NOT NULL,
    reserved_up_to bigint NOT NULL,
    bytes bigint NOT NULL
);


--
-- Name: pubsub_event; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_event (
    node bigint NOT NULL,
    seq bigint NOT NULL,
    message bytea NOT NULL,
    told text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: pubsub_expiry; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_expiry (
    node bigint NOT NULL,
    seconds bigint NOT NULL,
    version bigint NOT NULL
);


--
-- Name: pubsub_gone; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_gone (
    node bigint NOT NULL
);


--
-- Name: pubsub_item; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_item (
    node bigint NOT NULL,
    id text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    publisher text NOT NULL,
    payload bytea NOT NULL,
    at bigint NOT NULL
);


--
-- Name: pubsub_maker; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_maker (
    node bigint NOT NULL,
    maker text NOT NULL COLLATE pg_catalog."C",
    service text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: pubsub_node; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_node (
    id bigint NOT NULL,
    service text NOT NULL COLLATE pg_catalog."C",
    node text NOT NULL COLLATE pg_catalog."C",
    config bytea NOT NULL,
    version bigint DEFAULT 1 NOT NULL,
    created_at bigint NOT NULL,
    item_seq bigint DEFAULT 0 NOT NULL,
    bytes bigint DEFAULT 0 NOT NULL
);


--
-- Name: pubsub_node_id_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.pubsub_node ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pubsub_node_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: pubsub_size; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_size (
    node bigint NOT NULL,
    subscriptions bigint NOT NULL
);


--
-- Name: pubsub_subscription; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pubsub_subscription (
    node bigint NOT NULL,
    jid text NOT NULL COLLATE pg_catalog."C",
    subid text NOT NULL COLLATE pg_catalog."C",
    state text NOT NULL,
    options bytea NOT NULL,
    since bigint DEFAULT 0 NOT NULL,
    ends_at bigint
);


--
-- Name: push_due; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.push_due (
    account bigint NOT NULL,
    device bigint NOT NULL,
    at bigint NOT NULL,
    summary text NOT NULL
);


--
-- Name: push_registration; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.push_registration (
    account bigint NOT NULL,
    device bigint NOT NULL,
    resource text NOT NULL,
    request text NOT NULL,
    enabled_at bigint NOT NULL,
    refusals bigint NOT NULL
);


--
-- Name: removed_account; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.removed_account (
    id bigint NOT NULL
);


--
-- Name: resend_key; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.resend_key (
    account bigint NOT NULL,
    at bigint NOT NULL,
    key bytea NOT NULL
);


--
-- Name: room; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.room (
    id bigint NOT NULL,
    service text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    config bytea NOT NULL,
    subject bytea NOT NULL,
    public smallint NOT NULL,
    persistent smallint NOT NULL,
    created_at bigint NOT NULL,
    vcard text
);


--
-- Name: room_affiliation; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.room_affiliation (
    room bigint NOT NULL,
    jid text NOT NULL COLLATE pg_catalog."C",
    affiliation text NOT NULL,
    nick text,
    reason text,
    hats text DEFAULT ''::text NOT NULL,
    since bigint DEFAULT 0 NOT NULL,
    nodes bigint,
    subscribed_after bigint DEFAULT 0 NOT NULL,
    delivered bigint DEFAULT 0 NOT NULL
);


--
-- Name: room_gone; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.room_gone (
    service text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    until bigint NOT NULL,
    address text,
    reason text
);


--
-- Name: room_id_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.room ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.room_id_seq
    START WITH 1099511627776
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: room_occupant; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.room_occupant (
    room bigint NOT NULL,
    jid text NOT NULL COLLATE pg_catalog."C",
    nick text NOT NULL,
    role text NOT NULL,
    presence bytea NOT NULL,
    heard bigint NOT NULL,
    live smallint NOT NULL
);


--
-- Name: roster; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.roster (
    account bigint NOT NULL,
    jid text NOT NULL COLLATE pg_catalog."C",
    name text,
    contact_groups text DEFAULT '[]'::text NOT NULL,
    subscription smallint DEFAULT 0 NOT NULL,
    ask smallint DEFAULT 0 NOT NULL,
    approved smallint DEFAULT 0 NOT NULL,
    hidden smallint DEFAULT 0 NOT NULL,
    version bigint NOT NULL,
    shared text
);


--
-- Name: roster_removed; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.roster_removed (
    account bigint NOT NULL,
    jid text NOT NULL COLLATE pg_catalog."C",
    version bigint NOT NULL
);


--
-- Name: saved_session; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.saved_session (
    id text NOT NULL COLLATE pg_catalog."C",
    account bigint NOT NULL,
    state bytea NOT NULL,
    expires_at bigint NOT NULL
);


--
-- Name: schema_migration; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.schema_migration (
    version bigint NOT NULL,
    at timestamp with time zone DEFAULT now()
);


--
-- Name: search_entry; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.search_entry (
    account bigint NOT NULL,
    is_listed smallint NOT NULL,
    card text NOT NULL,
    words text NOT NULL
);


--
-- Name: session_record; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.session_record (
    account bigint NOT NULL,
    resource text NOT NULL COLLATE pg_catalog."C",
    bare text NOT NULL COLLATE pg_catalog."C",
    directed text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: shared_group; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.shared_group (
    host text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    from_directory smallint NOT NULL,
    room text,
    room_id bigint,
    entry_id text,
    contact_policy text
);


--
-- Name: stored_host; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.stored_host (
    name text NOT NULL COLLATE pg_catalog."C",
    state smallint NOT NULL,
    options text NOT NULL
);


--
-- Name: stranger; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.stranger (
    account bigint NOT NULL,
    jid text NOT NULL COLLATE pg_catalog."C",
    host text NOT NULL COLLATE pg_catalog."C",
    at bigint NOT NULL,
    state bigint NOT NULL,
    messages bigint NOT NULL
);


--
-- Name: transfer; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.transfer (
    id text NOT NULL COLLATE pg_catalog."C",
    host text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    peer text NOT NULL,
    month bigint NOT NULL,
    started_at bigint NOT NULL,
    updated_at bigint NOT NULL,
    bytes bigint NOT NULL,
    charged bigint NOT NULL,
    outcome text
);


--
-- Name: transfer_usage; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.transfer_usage (
    month bigint NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    host text NOT NULL COLLATE pg_catalog."C",
    bytes bigint NOT NULL,
    transfers bigint NOT NULL
);


--
-- Name: upload; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.upload (
    id text NOT NULL COLLATE pg_catalog."C",
    account bigint NOT NULL,
    host text NOT NULL,
    name text NOT NULL,
    content_type text,
    size bigint NOT NULL,
    purpose smallint NOT NULL,
    made_at bigint NOT NULL,
    stored_at bigint,
    expires_at bigint NOT NULL
);


--
-- Name: vcard; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.vcard (
    account bigint NOT NULL,
    xml text NOT NULL,
    photo_hash text NOT NULL
);


--
-- Name: archive_2026_10; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive ATTACH PARTITION public.archive_2026_10 FOR VALUES FROM (24321) TO (24322);


--
-- Name: archive_2027_01; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive ATTACH PARTITION public.archive_2027_01 FOR VALUES FROM (24324) TO (24325);


--
-- Name: archive_2027_02; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive ATTACH PARTITION public.archive_2027_02 FOR VALUES FROM (24325) TO (24326);


--
-- Name: archive_copied; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive ATTACH PARTITION public.archive_copied FOR VALUES FROM (0) TO (1);


--
-- Name: archive_default; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive ATTACH PARTITION public.archive_default DEFAULT;


--
-- Name: message_2026_10; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message ATTACH PARTITION public.message_2026_10 FOR VALUES FROM (24321) TO (24322);


--
-- Name: message_2027_01; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message ATTACH PARTITION public.message_2027_01 FOR VALUES FROM (24324) TO (24325);


--
-- Name: message_2027_02; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message ATTACH PARTITION public.message_2027_02 FOR VALUES FROM (24325) TO (24326);


--
-- Name: message_copied; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message ATTACH PARTITION public.message_copied FOR VALUES FROM (0) TO (1);


--
-- Name: message_default; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message ATTACH PARTITION public.message_default DEFAULT;


--
-- Data for Name: abuse_report; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: account; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.account VALUES (1791091332218885, 'localhost', 'paul', 0, 1791091332234381, '\x010100001000001036ecb2d01d97b4e9f45b3be670befe6500142feac68437b07e63414329be56bc528d7d6a17a9001443430460912a4db3e8750fa3aeb28cc3e386fc4601000010000010bd8d714d508005e12fee9c3c6f2c262900208ca61aaa3516fa2aebdf232a36b8aa633d56468fe814a2a593945dcb84675f84002081525477b88b94fa1d8d142df0a18caf4eaee7a0178f5e4f0be73f68310a59cc01000010000010569645309ccffedbc40f2e770563bcfb00403a0f8cfa7638f69801622b334abc904fc2417120b54795b88cd22174754df867f3f4cc4d75fa8fb30c709121b338481214ee0beed52d7da94fbcc561603fa60200400ec97e460e49528c384b6a3a21c96fe51c0d1a1a07d05d43c7ed0427b116e1e7ceabaea873c84ca6e498d7e4d7d520e0dbfa416cd8c78ab14bb04283a452047a', 0, 0, NULL, 0, '[]', 1798867352706642, '', 0, NULL, NULL, NULL, 1798867347113426, NULL, '\x01e986ff352309bd270006640f718c2e980006640f718c2e98000000000000000550686f6e65000000000000013a010100001000001036ecb2d01d97b4e9f45b3be670befe65001440b2b819d3c36eb70bd328612e7af9d8ed071e730014b606cb3b8fca835d18c01e0ccbdd6942e4b915a101000010000010bd8d714d508005e12fee9c3c6f2c26290020820dcb6df1b6688385099a32d73e2baee16701f60fb1cc138046212feb94f7520020477b508e59f4d68dabb4602739b075f81f146c41c6476e188d7ed50446643bae01000010000010569645309ccffedbc40f2e770563bcfb00401e8fd443fdaf6421ebe94a552a39b3f31a5a19c16d811f369e61d9afc0d6565f4807cb149824461560be790a21632d2c979fe18223a61964866496f25980d9c00040800f6bace46d9ee78031da8068dd2e842d67c626b617aec922f3c3c4d320a9abca2e1d127b986ce9134625373d2831f40d537f6bd31db26847762b90c868ef0c', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1791091331891201, 'localhost', 'anna', 0, 1791091331892383, '\x0101000010000010b5f08ccb357f78441d0ebdb94f0b73e50014f70efa9d76e649bcf0786d56c233a46ee9950fff001461db35aca01b39d21cf4e1dd7d525cc12dc6a5e4010000100000105af83fd1f3a5c27bf26f050231e408a800203d06674dabbc44ac7c2c6e9fc41d939efda9b4f276cfb95009613218b9e07edf0020aeeeddbac38fe3287561c57dba87701671339cf4ddd2e36c09c3862245369359010000100000106d5bde8a72579ec69dc724290f46b7650040cb1731dfd02a9474c97ccc69ceed8fd9123972652bbe62a281b8e0eab28c87af770bb857ce40d8a65736b22455e1579fa79a68211c21aea2db60baa835ef607c0040b3dbec86ddf869144358a14066b701f33bf509421fa275377e2f4a02a3e35b07d52efa5d8bc4f13e0210944f102b495c08a76c0ddcccf45865113974b3d6d430', 0, 0, NULL, 0, '[]', 1798867352438947, '', 0, NULL, NULL, NULL, 1798867346547069, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1791091332022275, 'localhost', 'carl', 0, 1791091332078146, '\x01010000100000104417e70ff86942d660a272a1197e3e6e0014abaf2024043c50cdb9ca94ac0e8f5348293a0774001434b92d665d46bd83c9ab55d3f5017134b431b90c010000100000105a1d64c0730568e6ea31d2ceeacf65160020a331f3cf6b0f3593bab9effd2d5f5b125d764f66468ef210fc2608e75f904a99002049ffa2b9e5998eac151a3ea9102f101b7b956433fec5cc3cb8681b15df8692d9010000100000101bc87c23be2dbc9167183dfb6986c18600403a074ef026354d9e45777f9199c65d6c92ec71d8e7e1f9af5b56cf1953f076b3e29558318d3a2cca7e78eb4e32b134dc8f91e8cf1e3c0d1f797900ad075279590040a50da801daf35004b423a560462660b5909737d0de8622193ce896f20cb42c05ba8b4a0461eb34462eddb04680ca036e407756351971d04c0aa7a67a6bb2f357', 0, 0, NULL, 0, '[]', 1798867352445818, '', 0, NULL, NULL, NULL, 1798867346867844, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1791091331956738, 'localhost', 'bert', 0, 1791091331994548, '\x0101000010000010600992fa57fcf2f15f550729af5a73c2001451994eecad7a5da53551ea0d7ad88cf4b9df99bb0014a0724821eaa225f8f56c341fac994a52a26f84c4010000100000101f45261d40cb948092ff43fbdecb8ae00020c03d301d72a15ea0d5638e5992457421f8817371652b709781ba8083bc14dc740020beb014486eb3e67c70650ff850c96cb952bed819ef668a38a76c9f18d626924801000010000010430a35b54b0bad7ff3d5b01c6e0a165800405a09715cb1f6a08dc73903cef7930b0e856f95d3560395a92d7aaba4b57de6d39fa04c437c21f4abc0a1d0b1ea494108ed8345032708527f10a0ccdf9666713d004052ff16477c3a8621aacbe31760124a8c96fdcf155196b73c8f410614adaf41f35ef82bca4219d5fe3f4ea01727679f8b6038167590b3b4e3c538d8a6d3e9189f', 0, 0, NULL, 0, '[]', 1798867352442455, '', 0, NULL, NULL, NULL, 1798867346719634, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1791091332153348, 'localhost', 'dora', 0, 1791091332162864, '\x0101000010000010c8cfb3c70b2c9e7a07c3f27955feb5c8001413e965adae665c72ef6f196b96fbea507d535f0e00148095c2c881d3a58bb410af7da14276c0e523766201000010000010816152e3ae5901e539b6cb24ea085716002051a229267ed76d1c09634dd2762e4b1c04e9206fa691e9decd91dcc829fd48990020605f025d24a83f69aa540278e1ee7d05367227c58c7ba3ed8c14b79c5e9fa33e010000100000103b08d2c4a5dc50e3e9cec3090e3949610040ae3c30a7b66de5b8aa5e1c09b08454cc9e7323d2a309f9b62133773675ce532f1fdacd5592da7db93e0b213492609efc73cad0aab639bdb260148b6878ac953100407690a4fb7b8e737c093d239d29d40e6c919c875a693e3afd3e1724d0692adce1a79eacc51ac7d9311c7fe94bc37ec4c1b99b73d56a4cbc72fff8055f22784e91', 0, 0, NULL, 0, '[]', 1798867352453848, '', 0, NULL, NULL, NULL, 1798867347011645, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1798867352944649, 'eider.example', 'valid', 0, 1798867352944926, '\x01000000', 0, 0, NULL, 0, '[]', 1798867352989009, '', 6, 'eider-source:jwt:valid', NULL, NULL, 1798867352960604, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1798867353010186, 'eider.example', 'revoked', 0, 1798867353044413, '\x01000000', 0, 0, NULL, 0, '[]', 1798867353094320, '', 6, 'eider-source:jwt:revoked', NULL, NULL, 1798867353054017, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1791091332284422, 'localhost', 'rita', 0, 1791091332287393, '\x0101000010000010fab10bc49b6c107d845c03501b9230720014ac266d297ce5c7e2de2d552cec73871bfafaee620014183e0845ce39bd58fe2b58d93d7e8f2f7d7cbd570100001000001084ab81eec69d44218535cd082c9354360020bfce8a28ba9873a9af87a54ede2a1f98961efe94bf027368b7fc9519c01008bf00206457a4eb238c8fdbb957a84c36e054a34294f9707a8eb9cf69531dea8dbf1622010000100000108e5d611c0dba53d0d74085f81b6eddfc0040b2371ce3aeffc2f188cdf0148c8898496346d7f25824f9780b2e2eb1aaefa63d44c6ed062e2f75579599165c54abe76b84faf1963a4cb9ae6b70d517a03776c40040ad00d80a4e7746ed789cc7d28efde712fc588fe3a2d460925a63a7555199edbd9b3ab187011eaa2974a7ff3e7544b3d81768fe9d656b2597cee91f5c049789c4', 0, 0, NULL, 0, '[]', 1798867352460555, '', 0, NULL, NULL, NULL, 1798867347215887, NULL, '\x', '\x', NULL, 0, 0, 0);


--
-- Data for Name: account_word; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.account_word VALUES (1791091331956738, 1, 'bert', 'localhost');
INSERT INTO public.account_word VALUES (1791091331956738, 1, 'müller', 'localhost');
INSERT INTO public.account_word VALUES (1791091331956738, 1, 'muller', 'localhost');


--
-- Data for Name: api_token; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.api_token VALUES ('sm_AIZVmmEdDvYKku85-svZacfoWCXo_jsEozjuzHTU', 'backend', 'all', '', 'system user', 1798867355134444, 4102444800000000);


--
-- Data for Name: archive_2026_10; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_2026_10 VALUES (1791091331956738, 1791091332935087, 24321, 1791091333277267, NULL, 11, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d39273e011832206f6c64204772c3bcc39f65011a', 112, '2 grüße old');
INSERT INTO public.archive_2026_10 VALUES (1791091332153348, 1791091332955107, 24321, 1791091333325144, NULL, 5, 1, 'anna@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d3130273e01183220666f72676f7474656e011a', 111, '2 forgotten');
INSERT INTO public.archive_2026_10 VALUES (1791091331891201, 1791091332934768, 24321, 1791091333325144, NULL, 19, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d3130273e01183220666f72676f7474656e011a', 111, '2 forgotten');
INSERT INTO public.archive_2026_10 VALUES (1791091332022275, 1791091333002659, 24321, 1791091333369394, NULL, 5, 1, 'rita@localhost', NULL, '\x01016361726c406c6f63616c686f73742f6465736b27011501087269746106130a2701096d3131273e01183220636c6561726564011a', 109, '2 cleared');
INSERT INTO public.archive_2026_10 VALUES (6294690960834560, 1791091333830339, 24321, 1791091333845268, NULL, 1, 2, 'bert@localhost', 'desk', '\x01017472697040636f6e666572656e63652e6c6f63616c686f73742f4265727427011601097472697031273e01187472697020310119014601470109050479e07873c172edf14ff2b43479752d4d4951272f3e0106', 177, '1 trip');


--
-- Data for Name: archive_2027_01; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_2027_01 VALUES (6294690960834560, 1798867347379264, 24324, 1798867347344773, NULL, 1, 2, 'bert@localhost', 'desk', '\x01017472697040636f6e666572656e63652e6c6f63616c686f7374270116010972657472616374732d4f7a796963494d67636b466d75356352783034333067273e0139013a010905053b3ca2708320724166bb9711c74e373067273e3c6d6f6465726174656401106d6573736167652d6d6f6465726174653a3127010a060f192f42657274273e014601470109050479e07873c172edf14ff2b43479752d4d4951272f3e3c2f6d6f646572617465643e3c2f726574726163743e3c6170706c792d746f011066617374656e3a302701090690443027010a06db217265747261637401106d6573736167652d726574726163743a30272f3e3c2f6d6f646572617465643e3c2f6170706c792d746f3e0106', 571, NULL);
INSERT INTO public.archive_2027_01 VALUES (1791091331956738, 1798867347461429, 24324, 1798867347441313, NULL, 5, 1, 'anna@localhost', NULL, '\x010162657274406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d3133273e01186669727374011a', 105, 'first');
INSERT INTO public.archive_2027_01 VALUES (1791091331891201, 1798867347461261, 24324, 1798867347441313, NULL, 3, 1, 'bert@localhost', 'desk', '\x010162657274406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d3133273e01186669727374011a', 105, 'first');
INSERT INTO public.archive_2027_01 VALUES (1791091331956738, 1798867347461430, 24324, 1798867347474655, NULL, 5, 1, 'anna@localhost', NULL, '\x010162657274406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d3134273e01187365636e6f64011a', 106, 'secnod');
INSERT INTO public.archive_2027_01 VALUES (1791091331891201, 1798867347461262, 24324, 1798867347474655, NULL, 11, 1, 'bert@localhost', 'desk', '\x010162657274406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d3134273e01187365636e6f64011a', 106, 'secnod');
INSERT INTO public.archive_2027_01 VALUES (1791091331956738, 1798867347461431, 24324, 1798867347521342, NULL, 5, 1, 'anna@localhost', NULL, '\x010162657274406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d3135273e01187365636f6e6401190137013801096d3134272f3e0106', 160, 'second');
INSERT INTO public.archive_2027_01 VALUES (1791091331891201, 1798867347461263, 24324, 1798867347521342, NULL, 11, 1, 'bert@localhost', 'desk', '\x010162657274406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d3135273e01187365636f6e6401190137013801096d3134272f3e0106', 160, 'second');
INSERT INTO public.archive_2027_01 VALUES (6294690961096706, 1798867347797767, 24324, 1798867347796684, NULL, 1, 2, 'bert@localhost', 'desk', '\x0101636c756240636f6e666572656e63652e6c6f63616c686f73742f426572742701160109636c756230273e0118636c75622030011901460147010905052aff144341ef504ba2b52e2868d4487551272f3e0106', 177, '0 club');
INSERT INTO public.archive_2027_01 VALUES (1791091332022275, 1798867347852370, 24324, 1798867347851220, NULL, 5, 1, 'anna@localhost', NULL, '\x01016361726c406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d3136273e01186d75746564011a', 105, 'muted');
INSERT INTO public.archive_2027_01 VALUES (1791091331891201, 1798867347461264, 24324, 1798867347851220, NULL, 11, 1, 'carl@localhost', 'desk', '\x01016361726c406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d3136273e01186d75746564011a', 105, 'muted');
INSERT INTO public.archive_2027_01 VALUES (1791091331891201, 1798867347461265, 24324, 1798867347897182, NULL, 13, 1, 'paul@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501087061756c06130a2701096d3137273e01186d61726b6564011a', 106, 'marked');
INSERT INTO public.archive_2027_01 VALUES (1791091332218885, 1798867347905642, 24324, 1798867347897182, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501087061756c06130a2701096d3137273e01186d61726b6564011a', 106, 'marked');
INSERT INTO public.archive_2027_01 VALUES (6294690960834560, 1798867347379265, 24324, 1798867348111872, NULL, 1, 2, 'bert@localhost', 'desk', '\x01017472697040636f6e666572656e63652e6c6f63616c686f73742f4265727427011601097472697032273e01187472697020320119014601470109050479e07873c172edf14ff2b43479752d4d4951272f3e0106', 177, '2 trip');
INSERT INTO public.archive_2027_01 VALUES (6294690960834560, 1798867347379266, 24324, 1798867348373089, NULL, 1, 2, 'bert@localhost', 'desk', '\x01017472697040636f6e666572656e63652e6c6f63616c686f73742f4265727427011601097472697033273e01187472697020330119014601470109050479e07873c172edf14ff2b43479752d4d4951272f3e0106', 177, '3 trip');


--
-- Data for Name: archive_2027_02; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_amendment; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_amendment VALUES (6294690960834560, 1791091333830338, 1798867347438176, '\x3c6d6573736167652066726f6d3d277472697040636f6e666572656e63652e6c6f63616c686f73742f426572742720747970653d2767726f757063686174272069643d276d697374616b65273e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276565423463384679376646503872513079752d4d4951272f3e3c72657472616374656420786d6c6e733d2775726e3a786d70703a6d6573736167652d726574726163743a31272069643d2772657472616374732d4f7a796963494d67636b466d7535635278303433306727207374616d703d27323032372d30312d30325430353a32323a32372e3331333037365a273e3c6d6f6465726174656420786d6c6e733d2775726e3a786d70703a6d6573736167652d6d6f6465726174653a31272062793d277472697040636f6e666572656e63652e6c6f63616c686f73742f42657274273e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276565423463384679376646503872513079752d4d4951272f3e3c2f6d6f646572617465643e3c2f7265747261637465643e3c6d6f6465726174656420786d6c6e733d2775726e3a786d70703a6d6573736167652d6d6f6465726174653a30272062793d277472697040636f6e666572656e63652e6c6f63616c686f73742f42657274273e3c72657472616374656420786d6c6e733d2775726e3a786d70703a6d6573736167652d726574726163743a3027207374616d703d27323032372d30312d30325430353a32323a32372e3331333037365a272f3e3c2f6d6f646572617465643e3c2f6d6573736167653e', NULL, 0);


--
-- Data for Name: archive_copied; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_database; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_database VALUES ('one', '3017970f-c7c2-4b26-be77-326e1453a80b', 1798867348860956, NULL, false, 1798867348860956, 0);


--
-- Data for Name: archive_default; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_deletion; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_deletion VALUES (1791091332284422, 0, 1798867345693165);


--
-- Data for Name: archive_discard; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_discard VALUES (1791091332349959, 1798867343359067, 'one', false, 1798867346033083, NULL);
INSERT INTO public.archive_discard VALUES (1791091332415496, 1798867343364935, 'one', true, 0, NULL);


--
-- Data for Name: archive_erasure; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_erasure VALUES (1798867346259384, '\xe6f467d3a6e8dcdc7139cd83e3368cc247c10a9900389e33af194c2fb0c3999e', NULL);
INSERT INTO public.archive_erasure VALUES (1798867354907025, '\xc6501d64e3e9f3feedff2d810e4ea365204f1d8173b8cb5ebc786a27954a06ef', NULL);


--
-- Data for Name: archive_months; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_months VALUES (true, 24324, 24324);


--
-- Data for Name: archive_owner; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_owner VALUES (6294690960834560, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (6294690960965633, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (6294690961096706, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1791091331956738, 0, 1791091332935087, '\x');
INSERT INTO public.archive_owner VALUES (1791091332022275, 0, 1791091333002659, '\x');
INSERT INTO public.archive_owner VALUES (1791091332153348, 0, 1791091332955107, '\x');
INSERT INTO public.archive_owner VALUES (1791091331891201, 0, 1798867347461264, '\x');
INSERT INTO public.archive_owner VALUES (1791091332284422, 1791091333002805, 1791091333002805, '\x');
INSERT INTO public.archive_owner VALUES (1791091332218885, 0, 1798867347905642, '\x');
INSERT INTO public.archive_owner VALUES (1798867352944649, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1798867353010186, 0, 0, '\x');


--
-- Data for Name: archive_placement; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_placement VALUES (1791091331891201, 3, 1798867343322960, 0, 1791091332934767, 1791091332934767, 1791091332934767, 0, 1791091333277267, 1798867343403376, 0, 0, 0, NULL, false, 'one', NULL, 1601985645);
INSERT INTO public.archive_placement VALUES (1791091331956738, 3, 1798867343332804, 0, 1791091332935086, 1791091332935086, 1791091332935086, 0, 1791091333093319, 1798867343415998, 0, 0, 0, NULL, false, 'one', NULL, 640794899);
INSERT INTO public.archive_placement VALUES (1791091332022275, 3, 1798867343341171, 0, 1791091333002658, 1791091333002658, 1791091333002658, 0, 1791091333185444, 1798867343424802, 0, 0, 0, NULL, false, 'one', NULL, 640930043);
INSERT INTO public.archive_placement VALUES (1791091332153348, 3, 1798867343347964, 0, 1791091332955106, 1791091332955106, 1791091332955106, 0, 1791091333141264, 1798867343431678, 0, 0, 0, NULL, false, 'one', NULL, 640834939);
INSERT INTO public.archive_placement VALUES (1791091332284422, 5, 1798867343352971, 1791091333002804, 1791091333002804, 1791091333002804, 1791091333002804, 0, 1791091333185444, 1798867344135483, 0, 0, 0, 1799040145693165, false, 'one', NULL, 0);
INSERT INTO public.archive_placement VALUES (6294690960834560, 5, 1798867343372593, 0, 1791091333830338, 1791091333830338, 1791091333830338, 0, 1791091333836500, 1798867344160696, 1798867347438176, 0, 0, NULL, false, 'one', NULL, 642585403);


--
-- Data for Name: archive_removal; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_removal VALUES (1791091332349959, 1798867345973249, '\x0b7ccc9ee23e25e53f099bb6c85c1d99bd160f3338851d985ea08de3c40a962b', '\x54ec63994c3f41bb26fbcf776c23369340b4bf841166bbe0a0520e93b1c66ed1');
INSERT INTO public.archive_removal VALUES (1791091332415496, 1798867346228567, '\xe6f467d3a6e8dcdc7139cd83e3368cc247c10a9900389e33af194c2fb0c3999e', '\x54ec63994c3f41bb26fbcf776c23369340b4bf841166bbe0a0520e93b1c66ed1');
INSERT INTO public.archive_removal VALUES (1798867353141259, 1798867354804578, '\xc6501d64e3e9f3feedff2d810e4ea365204f1d8173b8cb5ebc786a27954a06ef', '\xf542eafa63b5e614aa463d2724699623a9d7597bf975e403be7be57e63f4c038');


--
-- Data for Name: archive_span; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_span VALUES (1791091331891201, 1791091332934763, 1791091332934768, 1791091332914871, 24321, '');
INSERT INTO public.archive_span VALUES (1791091331891201, 1791091332934764, 1791091332934768, 1791091332953336, 24321, 'dora@localhost');
INSERT INTO public.archive_span VALUES (1791091331956738, 1791091332935085, 1791091332935087, 1791091332914871, 24321, '');
INSERT INTO public.archive_span VALUES (1791091331956738, 1791091332935085, 1791091332935087, 1791091332914871, 24321, 'anna@localhost');
INSERT INTO public.archive_span VALUES (1791091332022275, 1791091333002657, 1791091333002659, 1791091333001337, 24321, '');
INSERT INTO public.archive_span VALUES (1791091332022275, 1791091333002657, 1791091333002659, 1791091333001337, 24321, 'rita@localhost');
INSERT INTO public.archive_span VALUES (1791091332153348, 1791091332955105, 1791091332955107, 1791091332953336, 24321, '');
INSERT INTO public.archive_span VALUES (1791091332153348, 1791091332955105, 1791091332955107, 1791091332953336, 24321, 'anna@localhost');
INSERT INTO public.archive_span VALUES (6294690960834560, 1791091333830337, 1791091333830339, 1791091333829208, 24321, '');
INSERT INTO public.archive_span VALUES (6294690960834560, 1791091333830337, 1791091333830339, 1791091333829208, 24321, 'bert@localhost');


--
-- Data for Name: archive_words; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_words VALUES (1791091331891201, -1, 1791091332934767, '\x');
INSERT INTO public.archive_words VALUES (1791091331956738, -1, 1791091332935086, '\x');
INSERT INTO public.archive_words VALUES (1791091332022275, -1, 1791091333002658, '\x');
INSERT INTO public.archive_words VALUES (1791091332153348, -1, 1791091332955106, '\x');
INSERT INTO public.archive_words VALUES (1791091332284422, -1, 1791091333002804, '\x');
INSERT INTO public.archive_words VALUES (6294690960834560, -1, 1791091333830338, '\x');
INSERT INTO public.archive_words VALUES (6294690961096706, -1, 1125899906842624, '\x');
INSERT INTO public.archive_words VALUES (1791091332218885, -1, 1125899906842624, '\x');


--
-- Data for Name: audit_entry; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.audit_entry VALUES ('065cfcf298c871cd73e157', 1791091331876977, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"anna@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065cfcf29a4e1fe06ba604', 1791091331976735, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"bert@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065cfcf29ba2e40270746d', 1791091332063972, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"carl@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065cfcf29cddfb0ec6a1c7', 1791091332144635, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"dora@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065cfcf29e07f2d31ff26d', 1791091332220914, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"paul@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065cfcf29ed72c1165f3ea', 1791091332273964, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"rita@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065cfcf2a000ca44e6195e', 1791091332350154, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"gone@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065cfcf2a180fd43e77dd3', 1791091332448509, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"erased@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065cfcf2b1acdcb59419bb', 1791091333508316, 'localhost', 'system user', 'control-socket', NULL, 'room-create', '{"affiliations":[],"fields":[],"owner":"bert@localhost","room":"trip@conference.localhost","subscribe":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065cfcf2b373d4ccdde892', 1791091333624788, 'localhost', 'system user', 'control-socket', NULL, 'room-create', '{"affiliations":[],"fields":[],"owner":"bert@localhost","room":"cafe@conference.localhost","subscribe":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065cfcf2b52b13fdf13d34', 1791091333737235, 'localhost', 'system user', 'control-socket', NULL, 'room-create', '{"affiliations":[],"fields":[],"owner":"bert@localhost","room":"club@conference.localhost","subscribe":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f7116d0d9bb6ab807', 1798867344871641, NULL, 'system user', 'control-socket', NULL, 'reload', '{"member":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f711e257817c11ca5', 1798867345352056, NULL, 'system user', 'control-socket', NULL, 'cluster-pin', '{"member":"dfa8940bfc2eff7e","name":"anna@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f71224e40d13e3120', 1798867345624640, 'localhost', 'system user', 'control-socket', NULL, 'user-clear-history', '{"account":"rita@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f712647bce28374ee', 1798867345885116, 'localhost', 'system user', 'control-socket', NULL, 'user-remove', '{"account":"gone@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f712a3e38e959c836', 1798867346144824, 'localhost', 'system user', 'control-socket', NULL, 'user-erase', '{"account":"erased@localhost","room_messages":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f712e55f385c84df7', 1798867346413043, 'localhost', 'system user', 'control-socket', NULL, 'profile-set', '{"account":"bert@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f7141aef5bf1899d5', 1798867347681013, 'localhost', 'system user', 'control-socket', NULL, 'room-set', '{"affiliations":[["anna@localhost","member"]],"fields":[],"room":"club@conference.localhost","subscribe":true}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f71470f443ab266c4', 1798867348033348, 'localhost', 'system user', 'control-socket', NULL, 'room-set', '{"affiliations":[["anna@localhost","member"]],"fields":["roomname"],"room":"trip@conference.localhost","subscribe":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f714eaed85c495444', 1798867348532952, 'localhost', 'system user', 'control-socket', NULL, 'room-set', '{"affiliations":[],"fields":["moderatedroom"],"room":"cafe@conference.localhost","subscribe":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f719830349435b50b', 1798867353350196, 'eider.example', 'system user', 'control-socket', NULL, 'user-revoke-tokens', '{"account":"revoked@eider.example"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f71ab547869f831b6', 1798867354604664, 'eider.example', 'system user', 'control-socket', NULL, 'user-erase', '{"account":"erased@eider.example","room_messages":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f71b366263b767640', 1798867355133478, NULL, 'system user', 'control-socket', NULL, 'token-add', '{"hosts":[],"name":"backend","scopes":["all"],"valid_seconds":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f71b5ec3f541fa60b', 1798867355298879, NULL, 'system user', 'control-socket', NULL, 'token-add', '{"hosts":[],"name":"former","scopes":["all"],"valid_seconds":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f71b70bec3f75e231', 1798867355372524, 'localhost', 'token backend', 'api', '127.0.0.1', 'invitation-create', '{"from":null,"groups":[],"host":"localhost","name":null,"uses":null,"valid_seconds":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f71b780014e8a3c51', 1798867355402241, NULL, 'token former', 'api', '127.0.0.1', 'hook-add', '{"events":["room_member"],"filters":[],"host":null,"jid":"rita@localhost","name":"members","on_failure":null,"url_host":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06640f71b9bb28aa960c73', 1798867355548456, NULL, 'system user', 'control-socket', NULL, 'token-remove', '{"host":null,"name":"former"}', 'done', NULL);


--
-- Data for Name: captcha_attempt; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: client; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: cluster_founding; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.cluster_founding VALUES (true, '\xa1045444897947458887b2c2fda0da01', -2330450027967742082);


--
-- Data for Name: console_logout; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: conversation_cache; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.conversation_cache VALUES (1791091332284422, '\x');
INSERT INTO public.conversation_cache VALUES (1791091331891201, '\x02a2d2f293ee83b20600000000a8c502040e6361726c406c6f63616c686f737401a89fa294ee83b206a0d2f293ee83b20601a0d2f293ee83b206000e646f7261406c6f63616c686f737401b085f7aa9ebfae06e0b1c7aa9ebfae0603e0b1c7aa9ebfae06dcb1c7aa9ebfae06d8b1c7aa9ebfae06000e62657274406c6f63616c686f737401bea3f493ee83b2069cd2f293ee83b206029cd2f293ee83b2069ad2f293ee83b206019cd2f293ee83b2069ed2f293ee83b2060e7061756c406c6f63616c686f737401bceda794ee83b206a2d2f293ee83b2060000028480a8ab9ebfae168edc9b94ee83b2060000009fa2e296fde4c4ef5fa8c5020198cb9b94ee83b2068edc9b94ee83b206018edc9b94ee83b20600808088ab9ebfae1682d1e893ee83b2060000009fa2e296fde4c4ef5fa8c502018088c294ee83b20682d1e893ee83b2060182d1e893ee83b20600');


--
-- Data for Name: erasure; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.erasure VALUES ('1798867346265576 e7ecd15d30aaff00526bc9f3120ef989 4d4ebd6dcd1b58878ccd82622ad60f77 none', 0);
INSERT INTO public.erasure VALUES ('1798867354913969 e7ecd15d30aaff00526bc9f3120ef989 abe9c605efa026b731c6fe763aa622ad none', 0);


--
-- Data for Name: group_account; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.group_account VALUES (1791091331956738, 1, 1, '[]');


--
-- Data for Name: group_member; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: group_viewer; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: hook_event; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: host_policy; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: host_size; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.host_size VALUES ('localhost', 6);
INSERT INTO public.host_size VALUES ('eider.example', 2);


--
-- Data for Name: idempotency_key; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: imported_id; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: imported_mark; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: imported_owner; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: invitation; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.invitation VALUES ('bfdc276aff671994d8bf71cf3a6b8fca', 0, 'localhost', NULL, NULL, NULL, 1798867355377638, 4102444800000000, 0, NULL, 0, 'trainees', 'token backend', NULL, 'sm_AIZVmmEdDvYKku85-svZacfoWCXo_jsEozjuzHTU');


--
-- Data for Name: invitation_group; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: key_gap; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: member_address; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.member_address VALUES (-2330450027967742082, '127.0.0.1:14912', '2027-01-02 05:22:41.018129+00', '\xa1045444897947458887b2c2fda0da01');


--
-- Data for Name: member_fence; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.member_fence VALUES ('\xa1045444897947458887b2c2fda0da01', 24, false);
INSERT INTO public.member_fence VALUES ('\xa1045444897947458887b2c2fda0da01', 2, true);


--
-- Data for Name: message_2026_10; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_2027_01; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_2027_02; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_copied; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_default; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_text; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: meta; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.meta VALUES ('schema/34/usable_from', '\x3332');
INSERT INTO public.meta VALUES ('schema/35/usable_from', '\x3332');
INSERT INTO public.meta VALUES ('schema/36/usable_from', '\x3332');
INSERT INTO public.meta VALUES ('schema/37/usable_from', '\x3332');
INSERT INTO public.meta VALUES ('schema/38/usable_from', '\x3332');
INSERT INTO public.meta VALUES ('schema/39/usable_from', '\x3332');
INSERT INTO public.meta VALUES ('schema/40/usable_from', '\x3339');
INSERT INTO public.meta VALUES ('schema/41/usable_from', '\x3339');
INSERT INTO public.meta VALUES ('schema/42/usable_from', '\x3339');
INSERT INTO public.meta VALUES ('schema/43/usable_from', '\x3339');
INSERT INTO public.meta VALUES ('uploads_store', '\x6d61726b2d3164323061363335623961373564643262643433383335393333383435393266');
INSERT INTO public.meta VALUES ('stanza_id_key', '\x1a7516b27cdc4aa26a11e50620a5c3853b5a1251429c0642dd5b231cf908c190');
INSERT INTO public.meta VALUES ('resumption_id_key', '\xe13f4ec918e0958e15c6ab584d69765505df047bcdc8ebb1b1148975f9f90060');
INSERT INTO public.meta VALUES ('occupant_id_key', '\xd3f997704452a5be4cd5d94bb30daeffae2631000b3c9b416c867c533042eefc');
INSERT INTO public.meta VALUES ('dialback_secrets', '\x00065cfcf290a179602f502ae24f3b61e589796f3e961d28d56461037f0d14d43a6db36b3fec6f423d37bb93bf4aa71a94df00836493797d7d6f338005fa398e7fd30afd1f16f7f9');
INSERT INTO public.meta VALUES ('compact_archive', '\x31');
INSERT INTO public.meta VALUES ('local_authority', '\xd7c2644cd6eeb09df520a9b9a3dcefac22a5dce8f828c730d8148058875310740b51949a2ba56b84b3dac7afa16e74af7e8d0c4be6c1bd42cbccfe6e495c30cfc0ec1aa81a855d9e5d737b906304f1c307b19a3757eec93c8e361abf72fdd176f40b1c54da8273bff57f911a77462c4d079475c02b76e6469222556c77bb8cdcfdd7edcf8c0ce777f0a6dbdee2504f3a45c93fdf70aa9a9ef4f0dbee88f0d260e2b955c70f2de511cc7c911c476398879a7352cc2562813b97af3c27ab3d8ea562a357a9d4badbe23d12dd65e178e874cc559f4f78b27d9ab5349b9b3da59404452ea984ce1a1fc8d5f5c7b6991fd95d235b10a5efb979ce46a0ce37f2cb6892607e11d4e790ca888799306bd52c8325d0c6aac60c233ece57973daaee44bc5e0d2f779cc8267c5186acee35464edc50d86e20844715e267611b34bbd0a3b60837b96624e316de0246438c7c1eeb9e6c53d201038165b757910f03cd0de37cab9d0d152f058d06a45731cbc50ccf94cac891fd1bffbd1a7002ae5aab9346ff652c3295261da78880bb6964790bbdb3e5464e2f11182a461c42725a7adac45c8da87e4e786f82d46b25e27b884f72e0e3add9e5881655aa33694e5c733faf42badd95970c80b2ee108b8fddff4fee618796f4b373b855795613198c6e3f8966d6684acb344b508947d21d60c3c7aa4959eaa6227d081612c22c47f33d13959145204c0f58798e7b76a0a66339a0921c24d9b6ec2a5e243d118458566e434e0685b3cb228208c6d0d06546f32edff6995902bb18f3d59a0400357e99fd1cbb8ff7069837886e5d72f54dd8979cce5d1686ce0dc50df6c599e8c19528e2755ccdae73ad1111f456ec9e45d9ee56c9774af88a2a04e9db77e3190589a7a7a678196371318935a5b29363bc87047bfd40dc3abe8d876fbd0a11f154d2436f5439e7af82d877d7f2eb546d1dd11a00f9877195b7dc27b830016b597838218989d31ced2fb323677e070fdaabd1f51763d772d67e86c46f31eb3600d826166d0b65ef54b6470a2bd0ba174fce949de9f3c32426302adc416c75575cd40f517ea78dca1d94e79e9cc8ce840a519e1aa190ecdcc1f23b45054a646c2c9242c7bfab65806a155a008643773d43ae7052491d3ae159327fc3f57a1adc62d0130aaf076907fa481dc4765148e4bc9ac67231e88cf673907db75e5ea385bd9e163536');
INSERT INTO public.meta VALUES ('decoy_key', '\x3e7a17fce67359e75d00bc2a553804ec5117137f15711201f2d0a8abbf65984e');
INSERT INTO public.meta VALUES ('cluster_acme/account/407d63b79871fd11', '\x69a56659647ecf0c7a1c65518e77d49c4c2dc44801443b165550e7a2890e50e70a7ba2504339159426c5301e848162cc5b0a4cea9453efabf1a16e2440e38887f1fdb1491497359b4ba36d559358f8e40c67ced0357ec798d9117d3b8ffb93461013aeb1746ad05ed940a6f3ca674b4b49c821dc63a78d730ba7e21398439093af3ef18639232563f113e540f1801c35fd0e96c77707558d07e30c928477925f64ce3c305400322aee08b3b46efe3c56417b0dc57119b8064f4f17e0fd6835c62116fb84ad7220ceb96dde1cf7e75a6647a8cca6ea7c68bfb98c217fc38d7158c2ba7f28b542f2150eab7c0f8555661045101d9bbcb93891b6aa6be5a7d2847c10c9095147c212fb9dc25dd232441765f858627ae6ff16799a08');
INSERT INTO public.meta VALUES ('cluster_heartbeat', '\x01a1045444897947458887b2c2fda0da0110010e3132372e302e302e313a35343332056569646572b480bca68bb0a29c6b01206f3cbbdba23867a897ec6d47c379ee7617170134263f05edd1631ce7580542290000');
INSERT INTO public.meta VALUES ('cluster_acme/host/eider.example', '\x8ef80692a59602672f0a8bcf094d2b42b360665963fd2f4510775671ee394104f00a42c6b2a4b42e89a60cbc17cf0c86371d152919a0f81f041c9100942d8b8c85955396b86eb2ceef9e65130e34e17a86aa7eee2e2bc5fab4cd4ea3e22cf8dc24877515ba91b28eeea6f49ce0b048da4515d399db90cac00782af167f2efe64f00f6c4ee0017452e0a41c12139402ae26311014583a0348082587105f002081a2c40c8a39f077288506ad4ed61b1e3c7cef909bf92954067b6534a92644293ea3ad62c4fb9473dcbb4f8bca187b49f50cd19be03270482714f237d826bd63b627c6b068758fb9ce9823f85bc7d03d9cfaf9f5f217c351aeb4d02e37daca7b8c9654ba2bdcdb1ce6bc5b82fe9ba1a0dc9c817f7196b3a66141ccb63f3085e64b82f23def2fb7798266293c4f21fee7435c17ca9a9391827c39ec78845befc7f4a9906a74bce8dc3770c9ccc921b0e446fc66fd953ccdaf3c4042d0f6141037e0946b642502c792ae06562724b8bb1a9189e2b90e49a73cb64cb2695c1073a45fff5d76f924a7bc0b083b134d09a6f9fbb52ce2f763143571f3053f5d2bc95d7c299e89d1c7847c352d839654c4e95127ac2ffa6c4514fdb5b9cbac56b495e5eb9e55314f9bceb7bff13b149b1f18473e9c65eb591b46756e49f1573d35532be06e632bad99649000ed620b3b01ebbd97bc291c7c60213bc080d38395182dfe6633458b230dad0b3932615dd0effd5b8c894c31989d07bfe668fdcb7191e4c1b2633b1671ebe44dec43ed7c66e8668cd5f2c273aba919285a60478ff7176b441d5ab745a515db6940f9b7ba451f9ba67b90e02cb28276dc5ad5ab10cf43fcfbc2a2c7bbff22fa11ee16a7cd1ca52843f878c7031fe7ab0b55d73159424f4d615b42790dcf61b695c00f9f0466a1d41c3b294770f6745374f94977fa8a3b185b7c5d9cd1d4479ec539de5d6e0ffd4fbd21ab0aff5db2a0cc542ada277ba151dea9debc0fae4a7d7f304824464c2632568b8ddc9c679e176860b0efcbb7463eba9870d6a280ee769799df0bbd93276a05ccbe26d20fa58de6fc148adfcec26b857aa83fc44036556af86112764f52a5bc5c51d31ccc1d94c5f89b9455f5aad696118e1e7b0efb81dfa6ff849e557b79135945c091d9b10659ca8e6ebeb0b6104b4dbd9c7f4771f34e6251d80532e9197eda49876f6d28e5083872ed417cbf1f18e8ad5ca8f6d4879e63b7340ca1cd948900ec0c996e4710e8819ecc841e1220ff85cdc6a868f4c6e505fd20ee8409d8351f2734a843f8475ddd44d8b037aa01f5d8fe09fa21e2056d5676764e6251e000f3a9dab1db2deb335a472d05672635873b51615ef4462f37b53dc7e4f699351dad321b11fa0f7b8de40165aad59f77b2249b651132bc4f86384c6a57ef940a7447c2dc2d2dc4cd9489c79d59dac0ae93a204195bf7b79822f96549de88f1dd1a485f86de5ab7dc3ef6659e1246205d1f3265f6b9a6fa0dde60ceddeaf8c7a0b7b5423eef14db9871dc2e6a80d8d4c1e419d754ba384450bff94acf8d30a1d1ab898b15580a415d24572b205d78f6495115fc8748b1246dad527bee0a166e6825aa4205848a5a1469e4f00b29347379d62e11e2805676b943d1d1abebfd439f73b8d0eaaf9b724fa3cd49164ef6d07850aec4e00053ec116cf3d4c4b5e7e7f6aa66732eea668e0e6b3319091bca8f95817d61f8205ba54449be84912fda01c85d1aadec87db0b76e67da7216fac59d55f7d10a1882f82ba0046b71a5dc385f3794e10e8aceb82be0bf378e3d5ac351d6f08f56f5a1b76c1c284ef9591256159c39c3ac8a09ec24791a9d6da1c0f03e8e088ad9780dd1117b07249ccddc3057d8bab649f61c38296f2d21dfeff90f01798f0d95cb3672ab3999d09a20428ba3fc5f99ce1630635343347101bfa3294b371753835aa685c27abe17468d59306b696409b3beef9df0980891f45f043e40c5661112b051f33923281e074ea63fdc5d85dd0127185c6c8899ecba73f8376587ea99ce0e3caff3e714c2dc4614330491c445ec5c1f78a27286b769eacf268d80958b20a680dadd8416e182314aa5c812c540ca534317102827fb51e5ee989668786fc84566e9d90d25635c3790d90b4f82e373245c41322ab23220ac4c6fd652add53c4bdf3fd6146cdc77d6be0b804997f181306e0ee054f8cd80679f692d7d37d8bf4129838e6eb50499be1dcd6a84fd3735405cc3c477883d8f82710f68af888d51892376896a1d976b1a029c176bf550e2c34e8b2b808c86e88082a47c26dd0e3ea98b4cbc16d29343fe85bb07b125d68db02123b963f820d872866c654b6afa9bf32e6c982e5060b54359337a5a646401c818f8bd5b935b0d451d39f4eec74dd10796afbe79b3d5434061b31c21b573018c693cf60de768bc208605a523f0db35a29386f3ea02cb7e7863267cc97a0643903429c5aa21c0ed1b7a4ae8dcab6fad6ec7469168f9db57349ba7c39566b78901dbf5c79bceea66984cb22b36bac5f648b7f669c9dc83fcf9c612f553301821bb8d88c9ef9483824bd171eec873d9a6353f1efa545a7e730bfd9e78ff6133e0cb9d89e7c0885ecdea506ff17642693de6b35150df7565abf');
INSERT INTO public.meta VALUES ('name_salt', '\x85c9ed5cfaa27ce1d08c1580a60cced2');
INSERT INTO public.meta VALUES ('name/localhost/held/a052c3223e7756e3f72dae3b936b7f4c', '\x0006640f7126939a');
INSERT INTO public.meta VALUES ('name/localhost/held/becde286ddf5195b669bf3ee8d0be9e1', '\x0006640f712af77d');
INSERT INTO public.meta VALUES ('cluster_pins', '\xefb3235743e9fc1bbf1ae474d73beea4ffb5e9775ebbc9bb1ed44f1577bdce2997706fc218bbe8b51ba9ced1f98e85a004738d28e60c49e68a5b38ad9511bb6687f22157f192ce8cd4fd39cd7ddd4e0dc043c42dcb6bda6270c21102b62e6d1c15b4418a620e688545adedd354c0beb5d50d33565823a3babacc622af271c715466eeddf5b3e1c087bfb9b517192170e904c2cc0dbb31bb1990da85d');
INSERT INTO public.meta VALUES ('name/eider.example/tokens/0c47cf8111f71c1ff373126aae0a7a26', '\x0006640f7198860f');
INSERT INTO public.meta VALUES ('name/eider.example/tokens/4e66c1a1cb5b7ea6b61e2910bb1ef0dc', '\x0006640f71abc084');
INSERT INTO public.meta VALUES ('name/eider.example/held/4e66c1a1cb5b7ea6b61e2910bb1ef0dc', '\x0006640f71ad2d5c');
INSERT INTO public.meta VALUES ('erasures_version', '\xbad63472a345ee294ff8c97801d564c5');
INSERT INTO public.meta VALUES ('hooks', '\x5b7b226e616d65223a226d656d62657273222c227175657565223a226d656d626572732336653361353564323963386261373266222c226576656e7473223a5b22726f6f6d5f6d656d626572225d2c2266696c74657273223a5b5d2c226f6e5f6661696c757265223a6e756c6c2c22686f737473223a5b5d2c2275726c223a6e756c6c2c22736563726574223a6e756c6c2c226a6964223a2272697461406c6f63616c686f7374222c2274696d656f75745f6d73223a353030302c2263726561746f72223a7b226e616d65223a22746f6b656e20666f726d6572222c226163636f756e74223a6e756c6c2c22746f6b656e223a224d47596a714e48704e7235664738527a5334663455684b48326265316774635362647378394b6357397a6b227d7d5d');


--
-- Data for Name: metric_history; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.metric_history VALUES (300, 1791091331000000, '', 3, '{"bytes-in":1086.08,"bytes-out":2413.95,"certificate-remaining":34300800.0,"cluster-bytes":0.0,"commit-p50":0.0018,"commit-p99":0.023296,"connections":0.0,"cpu":0.12170327,"disk-free":73131100000.0,"federation-waiting":0.0,"iq-in":7.9016366,"iq-p99":0.000099,"limit-share":0.00105,"logins":3.1606545,"logins-refused":0.0,"memory":102006780.0,"message-p50":0.0384,"message-p99":0.050944,"messages-in":5.9262276,"messages-refused":0.0,"pool-busy":1.0,"pool-waiting":0.0,"presence-in":3.5557365,"publishes":0.0,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":1.1852455,"rooms":0.0,"session-queues":0.0,"sessions":0.0,"sessions-waiting":0.0,"slot-moves":0.0,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (3600, 1791091331000000, '', 3, '{"bytes-in":1086.08,"bytes-out":2413.95,"certificate-remaining":34300800.0,"cluster-bytes":0.0,"commit-p50":0.0018,"commit-p99":0.023296,"connections":0.0,"cpu":0.12170327,"disk-free":73131100000.0,"federation-waiting":0.0,"iq-in":7.9016366,"iq-p99":0.000099,"limit-share":0.00105,"logins":3.1606545,"logins-refused":0.0,"memory":102006780.0,"message-p50":0.0384,"message-p99":0.050944,"messages-in":5.9262276,"messages-refused":0.0,"pool-busy":1.0,"pool-waiting":0.0,"presence-in":3.5557365,"publishes":0.0,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":1.1852455,"rooms":0.0,"session-queues":0.0,"sessions":0.0,"sessions-waiting":0.0,"slot-moves":0.0,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (300, 1798867339000000, 'dfa8940bfc2eff7e', 2, '{"bytes-in":0.0,"bytes-out":0.0,"certificate-remaining":3153600000.0,"cluster-bytes":0.0,"connections":0.0,"cpu":0.12896895,"disk-free":73093560000.0,"failures-tolerated":0.0,"federation-waiting":0.0,"iq-in":0.0,"limit-share":0.0018,"logins":0.0,"logins-refused":0.0,"members-up":1.0,"memory":107982850.0,"messages-in":0.0,"messages-refused":0.0,"pool-busy":0.5,"pool-waiting":0.0,"presence-in":0.0,"publishes":0.0,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":0.0,"rooms":0.0,"session-queues":0.0,"sessions":0.0,"sessions-waiting":0.0,"slot-moves":3300.198,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (3600, 1798867339000000, 'dfa8940bfc2eff7e', 2, '{"bytes-in":0.0,"bytes-out":0.0,"certificate-remaining":3153600000.0,"cluster-bytes":0.0,"connections":0.0,"cpu":0.12896895,"disk-free":73093560000.0,"failures-tolerated":0.0,"federation-waiting":0.0,"iq-in":0.0,"limit-share":0.0018,"logins":0.0,"logins-refused":0.0,"members-up":1.0,"memory":107982850.0,"messages-in":0.0,"messages-refused":0.0,"pool-busy":0.5,"pool-waiting":0.0,"presence-in":0.0,"publishes":0.0,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":0.0,"rooms":0.0,"session-queues":0.0,"sessions":0.0,"sessions-waiting":0.0,"slot-moves":3300.198,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (300, 1798867341000000, 'dfa8940bfc2eff7e', 27, '{"bytes-in":923.7675,"bytes-out":1156.6954,"certificate-remaining":26524764.0,"cluster-bytes":0.0,"commit-p50":0.011031578,"commit-p99":0.05917642,"connections":2.0,"cpu":0.06627812,"disk-free":73001220000.0,"failures-tolerated":0.0,"federation-waiting":0.0,"iq-in":4.8561306,"iq-p99":0.050869893,"limit-share":0.00215,"logins":0.4110915,"logins-refused":0.0,"members-up":1.0,"memory":112256800.0,"message-p50":0.0384,"message-p99":0.050944,"messages-in":0.2998832,"messages-refused":0.0,"pool-busy":0.33333334,"pool-waiting":0.0,"presence-in":0.4488265,"publishes":3.9572299,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":0.22491239,"rooms":2.0,"session-queues":0.0,"sessions":2.0,"sessions-waiting":0.0,"slot-moves":163.17393,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (3600, 1798867341000000, 'dfa8940bfc2eff7e', 27, '{"bytes-in":923.7675,"bytes-out":1156.6954,"certificate-remaining":26524764.0,"cluster-bytes":0.0,"commit-p50":0.011031578,"commit-p99":0.05917642,"connections":2.0,"cpu":0.06627812,"disk-free":73001220000.0,"failures-tolerated":0.0,"federation-waiting":0.0,"iq-in":4.8561306,"iq-p99":0.050869893,"limit-share":0.00215,"logins":0.4110915,"logins-refused":0.0,"members-up":1.0,"memory":112256800.0,"message-p50":0.0384,"message-p99":0.050944,"messages-in":0.2998832,"messages-refused":0.0,"pool-busy":0.33333334,"pool-waiting":0.0,"presence-in":0.4488265,"publishes":3.9572299,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":0.22491239,"rooms":2.0,"session-queues":0.0,"sessions":2.0,"sessions-waiting":0.0,"slot-moves":163.17393,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');


--
-- Data for Name: outbox; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pending_request; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: private_xml; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.private_xml VALUES (1791091331891201, 'urn:eider:push:0', 'left', '<left xmlns=''urn:eider:push:0''><room jid=''club@conference.localhost''/></left>');
INSERT INTO public.private_xml VALUES (1791091331891201, 'urn:eider:push:0', 'mute', '<mute xmlns=''urn:eider:push:0''><chat jid=''carl@localhost'' until=''2100-01-01T00:00:00.000Z''/></mute>');
INSERT INTO public.private_xml VALUES (1791091331891201, 'urn:eider:conversations:0', 'conversations', '<conversations xmlns=''urn:eider:conversations:0''><chat jid=''bert@localhost'' pinned=''true''/><chat jid=''carl@localhost'' archived=''VtaPKs6oHDiBy1hh8ET8Kg''/><chat jid=''dora@localhost'' deleted=''VtaPKs6oHDiBy1hh8ET8Kg''/><chat jid=''paul@localhost'' unread=''VtaPKs6oHDiBy1hh8ET8Kg''/></conversations>');


--
-- Data for Name: profile; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.profile VALUES (1791091331956738, 'Bert Müller', NULL, NULL, NULL, '["bert","muller","müller"]', '/Bert Müller', 'bert müller');


--
-- Data for Name: pubsub_affiliation; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_affiliation VALUES (1798867348619266, 'anna@localhost', 'owner', '\x');


--
-- Data for Name: pubsub_child; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pubsub_counter; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_counter VALUES (1798867348619266, 115, 10101, 2);


--
-- Data for Name: pubsub_event; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pubsub_expiry; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pubsub_gone; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pubsub_item; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_item VALUES (1798867346522113, 'current', 1, 'bert@localhost', '\x3c6e69636b20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6e69636b273e42657274204dc3bc6c6c65723c2f6e69636b3e', 1798867346553484);
INSERT INTO public.pubsub_item VALUES (1798867348619266, 'n103', 110, 'anna@localhost/desk', '\x3c656e74727920786d6c6e733d2775726e3a6578616d706c65273e3130333c2f656e7472793e', 1798867352354119);
INSERT INTO public.pubsub_item VALUES (1798867348619266, 'n104', 113, 'anna@localhost/desk', '\x3c656e74727920786d6c6e733d2775726e3a6578616d706c65273e3130343c2f656e7472793e', 1798867352417688);


--
-- Data for Name: pubsub_maker; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_maker VALUES (1798867348619266, 'anna@localhost', 'pubsub.localhost');


--
-- Data for Name: pubsub_node; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_node VALUES (1798867346522113, 'bert@localhost', 'http://jabber.org/protocol/nick', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2270726573656e6365222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798867346553484, 1, 65);
INSERT INTO public.pubsub_node VALUES (1798867348619266, 'pubsub.localhost', 'busy', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a226f70656e222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c22726f737465725f6f66223a22616e6e61406c6f63616c686f7374222c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a327d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f737562222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798867348660488, 10101, 74);


--
-- Data for Name: pubsub_size; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pubsub_subscription; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: push_due; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: push_registration; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.push_registration VALUES (1791091332218885, -7182451728955856092, 'desk', '<enable xmlns=''urn:xmpp:push:0'' jid=''localhost'' node=''phone'' eider-device-password=''-1619326412306924249''><x xmlns=''jabber:x:data'' type=''submit''><field var=''service''><value>backend</value></field><field var=''device_id''><value>pauls-device</value></field></x></enable>', 1798867352688428, 0);


--
-- Data for Name: removed_account; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: resend_key; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: room; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room VALUES (6294690961096706, 'conference.localhost', 'club', '\x7b2269735f6f70656e223a747275652c226e616d65223a22222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a747275652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a66616c73652c226d6f64657261746564223a66616c73652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a66616c73652c22616e6f6e796d6f75735f75705f746f223a302c22616e6f6e796d6974795f6368616e676573223a302c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a747275652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d7d', '\x', 1, 1, 1791091333742109, NULL);
INSERT INTO public.room VALUES (6294690960834560, 'conference.localhost', 'trip', '\x7b2269735f6f70656e223a747275652c226e616d65223a2254726970222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a747275652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a66616c73652c226d6f64657261746564223a66616c73652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a66616c73652c22616e6f6e796d6f75735f75705f746f223a302c22616e6f6e796d6974795f6368616e676573223a302c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a747275652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d7d', '\x', 1, 1, 1791091333511629, NULL);
INSERT INTO public.room VALUES (6294690960965633, 'conference.localhost', 'cafe', '\x7b2269735f6f70656e223a747275652c226e616d65223a22222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a747275652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a66616c73652c226d6f64657261746564223a747275652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a66616c73652c22616e6f6e796d6f75735f75705f746f223a302c22616e6f6e796d6974795f6368616e676573223a302c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a747275652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d7d', '\x', 1, 1, 1791091333636314, NULL);


--
-- Data for Name: room_affiliation; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room_affiliation VALUES (6294690960834560, 'bert@localhost', 'owner', NULL, NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6294690960965633, 'bert@localhost', 'owner', NULL, NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6294690961096706, 'bert@localhost', 'owner', NULL, NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6294690961096706, 'anna@localhost', 'member', 'anna', NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6294690960834560, 'anna@localhost', 'member', NULL, NULL, '', 1798867347379264, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6294690960965633, 'carl@localhost', 'none', 'Carlo', NULL, '', 0, NULL, 0, 0);


--
-- Data for Name: room_gone; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: room_occupant; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: roster; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: roster_removed; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: saved_session; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: schema_migration; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.schema_migration VALUES (1, '2026-10-04 05:22:10.725373+00');
INSERT INTO public.schema_migration VALUES (2, '2026-10-04 05:22:10.820882+00');
INSERT INTO public.schema_migration VALUES (3, '2026-10-04 05:22:10.837592+00');
INSERT INTO public.schema_migration VALUES (4, '2026-10-04 05:22:10.853035+00');
INSERT INTO public.schema_migration VALUES (5, '2026-10-04 05:22:10.859006+00');
INSERT INTO public.schema_migration VALUES (6, '2026-10-04 05:22:10.864686+00');
INSERT INTO public.schema_migration VALUES (7, '2026-10-04 05:22:10.87682+00');
INSERT INTO public.schema_migration VALUES (8, '2026-10-04 05:22:10.885612+00');
INSERT INTO public.schema_migration VALUES (9, '2026-10-04 05:22:10.888498+00');
INSERT INTO public.schema_migration VALUES (10, '2026-10-04 05:22:10.909748+00');
INSERT INTO public.schema_migration VALUES (11, '2026-10-04 05:22:10.928861+00');
INSERT INTO public.schema_migration VALUES (12, '2026-10-04 05:22:10.937707+00');
INSERT INTO public.schema_migration VALUES (13, '2026-10-04 05:22:10.94413+00');
INSERT INTO public.schema_migration VALUES (14, '2026-10-04 05:22:10.950315+00');
INSERT INTO public.schema_migration VALUES (15, '2026-10-04 05:22:10.953357+00');
INSERT INTO public.schema_migration VALUES (16, '2026-10-04 05:22:10.957223+00');
INSERT INTO public.schema_migration VALUES (17, '2026-10-04 05:22:10.962397+00');
INSERT INTO public.schema_migration VALUES (18, '2026-10-04 05:22:10.967041+00');
INSERT INTO public.schema_migration VALUES (19, '2026-10-04 05:22:10.97038+00');
INSERT INTO public.schema_migration VALUES (20, '2026-10-04 05:22:10.973961+00');
INSERT INTO public.schema_migration VALUES (21, '2026-10-04 05:22:10.979156+00');
INSERT INTO public.schema_migration VALUES (22, '2026-10-04 05:22:10.987099+00');
INSERT INTO public.schema_migration VALUES (23, '2026-10-04 05:22:10.99856+00');
INSERT INTO public.schema_migration VALUES (24, '2026-10-04 05:22:11.006786+00');
INSERT INTO public.schema_migration VALUES (25, '2026-10-04 05:22:11.01055+00');
INSERT INTO public.schema_migration VALUES (26, '2026-10-04 05:22:11.01355+00');
INSERT INTO public.schema_migration VALUES (27, '2026-10-04 05:22:11.023267+00');
INSERT INTO public.schema_migration VALUES (28, '2026-10-04 05:22:11.037115+00');
INSERT INTO public.schema_migration VALUES (29, '2026-10-04 05:22:11.046038+00');
INSERT INTO public.schema_migration VALUES (30, '2026-10-04 05:22:11.058244+00');
INSERT INTO public.schema_migration VALUES (31, '2026-10-04 05:22:11.066141+00');
INSERT INTO public.schema_migration VALUES (32, '2026-10-04 05:22:11.069906+00');
INSERT INTO public.schema_migration VALUES (33, '2026-10-04 05:22:11.080793+00');
INSERT INTO public.schema_migration VALUES (34, '2026-10-04 05:22:11.08593+00');
INSERT INTO public.schema_migration VALUES (35, '2026-10-04 05:22:11.123716+00');
INSERT INTO public.schema_migration VALUES (36, '2026-10-04 05:22:11.126666+00');
INSERT INTO public.schema_migration VALUES (37, '2026-10-04 05:22:11.129361+00');
INSERT INTO public.schema_migration VALUES (38, '2026-10-04 05:22:11.132489+00');
INSERT INTO public.schema_migration VALUES (39, '2026-10-04 05:22:11.13659+00');
INSERT INTO public.schema_migration VALUES (40, '2026-10-04 05:22:11.151789+00');
INSERT INTO public.schema_migration VALUES (41, '2026-10-04 05:22:11.15666+00');
INSERT INTO public.schema_migration VALUES (42, '2026-10-04 05:22:11.165594+00');
INSERT INTO public.schema_migration VALUES (43, '2026-10-04 05:22:11.173189+00');


--
-- Data for Name: search_entry; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.search_entry VALUES (1791091331956738, 0, '["Bert","Müller","",""]', ' 0bert 1müller 2bert');


--
-- Data for Name: session_record; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: shared_group; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: stored_host; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: stranger; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: transfer; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: transfer_usage; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: upload; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: vcard; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Name: account_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.account_id_seq', 11, true);


--
-- Name: hook_event_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.hook_event_id_seq', 1, false);


--
-- Name: message_block; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.message_block', 2, true);


--
-- Name: pubsub_node_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.pubsub_node_id_seq', 2, true);


--
-- Name: room_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.room_id_seq', 1099511627778, true);


--
-- Name: abuse_report abuse_report_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.abuse_report
    ADD CONSTRAINT abuse_report_pkey PRIMARY KEY (id);


--
-- Name: account account_host_localpart_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account
    ADD CONSTRAINT account_host_localpart_key UNIQUE (host, localpart);


--
-- Name: account account_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account
    ADD CONSTRAINT account_pkey PRIMARY KEY (id);


--
-- Name: account_word account_word_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_word
    ADD CONSTRAINT account_word_pkey PRIMARY KEY (account, from_profile, word);


--
-- Name: api_token api_token_name_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.api_token
    ADD CONSTRAINT api_token_name_key UNIQUE (name);


--
-- Name: api_token api_token_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.api_token
    ADD CONSTRAINT api_token_pkey PRIMARY KEY (id);


--
-- Name: archive archive_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive
    ADD CONSTRAINT archive_pkey PRIMARY KEY (owner, pos, month);


--
-- Name: archive_2026_10 archive_2026_10_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_2026_10
    ADD CONSTRAINT archive_2026_10_pkey PRIMARY KEY (owner, pos, month);


--
-- Name: archive_2027_01 archive_2027_01_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_2027_01
    ADD CONSTRAINT archive_2027_01_pkey PRIMARY KEY (owner, pos, month);


--
-- Name: archive_2027_02 archive_2027_02_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_2027_02
    ADD CONSTRAINT archive_2027_02_pkey PRIMARY KEY (owner, pos, month);


--
-- Name: archive_amendment archive_amendment_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_amendment
    ADD CONSTRAINT archive_amendment_pkey PRIMARY KEY (owner, pos);


--
-- Name: archive_copied archive_copied_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_copied
    ADD CONSTRAINT archive_copied_pkey PRIMARY KEY (owner, pos, month);


--
-- Name: archive_database archive_database_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_database
    ADD CONSTRAINT archive_database_pkey PRIMARY KEY (name);


--
-- Name: archive_default archive_default_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_default
    ADD CONSTRAINT archive_default_pkey PRIMARY KEY (owner, pos, month);


--
-- Name: archive_deletion archive_deletion_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_deletion
    ADD CONSTRAINT archive_deletion_pkey PRIMARY KEY (owner, after_pos);


--
-- Name: archive_discard archive_discard_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_discard
    ADD CONSTRAINT archive_discard_pkey PRIMARY KEY (owner, database, assigned_at);


--
-- Name: archive_months archive_months_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_months
    ADD CONSTRAINT archive_months_pkey PRIMARY KEY (id);


--
-- Name: archive_owner archive_owner_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_owner
    ADD CONSTRAINT archive_owner_pkey PRIMARY KEY (owner);


--
-- Name: archive_placement archive_placement_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_placement
    ADD CONSTRAINT archive_placement_pkey PRIMARY KEY (owner);


--
-- Name: archive_removal archive_removal_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_removal
    ADD CONSTRAINT archive_removal_pkey PRIMARY KEY (owner);


--
-- Name: archive_span archive_span_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_span
    ADD CONSTRAINT archive_span_pkey PRIMARY KEY (owner, peer, month);


--
-- Name: archive_words archive_words_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_words
    ADD CONSTRAINT archive_words_pkey PRIMARY KEY (owner, after_pos);


--
-- Name: audit_entry audit_entry_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.audit_entry
    ADD CONSTRAINT audit_entry_pkey PRIMARY KEY (id);


--
-- Name: captcha_attempt captcha_attempt_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.captcha_attempt
    ADD CONSTRAINT captcha_attempt_pkey PRIMARY KEY (id);


--
-- Name: client client_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.client
    ADD CONSTRAINT client_pkey PRIMARY KEY (account, id);


--
-- Name: cluster_founding cluster_founding_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.cluster_founding
    ADD CONSTRAINT cluster_founding_pkey PRIMARY KEY (only_row);


--
-- Name: console_logout console_logout_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.console_logout
    ADD CONSTRAINT console_logout_pkey PRIMARY KEY (session);


--
-- Name: conversation_cache conversation_cache_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.conversation_cache
    ADD CONSTRAINT conversation_cache_pkey PRIMARY KEY (account);


--
-- Name: erasure erasure_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.erasure
    ADD CONSTRAINT erasure_pkey PRIMARY KEY (entry);


--
-- Name: group_account group_account_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_account
    ADD CONSTRAINT group_account_pkey PRIMARY KEY (account);


--
-- Name: group_member group_member_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_member
    ADD CONSTRAINT group_member_pkey PRIMARY KEY (host, name, localpart);


--
-- Name: group_viewer group_viewer_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_viewer
    ADD CONSTRAINT group_viewer_pkey PRIMARY KEY (host, name, viewer);


--
-- Name: hook_event hook_event_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.hook_event
    ADD CONSTRAINT hook_event_pkey PRIMARY KEY (id);


--
-- Name: host_policy host_policy_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.host_policy
    ADD CONSTRAINT host_policy_pkey PRIMARY KEY (host);


--
-- Name: host_size host_size_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.host_size
    ADD CONSTRAINT host_size_pkey PRIMARY KEY (host);


--
-- Name: idempotency_key idempotency_key_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.idempotency_key
    ADD CONSTRAINT idempotency_key_pkey PRIMARY KEY (caller, id);


--
-- Name: imported_id imported_id_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.imported_id
    ADD CONSTRAINT imported_id_pkey PRIMARY KEY (owner, id);


--
-- Name: imported_mark imported_mark_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.imported_mark
    ADD CONSTRAINT imported_mark_pkey PRIMARY KEY (owner, key);


--
-- Name: imported_owner imported_owner_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.imported_owner
    ADD CONSTRAINT imported_owner_pkey PRIMARY KEY (owner);


--
-- Name: invitation_group invitation_group_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.invitation_group
    ADD CONSTRAINT invitation_group_pkey PRIMARY KEY (invitation, name);


--
-- Name: invitation invitation_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.invitation
    ADD CONSTRAINT invitation_pkey PRIMARY KEY (id);


--
-- Name: key_gap key_gap_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.key_gap
    ADD CONSTRAINT key_gap_pkey PRIMARY KEY (host, missing_keys);


--
-- Name: member_address member_address_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.member_address
    ADD CONSTRAINT member_address_pkey PRIMARY KEY (member);


--
-- Name: member_fence member_fence_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.member_fence
    ADD CONSTRAINT member_fence_pkey PRIMARY KEY (cluster, run);


--
-- Name: message message_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message
    ADD CONSTRAINT message_pkey PRIMARY KEY (id, month);


--
-- Name: message_2026_10 message_2026_10_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_2026_10
    ADD CONSTRAINT message_2026_10_pkey PRIMARY KEY (id, month);


--
-- Name: message_2027_01 message_2027_01_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_2027_01
    ADD CONSTRAINT message_2027_01_pkey PRIMARY KEY (id, month);


--
-- Name: message_2027_02 message_2027_02_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_2027_02
    ADD CONSTRAINT message_2027_02_pkey PRIMARY KEY (id, month);


--
-- Name: message_copied message_copied_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_copied
    ADD CONSTRAINT message_copied_pkey PRIMARY KEY (id, month);


--
-- Name: message_default message_default_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_default
    ADD CONSTRAINT message_default_pkey PRIMARY KEY (id, month);


--
-- Name: message_text message_text_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_text
    ADD CONSTRAINT message_text_pkey PRIMARY KEY (message);


--
-- Name: meta meta_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.meta
    ADD CONSTRAINT meta_pkey PRIMARY KEY (key);


--
-- Name: metric_history metric_history_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.metric_history
    ADD CONSTRAINT metric_history_pkey PRIMARY KEY (step, at, member);


--
-- Name: outbox outbox_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY (seq);


--
-- Name: pending_request pending_request_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pending_request
    ADD CONSTRAINT pending_request_pkey PRIMARY KEY (account, sender);


--
-- Name: private_xml private_xml_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.private_xml
    ADD CONSTRAINT private_xml_pkey PRIMARY KEY (account, namespace, name);


--
-- Name: profile profile_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.profile
    ADD CONSTRAINT profile_pkey PRIMARY KEY (account);


--
-- Name: pubsub_affiliation pubsub_affiliation_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_affiliation
    ADD CONSTRAINT pubsub_affiliation_pkey PRIMARY KEY (node, jid);


--
-- Name: pubsub_child pubsub_child_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_child
    ADD CONSTRAINT pubsub_child_pkey PRIMARY KEY (node);


--
-- Name: pubsub_counter pubsub_counter_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_counter
    ADD CONSTRAINT pubsub_counter_pkey PRIMARY KEY (node, seq);


--
-- Name: pubsub_event pubsub_event_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_event
    ADD CONSTRAINT pubsub_event_pkey PRIMARY KEY (node, seq);


--
-- Name: pubsub_expiry pubsub_expiry_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_expiry
    ADD CONSTRAINT pubsub_expiry_pkey PRIMARY KEY (node);


--
-- Name: pubsub_gone pubsub_gone_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_gone
    ADD CONSTRAINT pubsub_gone_pkey PRIMARY KEY (node);


--
-- Name: pubsub_item pubsub_item_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_item
    ADD CONSTRAINT pubsub_item_pkey PRIMARY KEY (node, id);


--
-- Name: pubsub_maker pubsub_maker_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_maker
    ADD CONSTRAINT pubsub_maker_pkey PRIMARY KEY (node);


--
-- Name: pubsub_node pubsub_node_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_node
    ADD CONSTRAINT pubsub_node_pkey PRIMARY KEY (id);


--
-- Name: pubsub_node pubsub_node_service_node_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_node
    ADD CONSTRAINT pubsub_node_service_node_key UNIQUE (service, node);


--
-- Name: pubsub_size pubsub_size_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_size
    ADD CONSTRAINT pubsub_size_pkey PRIMARY KEY (node);


--
-- Name: pubsub_subscription pubsub_subscription_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_subscription
    ADD CONSTRAINT pubsub_subscription_pkey PRIMARY KEY (node, jid, subid);


--
-- Name: push_due push_due_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.push_due
    ADD CONSTRAINT push_due_pkey PRIMARY KEY (account, device);


--
-- Name: push_registration push_registration_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.push_registration
    ADD CONSTRAINT push_registration_pkey PRIMARY KEY (account, device);


--
-- Name: removed_account removed_account_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.removed_account
    ADD CONSTRAINT removed_account_pkey PRIMARY KEY (id);


--
-- Name: resend_key resend_key_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.resend_key
    ADD CONSTRAINT resend_key_pkey PRIMARY KEY (account, at, key);


--
-- Name: room_affiliation room_affiliation_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.room_affiliation
    ADD CONSTRAINT room_affiliation_pkey PRIMARY KEY (room, jid);


--
-- Name: room_gone room_gone_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.room_gone
    ADD CONSTRAINT room_gone_pkey PRIMARY KEY (service, name);


--
-- Name: room_occupant room_occupant_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.room_occupant
    ADD CONSTRAINT room_occupant_pkey PRIMARY KEY (room, jid);


--
-- Name: room room_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.room
    ADD CONSTRAINT room_pkey PRIMARY KEY (id);


--
-- Name: room room_service_name_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.room
    ADD CONSTRAINT room_service_name_key UNIQUE (service, name);


--
-- Name: roster roster_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.roster
    ADD CONSTRAINT roster_pkey PRIMARY KEY (account, jid);


--
-- Name: roster_removed roster_removed_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.roster_removed
    ADD CONSTRAINT roster_removed_pkey PRIMARY KEY (account, jid);


--
-- Name: saved_session saved_session_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.saved_session
    ADD CONSTRAINT saved_session_pkey PRIMARY KEY (id);


--
-- Name: schema_migration schema_migration_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.schema_migration
    ADD CONSTRAINT schema_migration_pkey PRIMARY KEY (version);


--
-- Name: search_entry search_entry_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.search_entry
    ADD CONSTRAINT search_entry_pkey PRIMARY KEY (account);


--
-- Name: session_record session_record_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.session_record
    ADD CONSTRAINT session_record_pkey PRIMARY KEY (account, resource);


--
-- Name: shared_group shared_group_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.shared_group
    ADD CONSTRAINT shared_group_pkey PRIMARY KEY (host, name);


--
-- Name: stored_host stored_host_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.stored_host
    ADD CONSTRAINT stored_host_pkey PRIMARY KEY (name);


--
-- Name: stranger stranger_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.stranger
    ADD CONSTRAINT stranger_pkey PRIMARY KEY (account, jid);


--
-- Name: transfer transfer_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.transfer
    ADD CONSTRAINT transfer_pkey PRIMARY KEY (id);


--
-- Name: transfer_usage transfer_usage_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.transfer_usage
    ADD CONSTRAINT transfer_usage_pkey PRIMARY KEY (month, name);


--
-- Name: upload upload_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.upload
    ADD CONSTRAINT upload_pkey PRIMARY KEY (id);


--
-- Name: vcard vcard_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.vcard
    ADD CONSTRAINT vcard_pkey PRIMARY KEY (account);


--
-- Name: abuse_report_host; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX abuse_report_host ON public.abuse_report USING btree (host, at);


--
-- Name: account_awaiting_approval; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_awaiting_approval ON public.account USING btree (host, localpart) WHERE (disabled = 3);


--
-- Name: account_source_admin; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_source_admin ON public.account USING btree (host, localpart) WHERE (source_admin = 1);


--
-- Name: account_word_search; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_word_search ON public.account_word USING btree (host, word);


--
-- Name: archive_message; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_message ON ONLY public.archive USING btree (message);


--
-- Name: archive_2026_10_message_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2026_10_message_idx ON public.archive_2026_10 USING btree (message);


--
-- Name: archive_peer; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_peer ON ONLY public.archive USING btree (owner, peer, pos);


--
-- Name: archive_2026_10_owner_peer_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2026_10_owner_peer_pos_idx ON public.archive_2026_10 USING btree (owner, peer, pos);


--
-- Name: archive_unarchived; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_unarchived ON ONLY public.archive USING btree (owner, pos) WHERE (((flags)::integer & 1) = 0);


--
-- Name: archive_2026_10_owner_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2026_10_owner_pos_idx ON public.archive_2026_10 USING btree (owner, pos) WHERE (((flags)::integer & 1) = 0);


--
-- Name: archive_2027_01_message_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2027_01_message_idx ON public.archive_2027_01 USING btree (message);


--
-- Name: archive_2027_01_owner_peer_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2027_01_owner_peer_pos_idx ON public.archive_2027_01 USING btree (owner, peer, pos);


--
-- Name: archive_2027_01_owner_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2027_01_owner_pos_idx ON public.archive_2027_01 USING btree (owner, pos) WHERE (((flags)::integer & 1) = 0);


--
-- Name: archive_2027_02_message_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2027_02_message_idx ON public.archive_2027_02 USING btree (message);


--
-- Name: archive_2027_02_owner_peer_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2027_02_owner_peer_pos_idx ON public.archive_2027_02 USING btree (owner, peer, pos);


--
-- Name: archive_2027_02_owner_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2027_02_owner_pos_idx ON public.archive_2027_02 USING btree (owner, pos) WHERE (((flags)::integer & 1) = 0);


--
-- Name: archive_amendment_order; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_amendment_order ON public.archive_amendment USING btree (owner, number);


--
-- Name: archive_copied_message_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_copied_message_idx ON public.archive_copied USING btree (message);


--
-- Name: archive_copied_owner_peer_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_copied_owner_peer_pos_idx ON public.archive_copied USING btree (owner, peer, pos);


--
-- Name: archive_copied_owner_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_copied_owner_pos_idx ON public.archive_copied USING btree (owner, pos) WHERE (((flags)::integer & 1) = 0);


--
-- Name: archive_default_message_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_default_message_idx ON public.archive_default USING btree (message);


--
-- Name: archive_default_owner_peer_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_default_owner_peer_pos_idx ON public.archive_default USING btree (owner, peer, pos);


--
-- Name: archive_default_owner_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_default_owner_pos_idx ON public.archive_default USING btree (owner, pos) WHERE (((flags)::integer & 1) = 0);


--
-- Name: archive_discard_amendment; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_discard_amendment ON public.archive_discard USING btree (database) WHERE ((NOT is_done) AND (amendment IS NOT NULL));


--
-- Name: archive_discard_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_discard_due ON public.archive_discard USING btree (database, since) WHERE (NOT is_done);


--
-- Name: archive_erasure_name; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_erasure_name ON public.archive_erasure USING btree (name);


--
-- Name: archive_erasure_of_rooms; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_erasure_of_rooms ON public.archive_erasure USING btree (at) WHERE (rooms IS NOT NULL);


--
-- Name: archive_erasure_order; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_erasure_order ON public.archive_erasure USING btree (at);


--
-- Name: archive_placement_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_placement_due ON public.archive_placement USING btree (database, due_at);


--
-- Name: archive_placement_missing; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_placement_missing ON public.archive_placement USING btree (database) WHERE is_missing;


--
-- Name: archive_placement_next; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_placement_next ON public.archive_placement USING btree (next_database) WHERE (next_database IS NOT NULL);


--
-- Name: archive_removal_name; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_removal_name ON public.archive_removal USING btree (name);


--
-- Name: archive_span_order; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_span_order ON public.archive_span USING btree (owner, peer, last_pos) INCLUDE (first_pos, first_at, month);


--
-- Name: audit_entry_host; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX audit_entry_host ON public.audit_entry USING btree (host, id);


--
-- Name: captcha_attempt_expiry; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX captcha_attempt_expiry ON public.captcha_attempt USING btree (expires_at);


--
-- Name: client_last_seen; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX client_last_seen ON public.client USING btree (last_seen);


--
-- Name: group_account_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX group_account_due ON public.group_account USING btree (account) WHERE (changed > applied);


--
-- Name: group_member_account; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX group_member_account ON public.group_member USING btree (account);


--
-- Name: hook_event_queue; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX hook_event_queue ON public.hook_event USING btree (queue, id, at, size);


--
-- Name: idempotency_key_age; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX idempotency_key_age ON public.idempotency_key USING btree (caller, started_at);


--
-- Name: invitation_account; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX invitation_account ON public.invitation USING btree (account);


--
-- Name: invitation_creator_account; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX invitation_creator_account ON public.invitation USING btree (creator_account);


--
-- Name: invitation_creator_token; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX invitation_creator_token ON public.invitation USING btree (creator_token);


--
-- Name: invitation_group_name; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX invitation_group_name ON public.invitation_group USING btree (host, name);


--
-- Name: invitation_name; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX invitation_name ON public.invitation USING btree (host, localpart);


--
-- Name: invitation_pending; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX invitation_pending ON public.invitation USING btree (id) WHERE (contact IS NOT NULL);


--
-- Name: invitation_unused; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX invitation_unused ON public.invitation USING btree (created_at, id) WHERE (state = 0);


--
-- Name: message_unowned; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_unowned ON ONLY public.message USING btree (id) WHERE (owners <= 0);


--
-- Name: message_2026_10_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_2026_10_id_idx ON public.message_2026_10 USING btree (id) WHERE (owners <= 0);


--
-- Name: message_2027_01_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_2027_01_id_idx ON public.message_2027_01 USING btree (id) WHERE (owners <= 0);


--
-- Name: message_2027_02_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_2027_02_id_idx ON public.message_2027_02 USING btree (id) WHERE (owners <= 0);


--
-- Name: message_copied_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_copied_id_idx ON public.message_copied USING btree (id) WHERE (owners <= 0);


--
-- Name: message_default_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_default_id_idx ON public.message_default USING btree (id) WHERE (owners <= 0);


--
-- Name: message_words; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_words ON public.message_text USING gin (words);


--
-- Name: outbox_pair; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX outbox_pair ON public.outbox USING btree (host, domain, seq);


--
-- Name: profile_name_key; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX profile_name_key ON public.profile USING btree (name_key);


--
-- Name: pubsub_affiliation_jid; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX pubsub_affiliation_jid ON public.pubsub_affiliation USING btree (jid, node);


--
-- Name: pubsub_child_collection; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX pubsub_child_collection ON public.pubsub_child USING btree (collection);


--
-- Name: pubsub_item_seq; Type: INDEX; Schema: public; Owner: -
--

CREATE UNIQUE INDEX pubsub_item_seq ON public.pubsub_item USING btree (node, seq);


--
-- Name: pubsub_maker_nodes; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX pubsub_maker_nodes ON public.pubsub_maker USING btree (maker, service);


--
-- Name: pubsub_subscription_ends; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX pubsub_subscription_ends ON public.pubsub_subscription USING btree (ends_at) WHERE (ends_at IS NOT NULL);


--
-- Name: pubsub_subscription_jid; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX pubsub_subscription_jid ON public.pubsub_subscription USING btree (jid, node);


--
-- Name: push_registration_device; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX push_registration_device ON public.push_registration USING btree (device);


--
-- Name: resend_key_at; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX resend_key_at ON public.resend_key USING btree (at);


--
-- Name: room_affiliation_jid; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX room_affiliation_jid ON public.room_affiliation USING btree (jid, affiliation);


--
-- Name: room_public; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX room_public ON public.room USING btree (service, name) WHERE (public = 1);


--
-- Name: room_temporary; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX room_temporary ON public.room USING btree (service, name) WHERE (persistent = 0);


--
-- Name: saved_session_account; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX saved_session_account ON public.saved_session USING btree (account);


--
-- Name: saved_session_expires; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX saved_session_expires ON public.saved_session USING btree (expires_at);


--
-- Name: stranger_at; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX stranger_at ON public.stranger USING btree (at);


--
-- Name: stranger_host; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX stranger_host ON public.stranger USING btree (host, state, at);


--
-- Name: transfer_account; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX transfer_account ON public.transfer USING btree (account, started_at);


--
-- Name: transfer_host; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX transfer_host ON public.transfer USING btree (host, started_at);


--
-- Name: transfer_running; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX transfer_running ON public.transfer USING btree (updated_at) WHERE (outcome IS NULL);


--
-- Name: transfer_started; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX transfer_started ON public.transfer USING btree (started_at);


--
-- Name: upload_account; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX upload_account ON public.upload USING btree (account, made_at);


--
-- Name: upload_empty; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX upload_empty ON public.upload USING btree (made_at) WHERE (stored_at IS NULL);


--
-- Name: upload_expires; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX upload_expires ON public.upload USING btree (expires_at) WHERE (stored_at IS NOT NULL);


--
-- Name: upload_host; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX upload_host ON public.upload USING btree (host, expires_at) INCLUDE (size, stored_at, made_at);


--
-- Name: archive_2026_10_message_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_message ATTACH PARTITION public.archive_2026_10_message_idx;


--
-- Name: archive_2026_10_owner_peer_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_peer ATTACH PARTITION public.archive_2026_10_owner_peer_pos_idx;


--
-- Name: archive_2026_10_owner_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_unarchived ATTACH PARTITION public.archive_2026_10_owner_pos_idx;


--
-- Name: archive_2026_10_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_pkey ATTACH PARTITION public.archive_2026_10_pkey;


--
-- Name: archive_2027_01_message_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_message ATTACH PARTITION public.archive_2027_01_message_idx;


--
-- Name: archive_2027_01_owner_peer_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_peer ATTACH PARTITION public.archive_2027_01_owner_peer_pos_idx;


--
-- Name: archive_2027_01_owner_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_unarchived ATTACH PARTITION public.archive_2027_01_owner_pos_idx;


--
-- Name: archive_2027_01_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_pkey ATTACH PARTITION public.archive_2027_01_pkey;


--
-- Name: archive_2027_02_message_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_message ATTACH PARTITION public.archive_2027_02_message_idx;


--
-- Name: archive_2027_02_owner_peer_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_peer ATTACH PARTITION public.archive_2027_02_owner_peer_pos_idx;


--
-- Name: archive_2027_02_owner_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_unarchived ATTACH PARTITION public.archive_2027_02_owner_pos_idx;


--
-- Name: archive_2027_02_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_pkey ATTACH PARTITION public.archive_2027_02_pkey;


--
-- Name: archive_copied_message_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_message ATTACH PARTITION public.archive_copied_message_idx;


--
-- Name: archive_copied_owner_peer_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_peer ATTACH PARTITION public.archive_copied_owner_peer_pos_idx;


--
-- Name: archive_copied_owner_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_unarchived ATTACH PARTITION public.archive_copied_owner_pos_idx;


--
-- Name: archive_copied_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_pkey ATTACH PARTITION public.archive_copied_pkey;


--
-- Name: archive_default_message_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_message ATTACH PARTITION public.archive_default_message_idx;


--
-- Name: archive_default_owner_peer_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_peer ATTACH PARTITION public.archive_default_owner_peer_pos_idx;


--
-- Name: archive_default_owner_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_unarchived ATTACH PARTITION public.archive_default_owner_pos_idx;


--
-- Name: archive_default_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_pkey ATTACH PARTITION public.archive_default_pkey;


--
-- Name: message_2026_10_id_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_unowned ATTACH PARTITION public.message_2026_10_id_idx;


--
-- Name: message_2026_10_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_pkey ATTACH PARTITION public.message_2026_10_pkey;


--
-- Name: message_2027_01_id_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_unowned ATTACH PARTITION public.message_2027_01_id_idx;


--
-- Name: message_2027_01_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_pkey ATTACH PARTITION public.message_2027_01_pkey;


--
-- Name: message_2027_02_id_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_unowned ATTACH PARTITION public.message_2027_02_id_idx;


--
-- Name: message_2027_02_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_pkey ATTACH PARTITION public.message_2027_02_pkey;


--
-- Name: message_copied_id_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_unowned ATTACH PARTITION public.message_copied_id_idx;


--
-- Name: message_copied_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_pkey ATTACH PARTITION public.message_copied_pkey;


--
-- Name: message_default_id_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_unowned ATTACH PARTITION public.message_default_id_idx;


--
-- Name: message_default_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_pkey ATTACH PARTITION public.message_default_pkey;


--
-- Name: account account_keys_added; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER account_keys_added AFTER INSERT ON public.account FOR EACH ROW WHEN ((new.missing_keys <> 0)) EXECUTE FUNCTION public.count_key_gap();


--
-- Name: account account_keys_changed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER account_keys_changed AFTER UPDATE OF missing_keys, disabled ON public.account FOR EACH ROW WHEN (((old.missing_keys <> 0) OR (new.missing_keys <> 0))) EXECUTE FUNCTION public.count_key_gap();


--
-- Name: account account_keys_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER account_keys_removed AFTER DELETE ON public.account FOR EACH ROW WHEN ((old.missing_keys <> 0)) EXECUTE FUNCTION public.count_key_gap();


--
-- Name: account account_words; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER account_words AFTER INSERT ON public.account REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.account_words();


--
-- Name: archive_placement archive_discard_copies; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER archive_discard_copies AFTER DELETE OR UPDATE OF database, next_database ON public.archive_placement FOR EACH ROW EXECUTE FUNCTION public.archive_discard_copies();


--
-- Name: archive_placement archive_moved_rows_changed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER archive_moved_rows_changed BEFORE UPDATE OF deleted_up_to, moved_up_to ON public.archive_placement FOR EACH ROW EXECUTE FUNCTION public.archive_moved_rows_changed();


--
-- Name: removed_account archive_of_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER archive_of_removed AFTER DELETE ON public.removed_account FOR EACH ROW EXECUTE FUNCTION public.archive_of_removed();


--
-- Name: meta archive_refuse_older_version; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER archive_refuse_older_version BEFORE INSERT ON public.meta FOR EACH ROW WHEN ((new.key = 'stanza_id_key'::text)) EXECUTE FUNCTION public.archive_refuse_older_version();


--
-- Name: archive archive_widen_span; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER archive_widen_span AFTER INSERT OR UPDATE OF owner, pos, month, at, peer ON public.archive FOR EACH ROW WHEN ((new.month < 24324)) EXECUTE FUNCTION public.archive_widen_span();


--
-- Name: account host_size_less; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER host_size_less AFTER DELETE ON public.account FOR EACH ROW EXECUTE FUNCTION public.host_size_less();


--
-- Name: account host_size_more; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER host_size_more AFTER INSERT ON public.account REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.host_size_more();


--
-- Name: profile profile_name_changed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER profile_name_changed BEFORE UPDATE OF name ON public.profile FOR EACH ROW WHEN ((new.name IS DISTINCT FROM old.name)) EXECUTE FUNCTION public.profile_name_changed();


--
-- Name: profile profile_words; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER profile_words AFTER INSERT OR UPDATE OF words ON public.profile FOR EACH ROW EXECUTE FUNCTION public.profile_words();


--
-- Name: pubsub_subscription pubsub_end_reservation; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER pubsub_end_reservation AFTER INSERT ON public.pubsub_subscription FOR EACH ROW EXECUTE FUNCTION public.pubsub_end_reservation();


--
-- Name: pubsub_item pubsub_item_less; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER pubsub_item_less AFTER DELETE ON public.pubsub_item REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.pubsub_item_less();


--
-- Name: pubsub_item pubsub_item_more; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER pubsub_item_more AFTER INSERT ON public.pubsub_item REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.pubsub_item_more();


--
-- Name: account pubsub_of_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER pubsub_of_removed AFTER DELETE ON public.account FOR EACH ROW EXECUTE FUNCTION public.pubsub_of_removed();


--
-- Name: pubsub_subscription pubsub_subscription_less; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER pubsub_subscription_less AFTER DELETE ON public.pubsub_subscription REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.pubsub_subscription_less();


--
-- Name: pubsub_subscription pubsub_subscription_more; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER pubsub_subscription_more AFTER INSERT ON public.pubsub_subscription REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.pubsub_subscription_more();


--
-- Name: meta refuse_older_version; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER refuse_older_version BEFORE INSERT ON public.meta FOR EACH ROW WHEN ((new.key = 'stanza_id_key'::text)) EXECUTE FUNCTION public.refuse_older_version();


--
-- Name: account room_affiliation_of_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER room_affiliation_of_removed AFTER DELETE ON public.account FOR EACH ROW EXECUTE FUNCTION public.room_affiliation_of_removed();


--
-- Name: account upload_of_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER upload_of_removed AFTER DELETE ON public.account FOR EACH ROW EXECUTE FUNCTION public.upload_of_removed();


--
-- Name: account_word account_word_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_word
    ADD CONSTRAINT account_word_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: client client_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.client
    ADD CONSTRAINT client_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: conversation_cache conversation_cache_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.conversation_cache
    ADD CONSTRAINT conversation_cache_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: group_account group_account_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_account
    ADD CONSTRAINT group_account_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: group_member group_member_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_member
    ADD CONSTRAINT group_member_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE SET NULL;


--
-- Name: invitation invitation_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.invitation
    ADD CONSTRAINT invitation_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: invitation invitation_creator_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.invitation
    ADD CONSTRAINT invitation_creator_account_fkey FOREIGN KEY (creator_account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: invitation invitation_creator_token_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.invitation
    ADD CONSTRAINT invitation_creator_token_fkey FOREIGN KEY (creator_token) REFERENCES public.api_token(id) ON DELETE CASCADE;


--
-- Name: invitation_group invitation_group_invitation_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.invitation_group
    ADD CONSTRAINT invitation_group_invitation_fkey FOREIGN KEY (invitation) REFERENCES public.invitation(id) ON DELETE CASCADE;


--
-- Name: pending_request pending_request_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pending_request
    ADD CONSTRAINT pending_request_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: private_xml private_xml_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.private_xml
    ADD CONSTRAINT private_xml_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: profile profile_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.profile
    ADD CONSTRAINT profile_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: pubsub_affiliation pubsub_affiliation_node_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_affiliation
    ADD CONSTRAINT pubsub_affiliation_node_fkey FOREIGN KEY (node) REFERENCES public.pubsub_node(id) ON DELETE CASCADE;


--
-- Name: pubsub_child pubsub_child_collection_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_child
    ADD CONSTRAINT pubsub_child_collection_fkey FOREIGN KEY (collection) REFERENCES public.pubsub_node(id) ON DELETE CASCADE;


--
-- Name: pubsub_child pubsub_child_node_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_child
    ADD CONSTRAINT pubsub_child_node_fkey FOREIGN KEY (node) REFERENCES public.pubsub_node(id) ON DELETE CASCADE;


--
-- Name: pubsub_counter pubsub_counter_node_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_counter
    ADD CONSTRAINT pubsub_counter_node_fkey FOREIGN KEY (node) REFERENCES public.pubsub_node(id) ON DELETE CASCADE;


--
-- Name: pubsub_event pubsub_event_node_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_event
    ADD CONSTRAINT pubsub_event_node_fkey FOREIGN KEY (node) REFERENCES public.pubsub_node(id) ON DELETE CASCADE;


--
-- Name: pubsub_expiry pubsub_expiry_node_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_expiry
    ADD CONSTRAINT pubsub_expiry_node_fkey FOREIGN KEY (node) REFERENCES public.pubsub_node(id) ON DELETE CASCADE;


--
-- Name: pubsub_gone pubsub_gone_node_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_gone
    ADD CONSTRAINT pubsub_gone_node_fkey FOREIGN KEY (node) REFERENCES public.pubsub_node(id) ON DELETE CASCADE;


--
-- Name: pubsub_item pubsub_item_node_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_item
    ADD CONSTRAINT pubsub_item_node_fkey FOREIGN KEY (node) REFERENCES public.pubsub_node(id) ON DELETE CASCADE;


--
-- Name: pubsub_maker pubsub_maker_node_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_maker
    ADD CONSTRAINT pubsub_maker_node_fkey FOREIGN KEY (node) REFERENCES public.pubsub_node(id) ON DELETE CASCADE;


--
-- Name: pubsub_subscription pubsub_subscription_node_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pubsub_subscription
    ADD CONSTRAINT pubsub_subscription_node_fkey FOREIGN KEY (node) REFERENCES public.pubsub_node(id) ON DELETE CASCADE;


--
-- Name: push_registration push_registration_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.push_registration
    ADD CONSTRAINT push_registration_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: room_affiliation room_affiliation_room_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.room_affiliation
    ADD CONSTRAINT room_affiliation_room_fkey FOREIGN KEY (room) REFERENCES public.room(id) ON DELETE CASCADE;


--
-- Name: room_occupant room_occupant_room_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.room_occupant
    ADD CONSTRAINT room_occupant_room_fkey FOREIGN KEY (room) REFERENCES public.room(id) ON DELETE CASCADE;


--
-- Name: roster roster_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.roster
    ADD CONSTRAINT roster_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: roster_removed roster_removed_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.roster_removed
    ADD CONSTRAINT roster_removed_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: saved_session saved_session_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.saved_session
    ADD CONSTRAINT saved_session_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: search_entry search_entry_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.search_entry
    ADD CONSTRAINT search_entry_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- Name: vcard vcard_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.vcard
    ADD CONSTRAINT vcard_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- PostgreSQL database dump complete
--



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
    AS $_$SELECT sha256(convert_to('87e4a794-fc5c-4ed9-a8d1-4e305d98921a' || $1, 'UTF8'))$_$;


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
DECLARE
    names text;
BEGIN
    IF current_setting('eider.reads_archive_databases', true) IS DISTINCT FROM 'on'
        AND EXISTS (SELECT FROM archive_placement WHERE database IS NOT NULL) THEN
        RAISE EXCEPTION 'this version of Eider cannot read the messages in archive databases. '
            'Start the newer version, and empty each of them with `eider archive-db drain`';
    END IF;
    IF current_setting('eider.reads_archive_blocks', true) IS DISTINCT FROM 'on' THEN
        SELECT string_agg(name, ', ' ORDER BY name) INTO names FROM archive_database WHERE has_blocks
            AND (EXISTS (SELECT FROM archive_placement WHERE name IN (database, next_database))
            OR EXISTS (SELECT FROM archive_discard WHERE database = name AND NOT is_done));
    END IF;
    IF names IS NOT NULL THEN
        RAISE EXCEPTION 'this version of Eider cannot read compressed archive databases (%). '
            'Start the newer version, and empty each of them with `eider archive-db drain`', names;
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
-- Name: account_quota; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account_quota (
    account bigint NOT NULL,
    upload_bytes bigint,
    transfer_bytes bigint,
    credit_bytes bigint DEFAULT 0 NOT NULL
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
    expires_at bigint NOT NULL,
    can_pause bigint DEFAULT 0 NOT NULL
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
-- Name: archive_damage; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_damage (
    database text NOT NULL COLLATE pg_catalog."C",
    owner bigint NOT NULL,
    after_pos bigint NOT NULL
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
    reconciled_at bigint DEFAULT 0 NOT NULL,
    has_blocks boolean DEFAULT false NOT NULL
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
-- Name: credit_entry; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.credit_entry (
    account bigint NOT NULL,
    reference text NOT NULL COLLATE pg_catalog."C",
    bytes bigint NOT NULL,
    at bigint NOT NULL
);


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
    creator_token text COLLATE pg_catalog."C",
    room bigint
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
    name_key text COLLATE pg_catalog."C",
    picture_url text COLLATE pg_catalog."C"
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
-- Name: reported_message; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.reported_message (
    report text NOT NULL COLLATE pg_catalog."C",
    stanza_id text NOT NULL COLLATE pg_catalog."C",
    host text NOT NULL COLLATE pg_catalog."C",
    writer text NOT NULL COLLATE pg_catalog."C",
    at bigint NOT NULL,
    in_room bigint NOT NULL,
    stanza text NOT NULL COLLATE pg_catalog."C"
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

INSERT INTO public.account VALUES (1, 'localhost', 'anna', 0, 1799102727334467, '\x0101000027100010f07cf67016786f93babcff4572e200f8001475e6062c715b28328c7260c0e20453b9409a68c60014c78fc208004d9a74364ee3f717f4edd6af7ccf3d010000271000101eb378ff11742818afb1243450b92fab0020bc0eb49558ed9f9e402b05a1cd0d94a1914ff3d7b4abb340da72ac77b51a9c1b0020858a64227bbfb0c26db58a1f6418ec809c5cf1d7057d39c7042a9c730cf98cdf010000271000101f822f85133261bf371eb8824d49462200408cbdbff366055b424144a3d44e24152d297e217f3140b1d3883510cb219fce4b7f14cec79c99bcef47bbccfd537a79111595c426eec0db88f965239210eb4c0b0040542099ad545b68c7b821672b6a37c2f1295cc2e11e54f68b79c24e4d120eb9769765c1f17fbcbedb814d1cfbd31d213732c241e5e16ca4154812ebeec1e9895b', 1799107024619296, 1799107024619296, NULL, 1, '["spam@example.org"]', 1799102733468537, '', 0, NULL, NULL, NULL, 1799102729057776, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (2, 'localhost', 'bert', 0, 1799102728015330, '\x0101000027100010f6e23c9ca567cb45c0d5de6e13b8fde400142b74cae78acba9a566bdd4c79c9827ee99c5a2a60014a257e4021cde538a4608d827f492502917e2ca16010000271000102bf7d7f74e543f892b7e8a3a4b93f86c0020c6619ee5d0db83f6badece916b6ca03e0bba99a4acad274f3c1bee030ced09760020929f3ef2654244fb9c663d4a13b0c5c9a23d699f3670c9d6ba8e9af3de4e2c00010000271000104c9ea32a8cfab81e165771a9dca4e020004007d8e05bbcee9821fd257b2cc6a4cc0a7df26652de8b71c897fa872e9e5926dbb019c6a18c270d0773fee8cd0ca2ec71ea0f1611e545b72ba9412df23bb874220040c09641b267ae8c77d2b6e48b5f7a7b4160226bb19d5b4d129bbc74db19927441917df698949929c994525473ed11e94ff32c29de3e421a495a56f0867b06098e', 1799107024185296, 1799107024185296, NULL, 0, '[]', 1799102730803690, '', 0, NULL, NULL, NULL, 1799102729160361, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (3, 'localhost', 'carl', 0, 1799102728423168, '\x0101000027100010a463c48330152f1062018808be4ea7800014cb4bc5938172fed562f410a213e8435649dfa5d600149f0febe68d25d6d5a0106197997943072b51600901000027100010b554798ce1b087ea88266fedd506040e00206c4058f7d961ccc94477e7306e8d8f9deb449be0ea78d9f96e4093c566834a4300205e0a42bab75bde35556279a4dd2c35d6bfb82eef2ac3c583fb6b830511a97b52010000271000107a16d3a09bf023ec15df36bddac3e511004094da423e98b93e25828a2f506a15e3e4e0151b5548a2a326e884a0001e5c6f64a973c3e54bb0fa0188ef82559b0244d5d123153a91f615af2d08a79a2beb6a4000408cf4ce57301f4c42b83c2c8539ce7e7914342fea7bf484ee5fb12bf0a63866894d80dd0eb0fa315c65bfea08e0e2d72055ba0de2c6c02ad1fd59035986ea7768', 1799107026145296, 1799107026145296, NULL, 0, '[]', 1799102731694685, '', 0, NULL, NULL, NULL, 1799102731165041, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (4, 'localhost', 'dora', 0, 1799137881350745, '\x01010000271000104b04585d953868639db19407da36576d0014021a25d218d06d5bce2bc093d8922bc6ebe407840014324424d543b9ef643db218eaf53bf71d9f51fffd0100002710001037f3396cccc575fef727f653a1549e530020641af13f4608d8d9003f0927023ceefdb0586635343ff48cf0699723433d86dd0020d2eaee991c65d6b0177d93b8166144b9660b88f7ea60f4efc2bb7c5db60ad8b60100002710001013f99e39a4766e52bb75105929d1c7f9004093a1262c95ec2942873bde86952614d6367108cbc7b76ea59afb548440842adb46e7599d2414e4b7a0b1c72db8129c4b8d267d4517d12dc81dc91f26f91d053d004063b7f0f81d1cfb8d4a7bc997f2cb5b30cc9b769db36314edf632856c7377c9130b2cba249f1d1666f823fdc34ac1d2f9e5b39f371fa3e35f78505a37948c28a6', 1799137900508771, 4294967296, NULL, 0, '[]', 1799137906639805, '', 0, NULL, NULL, NULL, 1799137881536151, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (5, 'localhost', 'ute', 0, 1799137881404660, '\x010100002710001071431308a48d8b6f5dcba2af41f7fbfa00147e4ad6fbc028507056d46bea18db27c126bae8860014bba101bdab980058a33985c6ca8061977ead154e0100002710001038c2e251db5b4bc67935cbf579e564140020b30f6327dcad848ff62c7abaf3a24ec56242dbf5d4cc36e2d555f8c1f390effc002072eca6795ba9c2bc5416d257944f3f5a6e230d8753982ebdf43876ea8b4297c601000027100010f5931d25022fde77485ce163733590ed0040efaceedde265f686f41e6c3770e8fa7b818104730a5841aa80e709563463d92e0fd29cf30f4ca537e9df5fa1746c972b78af0efb9eb6e8133eb5db097a85c5c20040205007197d3c95f3c3d2cc3f6fa5d022512f3e5d091cf4e2c78f1ecd9fbd6bf8d8eed3f1ae6c6b17c093e7968502a49cddb10d954f57fb026cf713f54e8bf974', 1799137900505930, 4294967296, NULL, 0, '[]', 1799137906640377, '', 0, NULL, NULL, NULL, 1799137900480154, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (6, 'localhost', 'paul', 0, 1799137881454865, '\x010100002710001008ad64cd98acc3ea47193dd172161eb9001438726f696283d7e704c89989957dbc5803c4e3cd0014dfd5a79ba17179ceee6fc29683564199d9ef4d5d010000271000101b43349bc0bf3d34442ea2eeb11186ec002082b3b8e7bca10b22f540d3922af22f2a8e0d09c87e0978058002123fcf95936f00205f47cd6c84d4d93561d64c6fe2bc97aecb3f3b7e87b64f2ad8816038cab6262701000027100010bd0c6a70dced7e9ac57ba096d4ba677e0040a7f11b56e1d1e9ce6b5485e400daea9c64c14d48ee7c06d8b2344a2b7d3aa7fd34c1939ec97fe1e9993f509dd8e464af3678cc42f2d10bdedff1099efcf08401004053d66cdddb2d8d3f849d9863766b82cf6602db70ddcc0175b845b794930951857dd84b68943362627807d2fad1037c10d5511b35c886ff6607987cb800a2d253', 4294967296, 4294967296, NULL, 0, '[]', 1799137906641389, '', 0, NULL, NULL, NULL, 1799137906623158, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (7, 'localhost', 'sara', 0, 1799137881508657, '\x010100002710001037655c47867be10f314064ee96c0f1d60014e71d3186037b4976771fc6762c868870a620ac3e00143f89387529ec53c37794ca5021f49e9b98751ea201000027100010abc817e78935f66e57e156c6077d15760020fa85fbd7825ef8bf15e1f26bc6cdf29db9dc72520c3eb55f10dfba76ddd08e6c00209d6b09da74197a60f32cbcc951b42254aee9e98ac386fadeea42233711434266010000271000107fe29a2a432b7244cdccf4e3fba3847b0040ee667360883ab956cd42a9c0f86041c58cbc1f8a03bd634e05416154dfde26ac0d33e1dfd08833e7ccdf017914f5ab9c094bd9bbca09d81694bc68e40082d0af00406da2392574b57fc4be3a042984be467e993bd4b3b707830e57308eb6228a9d39d5969a323d71025bf4991f573973e739835043fc17f900050c19ba4c4276eb30', 4294967296, 4294967296, NULL, 0, '[]', NULL, NULL, 0, NULL, NULL, NULL, 1799137906726184, NULL, '\x', '\x', NULL, 0, 0, 0);


--
-- Data for Name: account_quota; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.account_quota VALUES (1, 5368709120, 107374182400, 21474836480);


--
-- Data for Name: account_word; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.account_word VALUES (4, 1, 'dora', 'localhost');
INSERT INTO public.account_word VALUES (4, 1, 'ruiz', 'localhost');


--
-- Data for Name: api_token; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_2027_01; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236783, 24324, 1799137900228120, NULL, 3, 0, 'order@conference.localhost', NULL, '\x0102757465406c6f63616c686f73742701076f7264657240636f6e666572656e63652e6c6f63616c686f73742701090505040e77d4571b61f20884a85d9566995051273e01483e3c696e76697465010706221b2f3e3c2f783e0106', 194, NULL);
INSERT INTO public.archive_2027_01 VALUES (7, 1799137900253126, 24324, 1799137900252308, NULL, 3, 0, 'order@conference.localhost', NULL, '\x010273617261406c6f63616c686f73742701076f7264657240636f6e666572656e63652e6c6f63616c686f73742701090505901769ac1640a6729595c6e0665c287267273e01483e3c696e76697465010706231b2f3e3c2f783e0106', 195, NULL);
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258588, 24324, 1799137900258088, NULL, 3, 0, 'order@conference.localhost', NULL, '\x0102646f7261406c6f63616c686f73742701076f7264657240636f6e666572656e63652e6c6f63616c686f737427010905053dce34de687790f1ab7771addb4c517477273e01483e3c696e766974650107060d0f2f3e3c2f783e0106', 183, NULL);
INSERT INTO public.archive_2027_01 VALUES (6302737527603202, 1799137900355246, 24324, 1799137900354527, NULL, 1, 2, 'dora@localhost', NULL, '\x010001160109050573425ec8abb33a16f3b0bd47c34d396a5127010773717561726540636f6e666572656e63652e6c6f63616c686f73742f646f7261273e0118666f7220616c6c01190146014701097a7634696e7a71645f726a7836394865437043785f77272f3e0106', 197, 'all for');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258589, 24324, 1799137900417033, NULL, 3, 0, 'club@conference.localhost', NULL, '\x0102646f7261406c6f63616c686f7374270107636c756240636f6e666572656e63652e6c6f63616c686f73742701090505e8fae73d146eb932b05ba2408d1cf67667273e01483e3c696e766974650107060d0f2f3e3c2f783e0106', 182, NULL);
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236784, 24324, 1799137900540997, NULL, 11, 0, 'club@conference.localhost', NULL, '\x0102757465406c6f63616c686f7374270107636c756240636f6e666572656e63652e6c6f63616c686f73742701090505963a7250545aad8a372d27b9a114b46e51273e01483e3c696e766974650107646f726106100b2f3e3c2f783e0106', 181, NULL);
INSERT INTO public.archive_2027_01 VALUES (6302737527472129, 1799137901553905, 24324, 1799137901553073, NULL, 1, 2, 'dora@localhost', 'desk', '\x01016f7264657240636f6e666572656e63652e6c6f63616c686f73742f646f72612701160109307274346d7467633034273e01186f666665722030011901460147010905042d82ae979938f3d12a487da34f2d57634167272f3e0106', 184, '0 offer');
INSERT INTO public.archive_2027_01 VALUES (6302737527472129, 1799137901553906, 24324, 1799137901554845, NULL, 1, 2, 'dora@localhost', 'desk', '\x01016f7264657240636f6e666572656e63652e6c6f63616c686f73742f646f72612701160109343371683879736e7a70273e01186f666665722031011901460147010905042d82ae979938f3d12a487da34f2d57634167272f3e0106', 184, '1 offer');
INSERT INTO public.archive_2027_01 VALUES (6302737527472129, 1799137901553907, 24324, 1799137901555348, NULL, 1, 2, 'dora@localhost', 'desk', '\x01016f7264657240636f6e666572656e63652e6c6f63616c686f73742f646f72612701160109726b7273713335376361273e01186f666665722032011901460147010905042d82ae979938f3d12a487da34f2d57634167272f3e0106', 184, '2 offer');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258590, 24324, 1799137901555824, NULL, 13, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096830273e011868656c6c6f2030011a', 105, '0 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236785, 24324, 1799137901555824, NULL, 11, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096830273e011868656c6c6f2030011a', 105, '0 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258591, 24324, 1799137901555824, NULL, 21, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096831273e011868656c6c6f2031011a', 105, '1 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236786, 24324, 1799137901555824, NULL, 19, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096831273e011868656c6c6f2031011a', 105, '1 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258592, 24324, 1799137901555824, NULL, 29, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096832273e011868656c6c6f2032011a', 105, '2 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236787, 24324, 1799137901555824, NULL, 27, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096832273e011868656c6c6f2032011a', 105, '2 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258593, 24324, 1799137901555824, NULL, 37, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096833273e011868656c6c6f2033011a', 105, '3 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236788, 24324, 1799137901555824, NULL, 35, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096833273e011868656c6c6f2033011a', 105, '3 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258594, 24324, 1799137901556111, NULL, 45, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096834273e011868656c6c6f2034011a', 105, '4 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236789, 24324, 1799137901556111, NULL, 27, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096834273e011868656c6c6f2034011a', 105, '4 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258595, 24324, 1799137901556111, NULL, 53, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096835273e011868656c6c6f2035011a', 105, '5 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236790, 24324, 1799137901556111, NULL, 35, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096835273e011868656c6c6f2035011a', 105, '5 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258596, 24324, 1799137901556111, NULL, 61, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096836273e011868656c6c6f2036011a', 105, '6 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236791, 24324, 1799137901556111, NULL, 43, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096836273e011868656c6c6f2036011a', 105, '6 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258597, 24324, 1799137901556111, NULL, 69, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096837273e011868656c6c6f2037011a', 105, '7 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236792, 24324, 1799137901556111, NULL, 51, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096837273e011868656c6c6f2037011a', 105, '7 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258598, 24324, 1799137901556111, NULL, 77, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096838273e011868656c6c6f2038011a', 105, '8 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236793, 24324, 1799137901556111, NULL, 59, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096838273e011868656c6c6f2038011a', 105, '8 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258599, 24324, 1799137901556111, NULL, 85, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096839273e011868656c6c6f2039011a', 105, '9 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236794, 24324, 1799137901556111, NULL, 67, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096839273e011868656c6c6f2039011a', 105, '9 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258600, 24324, 1799137901556111, NULL, 93, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683130273e011868656c6c6f203130011a', 107, '10 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236795, 24324, 1799137901556111, NULL, 75, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683130273e011868656c6c6f203130011a', 107, '10 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258601, 24324, 1799137901556111, NULL, 101, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683131273e011868656c6c6f203131011a', 107, '11 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236796, 24324, 1799137901556111, NULL, 83, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683131273e011868656c6c6f203131011a', 107, '11 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258602, 24324, 1799137901556111, NULL, 109, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683132273e011868656c6c6f203132011a', 107, '12 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236797, 24324, 1799137901556111, NULL, 91, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683132273e011868656c6c6f203132011a', 107, '12 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258603, 24324, 1799137901556111, NULL, 117, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683133273e011868656c6c6f203133011a', 107, '13 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236798, 24324, 1799137901556111, NULL, 99, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683133273e011868656c6c6f203133011a', 107, '13 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258604, 24324, 1799137901556111, NULL, 125, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683134273e011868656c6c6f203134011a', 107, '14 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236799, 24324, 1799137901556111, NULL, 107, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683134273e011868656c6c6f203134011a', 107, '14 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258605, 24324, 1799137901556111, NULL, 133, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683135273e011868656c6c6f203135011a', 107, '15 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236800, 24324, 1799137901556111, NULL, 115, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683135273e011868656c6c6f203135011a', 107, '15 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258606, 24324, 1799137901556111, NULL, 141, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683136273e011868656c6c6f203136011a', 107, '16 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236801, 24324, 1799137901556111, NULL, 123, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683136273e011868656c6c6f203136011a', 107, '16 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258607, 24324, 1799137901556111, NULL, 149, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683137273e011868656c6c6f203137011a', 107, '17 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236802, 24324, 1799137901556111, NULL, 131, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683137273e011868656c6c6f203137011a', 107, '17 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258608, 24324, 1799137901556111, NULL, 157, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683138273e011868656c6c6f203138011a', 107, '18 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236803, 24324, 1799137901556111, NULL, 139, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683138273e011868656c6c6f203138011a', 107, '18 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258609, 24324, 1799137901556382, NULL, 165, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683139273e011868656c6c6f203139011a', 107, '19 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236804, 24324, 1799137901556382, NULL, 131, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683139273e011868656c6c6f203139011a', 107, '19 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258610, 24324, 1799137901556382, NULL, 173, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683230273e011868656c6c6f203230011a', 107, '20 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236805, 24324, 1799137901556382, NULL, 139, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683230273e011868656c6c6f203230011a', 107, '20 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258611, 24324, 1799137901556382, NULL, 181, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683231273e011868656c6c6f203231011a', 107, '21 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236806, 24324, 1799137901556382, NULL, 147, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683231273e011868656c6c6f203231011a', 107, '21 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258612, 24324, 1799137901559551, NULL, 189, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683232273e011868656c6c6f203232011a', 107, '22 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236807, 24324, 1799137901559551, NULL, 11, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683232273e011868656c6c6f203232011a', 107, '22 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258613, 24324, 1799137901559551, NULL, 197, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683233273e011868656c6c6f203233011a', 107, '23 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236808, 24324, 1799137901559551, NULL, 19, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683233273e011868656c6c6f203233011a', 107, '23 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258614, 24324, 1799137901559551, NULL, 205, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683234273e011868656c6c6f203234011a', 107, '24 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236809, 24324, 1799137901559551, NULL, 27, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683234273e011868656c6c6f203234011a', 107, '24 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258615, 24324, 1799137901559551, NULL, 213, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683235273e011868656c6c6f203235011a', 107, '25 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236810, 24324, 1799137901559551, NULL, 35, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683235273e011868656c6c6f203235011a', 107, '25 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258616, 24324, 1799137901559551, NULL, 221, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683236273e011868656c6c6f203236011a', 107, '26 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236811, 24324, 1799137901559551, NULL, 43, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683236273e011868656c6c6f203236011a', 107, '26 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258617, 24324, 1799137901559551, NULL, 229, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683237273e011868656c6c6f203237011a', 107, '27 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236812, 24324, 1799137901559551, NULL, 51, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683237273e011868656c6c6f203237011a', 107, '27 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258618, 24324, 1799137901559551, NULL, 237, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683238273e011868656c6c6f203238011a', 107, '28 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236813, 24324, 1799137901559551, NULL, 59, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683238273e011868656c6c6f203238011a', 107, '28 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258619, 24324, 1799137901559551, NULL, 245, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683239273e011868656c6c6f203239011a', 107, '29 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236814, 24324, 1799137901559551, NULL, 67, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683239273e011868656c6c6f203239011a', 107, '29 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258620, 24324, 1799137901559551, NULL, 253, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683330273e011868656c6c6f203330011a', 107, '30 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236815, 24324, 1799137901559551, NULL, 75, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683330273e011868656c6c6f203330011a', 107, '30 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258621, 24324, 1799137901559551, NULL, 261, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683331273e011868656c6c6f203331011a', 107, '31 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236816, 24324, 1799137901559551, NULL, 83, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683331273e011868656c6c6f203331011a', 107, '31 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258622, 24324, 1799137901559551, NULL, 269, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683332273e011868656c6c6f203332011a', 107, '32 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236817, 24324, 1799137901559551, NULL, 91, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683332273e011868656c6c6f203332011a', 107, '32 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258623, 24324, 1799137901559551, NULL, 277, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683333273e011868656c6c6f203333011a', 107, '33 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236818, 24324, 1799137901559551, NULL, 99, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683333273e011868656c6c6f203333011a', 107, '33 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258624, 24324, 1799137901559551, NULL, 285, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683334273e011868656c6c6f203334011a', 107, '34 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236819, 24324, 1799137901559551, NULL, 107, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683334273e011868656c6c6f203334011a', 107, '34 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258625, 24324, 1799137901559551, NULL, 293, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683335273e011868656c6c6f203335011a', 107, '35 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236820, 24324, 1799137901559551, NULL, 115, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683335273e011868656c6c6f203335011a', 107, '35 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258626, 24324, 1799137901559551, NULL, 301, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683336273e011868656c6c6f203336011a', 107, '36 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236821, 24324, 1799137901559551, NULL, 123, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683336273e011868656c6c6f203336011a', 107, '36 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258627, 24324, 1799137901559551, NULL, 309, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683337273e011868656c6c6f203337011a', 107, '37 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236822, 24324, 1799137901559551, NULL, 131, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683337273e011868656c6c6f203337011a', 107, '37 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258628, 24324, 1799137901559551, NULL, 317, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683338273e011868656c6c6f203338011a', 107, '38 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236823, 24324, 1799137901559551, NULL, 139, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683338273e011868656c6c6f203338011a', 107, '38 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258629, 24324, 1799137901559551, NULL, 325, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683339273e011868656c6c6f203339011a', 107, '39 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236824, 24324, 1799137901559551, NULL, 147, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683339273e011868656c6c6f203339011a', 107, '39 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258630, 24324, 1799137901559551, NULL, 333, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683430273e011868656c6c6f203430011a', 107, '40 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236825, 24324, 1799137901559551, NULL, 155, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683430273e011868656c6c6f203430011a', 107, '40 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258631, 24324, 1799137901559551, NULL, 341, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683431273e011868656c6c6f203431011a', 107, '41 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236826, 24324, 1799137901559551, NULL, 163, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683431273e011868656c6c6f203431011a', 107, '41 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258632, 24324, 1799137901559551, NULL, 349, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683432273e011868656c6c6f203432011a', 107, '42 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236827, 24324, 1799137901559551, NULL, 171, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683432273e011868656c6c6f203432011a', 107, '42 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258633, 24324, 1799137901559551, NULL, 357, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683433273e011868656c6c6f203433011a', 107, '43 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236828, 24324, 1799137901559551, NULL, 179, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683433273e011868656c6c6f203433011a', 107, '43 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258634, 24324, 1799137901559551, NULL, 365, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683434273e011868656c6c6f203434011a', 107, '44 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236829, 24324, 1799137901559551, NULL, 187, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683434273e011868656c6c6f203434011a', 107, '44 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258635, 24324, 1799137901559551, NULL, 373, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683435273e011868656c6c6f203435011a', 107, '45 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236830, 24324, 1799137901559551, NULL, 195, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683435273e011868656c6c6f203435011a', 107, '45 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258636, 24324, 1799137901559551, NULL, 381, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683436273e011868656c6c6f203436011a', 107, '46 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236831, 24324, 1799137901559551, NULL, 203, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683436273e011868656c6c6f203436011a', 107, '46 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258637, 24324, 1799137901559551, NULL, 389, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683437273e011868656c6c6f203437011a', 107, '47 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236832, 24324, 1799137901559551, NULL, 211, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683437273e011868656c6c6f203437011a', 107, '47 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258638, 24324, 1799137901559551, NULL, 397, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683438273e011868656c6c6f203438011a', 107, '48 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236833, 24324, 1799137901559551, NULL, 219, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683438273e011868656c6c6f203438011a', 107, '48 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258639, 24324, 1799137901559551, NULL, 405, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683439273e011868656c6c6f203439011a', 107, '49 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236834, 24324, 1799137901559551, NULL, 227, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683439273e011868656c6c6f203439011a', 107, '49 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258640, 24324, 1799137901559551, NULL, 413, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683530273e011868656c6c6f203530011a', 107, '50 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236835, 24324, 1799137901559551, NULL, 235, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683530273e011868656c6c6f203530011a', 107, '50 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258641, 24324, 1799137901559551, NULL, 421, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683531273e011868656c6c6f203531011a', 107, '51 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236836, 24324, 1799137901559551, NULL, 243, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683531273e011868656c6c6f203531011a', 107, '51 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258642, 24324, 1799137901559551, NULL, 429, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683532273e011868656c6c6f203532011a', 107, '52 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236837, 24324, 1799137901559551, NULL, 251, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683532273e011868656c6c6f203532011a', 107, '52 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258643, 24324, 1799137901559551, NULL, 437, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683533273e011868656c6c6f203533011a', 107, '53 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236838, 24324, 1799137901559551, NULL, 259, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683533273e011868656c6c6f203533011a', 107, '53 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258644, 24324, 1799137901559551, NULL, 445, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683534273e011868656c6c6f203534011a', 107, '54 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236839, 24324, 1799137901559551, NULL, 267, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683534273e011868656c6c6f203534011a', 107, '54 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258645, 24324, 1799137901559551, NULL, 453, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683535273e011868656c6c6f203535011a', 107, '55 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236840, 24324, 1799137901559551, NULL, 275, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683535273e011868656c6c6f203535011a', 107, '55 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258646, 24324, 1799137901559551, NULL, 461, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683536273e011868656c6c6f203536011a', 107, '56 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236841, 24324, 1799137901559551, NULL, 283, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683536273e011868656c6c6f203536011a', 107, '56 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258647, 24324, 1799137901559551, NULL, 469, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683537273e011868656c6c6f203537011a', 107, '57 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236842, 24324, 1799137901559551, NULL, 291, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683537273e011868656c6c6f203537011a', 107, '57 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258648, 24324, 1799137901559551, NULL, 477, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683538273e011868656c6c6f203538011a', 107, '58 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236843, 24324, 1799137901559551, NULL, 299, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683538273e011868656c6c6f203538011a', 107, '58 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258649, 24324, 1799137901559551, NULL, 485, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683539273e011868656c6c6f203539011a', 107, '59 hello');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236844, 24324, 1799137901559551, NULL, 307, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a270109683539273e011868656c6c6f203539011a', 107, '59 hello');
INSERT INTO public.archive_2027_01 VALUES (4, 1799137900258650, 24324, 1799137905599454, NULL, 493, 1, 'ute@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096c617465273e0118616674657220746865206c697374011a', 114, 'after list the');
INSERT INTO public.archive_2027_01 VALUES (5, 1799137900236845, 24324, 1799137905599454, NULL, 11, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b270115010875746506130a2701096c617465273e0118616674657220746865206c697374011a', 114, 'after list the');


--
-- Data for Name: archive_2027_02; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_amendment; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_copied; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_copied VALUES (1, 1, 0, 1799102729807346, 1, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 2, 0, 1799102729807346, 2, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 3, 0, 1799102729807346, 3, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 4, 0, 1799102729807346, 4, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 5, 0, 1799102729807346, 5, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 6, 0, 1799102729807346, 6, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 7, 0, 1799102729807346, 7, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 8, 0, 1799102729807346, 8, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 9, 0, 1799102729807346, 9, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 10, 0, 1799102729807346, 10, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 11, 0, 1799102729807346, 11, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 12, 0, 1799102729807346, 12, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 13, 0, 1799102729807346, 13, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 14, 0, 1799102729807346, 14, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 15, 0, 1799102729807346, 15, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 16, 0, 1799102729807346, 16, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 17, 0, 1799102729807346, 17, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 18, 0, 1799102729807346, 18, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 19, 0, 1799102729815841, 19, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 20, 0, 1799102729815841, 20, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 21, 0, 1799102729815841, 21, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 22, 0, 1799102729815841, 22, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 23, 0, 1799102729815841, 23, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 24, 0, 1799102729815841, 24, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 25, 0, 1799102729815841, 25, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 26, 0, 1799102729815841, 26, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 27, 0, 1799102729815841, 27, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 28, 0, 1799102729815841, 28, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 29, 0, 1799102729815841, 29, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 30, 0, 1799102729815841, 30, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 31, 0, 1799102729815841, 31, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 32, 0, 1799102729815841, 32, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 33, 0, 1799102729815841, 33, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 34, 0, 1799102729815841, 34, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 35, 0, 1799102729815841, 35, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 36, 0, 1799102729815841, 36, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 37, 0, 1799102729815841, 37, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 38, 0, 1799102729815841, 38, 3, 1, 'bert@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 39, 0, 1799102729815841, 39, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 40, 0, 1799102729815841, 40, 5, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 41, 0, 1799102731109244, 41, 29, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 42, 0, 1799102731109244, 42, 37, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 43, 0, 1799102731109244, 43, 45, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 44, 0, 1799102731109244, 44, 53, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 45, 0, 1799102731109244, 45, 61, 1, 'bert@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 1, 0, 1799102729807346, 1, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 2, 0, 1799102729807346, 2, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 3, 0, 1799102729807346, 3, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 4, 0, 1799102729807346, 4, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 5, 0, 1799102729807346, 5, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 6, 0, 1799102729807346, 6, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 7, 0, 1799102729807346, 7, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 8, 0, 1799102729807346, 8, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 9, 0, 1799102729807346, 9, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 10, 0, 1799102729807346, 10, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 11, 0, 1799102729807346, 11, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 12, 0, 1799102729807346, 12, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 13, 0, 1799102729807346, 13, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 14, 0, 1799102729807346, 14, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 15, 0, 1799102729807346, 15, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 16, 0, 1799102729807346, 16, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 17, 0, 1799102729807346, 17, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 18, 0, 1799102729807346, 18, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 19, 0, 1799102729815841, 19, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 20, 0, 1799102729815841, 20, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 21, 0, 1799102729815841, 21, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 22, 0, 1799102729815841, 22, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 23, 0, 1799102729815841, 23, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 24, 0, 1799102729815841, 24, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 25, 0, 1799102729815841, 25, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 26, 0, 1799102729815841, 26, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 27, 0, 1799102729815841, 27, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 28, 0, 1799102729815841, 28, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 29, 0, 1799102729815841, 29, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 30, 0, 1799102729815841, 30, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 31, 0, 1799102729815841, 31, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 32, 0, 1799102729815841, 32, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 33, 0, 1799102729815841, 33, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 34, 0, 1799102729815841, 34, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 35, 0, 1799102729815841, 35, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 36, 0, 1799102729815841, 36, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 37, 0, 1799102729815841, 37, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 38, 0, 1799102729815841, 38, 5, 1, 'anna@localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 39, 0, 1799102729815841, 39, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 40, 0, 1799102729815841, 40, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 41, 0, 1799102731109244, 41, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 42, 0, 1799102731109244, 42, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 43, 0, 1799102731109244, 43, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 44, 0, 1799102731109244, 44, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 45, 0, 1799102731109244, 45, 3, 1, 'anna@localhost', 'desk', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 46, 0, 1799102732290933, 46, 3, 0, 'coven@conference.localhost', NULL, NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 1, 0, 1799102732359698, 47, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 2, 0, 1799102732359698, 48, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 3, 0, 1799102732359698, 49, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 4, 0, 1799102732359698, 50, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 5, 0, 1799102732359698, 51, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 6, 0, 1799102732359698, 52, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 7, 0, 1799102732359698, 53, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 8, 0, 1799102732359698, 54, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 9, 0, 1799102732359698, 55, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 10, 0, 1799102732359698, 56, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 11, 0, 1799102732359698, 57, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 12, 0, 1799102732359698, 58, 1, 2, 'anna@localhost', 'rooms', NULL, NULL, NULL);


--
-- Data for Name: archive_damage; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_database; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_default; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_deletion; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_discard; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_erasure; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_months; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_months VALUES (true, 24324, 24324);


--
-- Data for Name: archive_owner; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_owner VALUES (1, 1799137891266837, 45, '\x');
INSERT INTO public.archive_owner VALUES (2, 1799137891266843, 40, '\x');
INSERT INTO public.archive_owner VALUES (3, 1799137891266845, 0, '\x');
INSERT INTO public.archive_owner VALUES (1099511627776, 1799137891266850, 0, '\x');
INSERT INTO public.archive_owner VALUES (6302737527472129, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (6302737527603202, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (6302737527734275, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (4, 1799137891266846, 1799137900258589, '\x');
INSERT INTO public.archive_owner VALUES (5, 1799137891266847, 1799137900236845, '\x');
INSERT INTO public.archive_owner VALUES (6, 1799137891266848, 0, '\x');
INSERT INTO public.archive_owner VALUES (7, 1799137891266849, 1799137900253126, '\x');


--
-- Data for Name: archive_placement; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_removal; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_span; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_span VALUES (1, 1, 45, 1799102729807346, 0, '');
INSERT INTO public.archive_span VALUES (1, 1, 45, 1799102729807346, 0, 'bert@localhost');
INSERT INTO public.archive_span VALUES (2, 1, 46, 1799102729807346, 0, '');
INSERT INTO public.archive_span VALUES (2, 1, 45, 1799102729807346, 0, 'anna@localhost');
INSERT INTO public.archive_span VALUES (2, 46, 46, 1799102732290933, 0, 'coven@conference.localhost');
INSERT INTO public.archive_span VALUES (1099511627776, 1, 12, 1799102732359698, 0, '');
INSERT INTO public.archive_span VALUES (1099511627776, 1, 12, 1799102732359698, 0, 'anna@localhost');


--
-- Data for Name: archive_words; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_words VALUES (5, -1, 1799137891266847, '\x');
INSERT INTO public.archive_words VALUES (7, -1, 1799137891266849, '\x');
INSERT INTO public.archive_words VALUES (4, -1, 1799137891266846, '\x');
INSERT INTO public.archive_words VALUES (6302737527603202, -1, 1125899906842624, '\x');
INSERT INTO public.archive_words VALUES (6302737527734275, -1, 1125899906842624, '\x');
INSERT INTO public.archive_words VALUES (6302737527472129, -1, 1125899906842624, '\x');
INSERT INTO public.archive_words VALUES (5, 1799137891266847, 1799137900236800, '\xd2bda304029da3633401029310633401029cd9633401029c4e63340102936f6334010290dc6334010296856334010291fa63340102884b633401028fb86334010231af63340102373c633401023081633401023016633401023413633401023d606334');
INSERT INTO public.archive_words VALUES (6, -1, 1799137891266848, '\x');


--
-- Data for Name: audit_entry; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.audit_entry VALUES ('0664463ef9a1ba35554c6f', 1799102727299514, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"anna@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0664463eff7d34a609527b', 1799102727683380, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"bert@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0664463f0828a696248378', 1799102728251558, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"carl@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6e4e51f5ed486468', 1799137881117173, NULL, 'system user', 'control-socket', NULL, 'storage-adopt', '{"new":false}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6e51a87cc93c29ac', 1799137881335932, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"dora@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6e5263efc8f85737', 1799137881383919, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"ute@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6e534387aec12efa', 1799137881441159, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"paul@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6e540e52e3ed2243', 1799137881493074, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"sara@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6f6e4e921ef29d63', 1799137899990674, NULL, 'system user', 'control-socket', NULL, 'quota-set', '{"account":"anna@localhost","transfer":"100GiB","upload":"5GiB"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6f6f5409a3b5a2a5', 1799137900057609, NULL, 'system user', 'control-socket', NULL, 'credit-add', '{"account":"anna@localhost","bytes":21474836480,"reference":"invoice-1042"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6f6fd07b0b1a91dd', 1799137900089467, 'localhost', 'system user', 'control-socket', NULL, 'profile-set', '{"account":"dora@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6f70cdaf03d48d7c', 1799137900154287, 'localhost', 'system user', 'control-socket', NULL, 'room-create', '{"affiliations":[["ute@localhost","member"],["sara@localhost","member"]],"fields":["roomname","membersonly","whois"],"owner":"dora@localhost","room":"order@conference.localhost","subscribe":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6f72ed7c3351b76f', 1799137900293500, 'localhost', 'system user', 'control-socket', NULL, 'room-create', '{"affiliations":[],"fields":[],"owner":"dora@localhost","room":"square@conference.localhost","subscribe":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6f73a01422c203b8', 1799137900339220, 'localhost', 'system user', 'control-socket', NULL, 'message-send', '{"from":"dora@localhost","nick":null,"to":"square@conference.localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('06644e6f74a27789ad72b1', 1799137900405367, 'localhost', 'system user', 'control-socket', NULL, 'room-create', '{"affiliations":[],"fields":["membersonly","whois"],"owner":"dora@localhost","room":"club@conference.localhost","subscribe":null}', 'done', NULL);


--
-- Data for Name: captcha_attempt; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: client; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: cluster_founding; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.cluster_founding VALUES (true, '\xd9e6504cc2f64ea4abc942eaba2e138f', 8287601084274276861);


--
-- Data for Name: console_logout; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: conversation_cache; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.conversation_cache VALUES (5, '\x03d8c090f7cd93b206bec4c9eecd93b206000000aec502010e646f7261406c6f63616c686f737401fefbb1f8cd93b206d8c090f7cd93b2063cd8c090f7cd93b206d6c090f7cd93b206d4c090f7cd93b206d2c090f7cd93b206d0c090f7cd93b206cec090f7cd93b206ccc090f7cd93b206cac090f7cd93b206c8c090f7cd93b206c6c090f7cd93b206c4c090f7cd93b206c2c090f7cd93b206c0c090f7cd93b206bec090f7cd93b206bcc090f7cd93b206bac090f7cd93b206b8c090f7cd93b206b6c090f7cd93b206b4c090f7cd93b206b2c090f7cd93b206b0c090f7cd93b206aec090f7cd93b206acc090f7cd93b206aac090f7cd93b206a8c090f7cd93b206a6c090f7cd93b206a4c090f7cd93b206a2c090f7cd93b206a0c090f7cd93b2069ec090f7cd93b2069cc090f7cd93b2069ac090f7cd93b20698c090f7cd93b20696c090f7cd93b20694c090f7cd93b20692c090f7cd93b20690c090f7cd93b2068ec090f7cd93b2068cc090f7cd93b2068ac090f7cd93b20688c090f7cd93b20686c090f7cd93b20684c090f7cd93b20682c090f7cd93b20680c090f7cd93b206febf90f7cd93b206fcbf90f7cd93b206fabf90f7cd93b206f8bf90f7cd93b206f6bf90f7cd93b206f4bf90f7cd93b206f2bf90f7cd93b206f0bf90f7cd93b206eebf90f7cd93b206ecbf90f7cd93b206eabf90f7cd93b206e8bf90f7cd93b206e6bf90f7cd93b206e4bf90f7cd93b206e2bf90f7cd93b20600028680a0f7cd93b216000000009fa2e296fde4c4ef5faec502000000828080f7cd93b216e6a3b1f8cd93b2060000009fa2e296fde4c4ef5faec50201a8bab1f8cd93b206e6a3b1f8cd93b20603e6a3b1f8cd93b206e4a3b1f8cd93b206e2a3b1f8cd93b20600000000');
INSERT INTO public.conversation_cache VALUES (7, '\x038cbf92f7cd93b206c2c4c9eecd93b206000000aec5020001828080f7cd93b216e6a3b1f8cd93b2060000009fa2e296fde4c4ef5faec50201a8bab1f8cd93b206e6a3b1f8cd93b20603e6a3b1f8cd93b206e4a3b1f8cd93b206e2a3b1f8cd93b20600000000');


--
-- Data for Name: credit_entry; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.credit_entry VALUES (1, 'invoice-1042', 21474836480, 1799137900059690);


--
-- Data for Name: erasure; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: group_account; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.group_account VALUES (4, 1, 1, '[]');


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

INSERT INTO public.host_size VALUES ('localhost', 7);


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

INSERT INTO public.invitation VALUES ('f16720f3fdf0d9fe3ea940c828d94f55', 1, 'localhost', NULL, 4, 'dora@localhost', 1799137900492523, 4102444800000000, 0, NULL, 0, NULL, 'dora@localhost', NULL, NULL, 6302737527734275);
INSERT INTO public.invitation VALUES ('f16720f3fdf0d9fe3ea940c828d94f55/f9e4f8cd11a124db', 1, 'localhost', NULL, 4, 'dora@localhost', 1799137900492523, 4102444800000000, 3, NULL, 0, NULL, NULL, NULL, NULL, 6302737527734275);


--
-- Data for Name: invitation_group; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: key_gap; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: member_address; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.member_address VALUES (8287601084274276861, '127.0.0.1:5285', '2027-01-05 08:31:41.635966+00', '\xd9e6504cc2f64ea4abc942eaba2e138f');


--
-- Data for Name: member_fence; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.member_fence VALUES ('\xd9e6504cc2f64ea4abc942eaba2e138f', 2, false);


--
-- Data for Name: message_2027_01; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_2027_02; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_copied; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.message_copied VALUES (0, 1, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d312720746f3d2762657274406c6f63616c686f7374273e3c626f64793e31206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f31272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 2, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d332720746f3d2762657274406c6f63616c686f7374273e3c626f64793e33206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f33272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 3, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d352720746f3d2762657274406c6f63616c686f7374273e3c626f64793e35206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f35272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 4, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d372720746f3d2762657274406c6f63616c686f7374273e3c626f64793e37206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f37272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 5, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d392720746f3d2762657274406c6f63616c686f7374273e3c626f64793e39206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f39272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 6, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31312720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3131206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3131272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 7, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31332720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3133206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3133272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 8, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31352720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3135206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3135272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 9, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31372720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3137206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3137272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 10, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31392720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3139206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3139272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 11, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32312720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3231206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3231272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 12, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32332720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3233206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3233272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 13, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32352720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3235206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3235272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 14, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32372720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3237206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3237272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 15, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32392720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3239206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3239272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 16, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33312720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3331206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3331272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 17, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33332720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3333206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3333272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 18, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33352720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3335206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3335272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 19, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d302720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e30206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f30272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 20, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d322720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e32206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f32272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 21, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d342720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e34206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f34272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 22, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d362720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e36206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f36272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 23, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d382720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e38206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f38272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 24, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31302720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3130206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3130272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 25, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31322720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3132206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3132272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 26, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31342720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3134206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3134272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 27, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31362720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3136206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3136272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 28, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31382720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3138206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3138272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 29, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32302720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3230206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3230272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 30, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32322720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3232206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3232272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 31, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32342720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3234206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3234272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 32, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32362720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3236206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3236272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 33, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32382720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3238206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3238272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 34, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33302720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3330206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3330272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 35, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33322720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3332206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3332272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 36, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33342720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3334206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3334272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 37, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33362720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3336206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3336272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 38, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33382720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3338206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3338272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 39, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33372720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3337206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3337272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 40, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33392720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3339206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3339272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 41, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d34302720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3430207768696c6520617761793c2f626f64793e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 42, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d34312720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3431207768696c6520617761793c2f626f64793e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 43, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d34322720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3432207768696c6520617761793c2f626f64793e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 44, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d34332720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3433207768696c6520617761793c2f626f64793e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 45, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d34342720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3434207768696c6520617761793c2f626f64793e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 46, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742720746f3d2762657274406c6f63616c686f7374273e3c7820786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d75632375736572273e3c696e766974652066726f6d3d27616e6e61406c6f63616c686f7374272f3e3c2f783e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 47, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276730273e3c626f64793e726f6f6d203020f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 48, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276731273e3c626f64793e726f6f6d203120f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 49, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276732273e3c626f64793e726f6f6d203220f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 50, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276733273e3c626f64793e726f6f6d203320f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 51, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276734273e3c626f64793e726f6f6d203420f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 52, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276735273e3c626f64793e726f6f6d203520f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 53, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276736273e3c626f64793e726f6f6d203620f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 54, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276737273e3c626f64793e726f6f6d203720f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 55, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276738273e3c626f64793e726f6f6d203820f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 56, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276739273e3c626f64793e726f6f6d203920f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 57, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d27673130273e3c626f64793e726f6f6d20313020f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 58, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d27673131273e3c626f64793e726f6f6d20313120f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c2f6d6573736167653e');


--
-- Data for Name: message_default; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_text; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.message_text VALUES (1, ':1 :2 1 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (2, ':1 :2 3 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (3, ':1 :2 5 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (4, ':1 :2 7 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (5, ':1 :2 9 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (6, ':1 :2 11 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (7, ':1 :2 13 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (8, ':1 :2 15 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (9, ':1 :2 17 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (10, ':1 :2 19 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (11, ':1 :2 21 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (12, ':1 :2 23 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (13, ':1 :2 25 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (14, ':1 :2 27 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (15, ':1 :2 29 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (16, ':1 :2 31 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (17, ':1 :2 33 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (18, ':1 :2 35 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (19, ':2 :1 0 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (20, ':2 :1 2 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (21, ':2 :1 4 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (22, ':2 :1 6 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (23, ':2 :1 8 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (24, ':2 :1 10 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (25, ':2 :1 12 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (26, ':2 :1 14 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (27, ':2 :1 16 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (28, ':2 :1 18 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (29, ':2 :1 20 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (30, ':2 :1 22 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (31, ':2 :1 24 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (32, ':2 :1 26 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (33, ':2 :1 28 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (34, ':2 :1 30 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (35, ':2 :1 32 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (36, ':2 :1 34 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (37, ':2 :1 36 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (38, ':2 :1 38 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (39, ':1 :2 37 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (40, ':1 :2 39 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (41, ':1 :2 40 away while', DEFAULT);
INSERT INTO public.message_text VALUES (42, ':1 :2 41 away while', DEFAULT);
INSERT INTO public.message_text VALUES (43, ':1 :2 42 away while', DEFAULT);
INSERT INTO public.message_text VALUES (44, ':1 :2 43 away while', DEFAULT);
INSERT INTO public.message_text VALUES (45, ':1 :2 44 away while', DEFAULT);
INSERT INTO public.message_text VALUES (47, ':1099511627776 0 room', DEFAULT);
INSERT INTO public.message_text VALUES (48, ':1099511627776 1 room', DEFAULT);
INSERT INTO public.message_text VALUES (49, ':1099511627776 2 room', DEFAULT);
INSERT INTO public.message_text VALUES (50, ':1099511627776 3 room', DEFAULT);
INSERT INTO public.message_text VALUES (51, ':1099511627776 4 room', DEFAULT);
INSERT INTO public.message_text VALUES (52, ':1099511627776 5 room', DEFAULT);
INSERT INTO public.message_text VALUES (53, ':1099511627776 6 room', DEFAULT);
INSERT INTO public.message_text VALUES (54, ':1099511627776 7 room', DEFAULT);
INSERT INTO public.message_text VALUES (55, ':1099511627776 8 room', DEFAULT);
INSERT INTO public.message_text VALUES (56, ':1099511627776 9 room', DEFAULT);
INSERT INTO public.message_text VALUES (57, ':1099511627776 10 room', DEFAULT);
INSERT INTO public.message_text VALUES (58, ':1099511627776 11 room', DEFAULT);


--
-- Data for Name: meta; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.meta VALUES ('deletion_pace', '\x7b226e6f77223a313739393130323732383935393435362c226c696d697473223a7b2261646d696e2e61756469745f64617973223a3336352c2261646d696e2e61756469745f656e7472696573223a313030303030302c2266696c655f70726f78792e7265636f72645f64617973223a39302c226c6f67696e2e636c69656e745f64617973223a33302c22726567697374726174696f6e2e70656e64696e675f64617973223a377d2c227761697473223a7b7d2c22636f6e6669726d65645f6174223a6e756c6c7d');
INSERT INTO public.meta VALUES ('dialback_secrets', '\x000664463f121cfab989c20b68fb8c7aff588c0675be54c4e2d776db38c6653af1a6896e151adff6289046decf48dab906dfe079b491d55b14398182b0fec3172d5fdd2badde20f6');
INSERT INTO public.meta VALUES ('occupant_id_key', '\x20fb34b4223a2f316bc421eae550c982b470d6bf4ca307332cd54f95f74bbf62');
INSERT INTO public.meta VALUES ('owner', '\x3666376539393735313436396632653339616262323762616161323936643730');
INSERT INTO public.meta VALUES ('resumption_id_key', '\x4363aeefeb8f2b8de8bffe44309a403e2fc2df2563eb96f8ef6fc4923b24066d');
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
INSERT INTO public.meta VALUES ('schema/44/usable_from', '\x3339');
INSERT INTO public.meta VALUES ('schema/45/usable_from', '\x3339');
INSERT INTO public.meta VALUES ('schema/46/usable_from', '\x3339');
INSERT INTO public.meta VALUES ('schema/47/usable_from', '\x3339');
INSERT INTO public.meta VALUES ('stanza_id_key', '\x374a9b4ceb7796d1740dca4fcf735f9dbbc42b31a9d53914d69ce4b762f4a95f');
INSERT INTO public.meta VALUES ('uploads_store', '\x6d61726b2d3666376539393735313436396632653339616262323762616161323936643730');
INSERT INTO public.meta VALUES ('local_authority', '\xd157599d2d4012ca097217673272c3cfccc07d5e0a4dc9f6bc054f0e19a1dd972f12127c6d30271d0af64f8a4ab111fa0c8cfe20e18e17130106f237d6f930479962a6fc5ee3ce078224517d85c01b3c8fb3cda0d31f86104dcbdbb3d519721e80e2e244f978af01b5fff2f43d75a1534505fcd6294298dedb9ecdb78d60762c2c49b159a574ef3d799824b2e24163fda02f830bbb3011fe68e959a9192951486edb0c95607d7f08df65dd4011ff28a2cf5c83fe0f847523a5563149484c294c256dfeb4dea0081c2e5fe341103914538eabfdde909ae975f7dcd5d52af4bd113ec7672ac385d1594f7a6b05f5b89a9ae4d98de165e6121fcc33c7e70abb814c25afd97db67582b97dc73efe7c44588cd38df6d9cb1f56f1783eed0527e2b486b2238cd5c5c5909d07dbdf1ba23a10f1896c936909a175a9edc6d45fa73d8690ea4a92b50878295606bb5dc900ff90121e97de10e475f5ea4eb235d848a1341de8502f3f75ec6d9b3b13587c67ec098e14e2d324e29bb0dc077b7b0af5d991a3f03e2e2e045090edb9abf46c0c0b9d35b5b178578ce0b019665f6b3c1deb36d5482cfbd0b3557adee4af497d655400225b13c1838d6809545c1a9f33911f8414bced913c41f3cf1f360557cee808e4c827bbfddab3416845779e9bbb014e64c77e8f45e52cdbbf65910ed744f9d1e61e3055f6f473403e8fc0175cad9a386711c5f9f46f7f5c1964f1ca6980e55cef7cbef6d80343ee31cd961ed6c48ea4824c701556b19bb1efcce00e69595612521a4f61f72983caa9aa5c8ea78de219501eeb8391c656b14e69cbc3c08bb9df56767ca42d1a551ddf867591a8582dc338799f7df9c3a92b372158764f562cc7e924f3157b89df31e780eb0ba61566100b83d6fcc136e02207d7fd0f734e3ad532e05fefec8449a2e8efdf741982bdfb38edff83036cf8cccf4824cd1ca7ae333d5b0e3ff71876bb2c29c1cb089071c4a8ded606de5cbdae975550f2b0ab4029bde95f814aea3c6342566c2f246752bbd6fad13806c8114a12710a410d4154548e8cb556bb5802750793889bc83ec4c42d902583f357e5efca16cc21adbd6648ecdc04dca273371dc2146a14bb97d3e569c0e8ea41acf29d59dcae6f4e88c170a1134ffd64293e25b66a1462a3000b994c1bba8a27d8f3731d9b72829095270112ae1f9ebf2ddf570474f2ba4752');
INSERT INTO public.meta VALUES ('decoy_key', '\x9dac8caf0b1a9fe8de6d2bc716a3af0a522869c5223e90446ba5cd0027967e4a');
INSERT INTO public.meta VALUES ('uploads_claim', '\x35336263323139343239623534613937666133363838656132333231316436360a6337333131313737323535393363316634336663313865633434306539346133');
INSERT INTO public.meta VALUES ('compact_archive', '\x31');


--
-- Data for Name: metric_history; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.metric_history VALUES (300, 1799102729000000, '', 4, '{"bytes-in":2354.1875,"bytes-out":4383.7944,"certificate-remaining":34300796.0,"cluster-bytes":0.0,"commit-p50":0.0077,"commit-p99":0.0252,"connections":0.5,"cpu":0.018231845,"disk-free":76004370000.0,"federation-waiting":0.0,"iq-in":3.3506167,"iq-p99":0.000398,"limit-share":0.0019,"logins":0.8915897,"logins-refused":0.0,"memory":85209090.0,"message-p50":0.031600002,"message-p99":0.044512,"messages-in":13.08547,"messages-refused":0.0,"pool-busy":0.75,"pool-waiting":0.75,"presence-in":2.2432852,"publishes":2.027543,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":3.4518723,"rooms":0.75,"session-queues":0.0,"sessions":0.5,"sessions-waiting":0.0,"slot-moves":0.0,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (3600, 1799102729000000, '', 4, '{"bytes-in":2354.1875,"bytes-out":4383.7944,"certificate-remaining":34300796.0,"cluster-bytes":0.0,"commit-p50":0.0077,"commit-p99":0.0252,"connections":0.5,"cpu":0.018231845,"disk-free":76004370000.0,"federation-waiting":0.0,"iq-in":3.3506167,"iq-p99":0.000398,"limit-share":0.0019,"logins":0.8915897,"logins-refused":0.0,"memory":85209090.0,"message-p50":0.031600002,"message-p99":0.044512,"messages-in":13.08547,"messages-refused":0.0,"pool-busy":0.75,"pool-waiting":0.75,"presence-in":2.2432852,"publishes":2.027543,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":3.4518723,"rooms":0.75,"session-queues":0.0,"sessions":0.5,"sessions-waiting":0.0,"slot-moves":0.0,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (300, 1799137892000000, '73037946cc4f79fd', 16, '{"bytes-in":425.2633,"bytes-out":1283.1273,"certificate-remaining":34300784.0,"cluster-bytes":0.0,"commit-p50":0.00074285717,"commit-p99":0.02304,"connections":0.5,"cpu":0.011411585,"disk-free":73616190000.0,"failures-tolerated":0.0,"federation-waiting":0.0,"iq-in":0.4891598,"iq-p99":0.001592,"limit-share":0.25,"logins":0.2445799,"logins-refused":0.0,"members-up":1.0,"memory":85495810.0,"message-p50":0.0032,"message-p99":0.012672,"messages-in":3.9132783,"messages-refused":0.0,"pool-busy":0.5,"pool-waiting":0.0,"presence-in":0.36686984,"publishes":0.061144974,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":0.18343492,"rooms":1.5,"session-queues":0.0,"sessions":0.5,"sessions-waiting":0.0,"slot-moves":265.8024,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (3600, 1799137892000000, '73037946cc4f79fd', 16, '{"bytes-in":425.2633,"bytes-out":1283.1273,"certificate-remaining":34300784.0,"cluster-bytes":0.0,"commit-p50":0.00074285717,"commit-p99":0.02304,"connections":0.5,"cpu":0.011411585,"disk-free":73616190000.0,"failures-tolerated":0.0,"federation-waiting":0.0,"iq-in":0.4891598,"iq-p99":0.001592,"limit-share":0.25,"logins":0.2445799,"logins-refused":0.0,"members-up":1.0,"memory":85495810.0,"message-p50":0.0032,"message-p99":0.012672,"messages-in":3.9132783,"messages-refused":0.0,"pool-busy":0.5,"pool-waiting":0.0,"presence-in":0.36686984,"publishes":0.061144974,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":0.18343492,"rooms":1.5,"session-queues":0.0,"sessions":0.5,"sessions-waiting":0.0,"slot-moves":265.8024,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');


--
-- Data for Name: outbox; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pending_request; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pending_request VALUES (1, 'carl@localhost', '\x3c70726573656e63652066726f6d3d276361726c406c6f63616c686f73742720747970653d277375627363726962652720746f3d27616e6e61406c6f63616c686f7374273e3c7374617475733e68656c6c6f3c2f7374617475733e3c2f70726573656e63653e', 1799102731181739);
INSERT INTO public.pending_request VALUES (5, 'dora@localhost', '\x3c70726573656e63652066726f6d3d27646f7261406c6f63616c686f73742720746f3d27757465406c6f63616c686f73742720747970653d27737562736372696265272f3e', 1799137900512978);


--
-- Data for Name: private_xml; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.private_xml VALUES (1, 'storage:bookmarks', 'storage', '<storage xmlns=''storage:bookmarks''><conference jid=''room@conference.localhost''/><conference name=''Röom'' autojoin=''true'' jid=''r@c.localhost''/></storage>');


--
-- Data for Name: profile; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.profile VALUES (4, 'Dora Ruiz', NULL, NULL, NULL, '["dora","ruiz"]', '/Dora Ruiz', 'dora ruiz', 'https://cdn.example.org/dora.jpg');


--
-- Data for Name: pubsub_affiliation; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_affiliation VALUES (5, 'anna@localhost', 'owner', '\x');


--
-- Data for Name: pubsub_child; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pubsub_counter; Type: TABLE DATA; Schema: public; Owner: -
--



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

INSERT INTO public.pubsub_item VALUES (1, 'current', 1, 'anna@localhost', '\x3c6e69636b20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6e69636b273e416e6e61204dc3bc6c6c65723c2f6e69636b3e', 1799102729665385);
INSERT INTO public.pubsub_item VALUES (2, 'r@c.localhost', 2, 'anna@localhost/desk', '\x3c636f6e666572656e636520786d6c6e733d2775726e3a786d70703a626f6f6b6d61726b733a3127206e616d653d2752c3b66f6d27206175746f6a6f696e3d2774727565272f3e', 1799102729743571);
INSERT INTO public.pubsub_item VALUES (2, 'room@conference.localhost', 1, 'anna@localhost', '\x3c636f6e666572656e636520786d6c6e733d2775726e3a786d70703a626f6f6b6d61726b733a31272f3e', 1799102729706723);
INSERT INTO public.pubsub_item VALUES (3, 'current', 2, 'anna@localhost', '\x3c73746f7261676520786d6c6e733d2773746f726167653a626f6f6b6d61726b73273e3c636f6e666572656e6365206a69643d27726f6f6d40636f6e666572656e63652e6c6f63616c686f7374272f3e3c636f6e666572656e6365206e616d653d2752c3b66f6d27206175746f6a6f696e3d277472756527206a69643d277240632e6c6f63616c686f7374272f3e3c2f73746f726167653e', 1799102729764824);
INSERT INTO public.pubsub_item VALUES (4, 'current', 1, 'anna@localhost/desk', '\x3c6c69737420786d6c6e733d2765752e73696163732e636f6e766572736174696f6e732e61786f6c6f746c273e3c6465766963652069643d2737272f3e3c2f6c6973743e', 1799102729773767);
INSERT INTO public.pubsub_item VALUES (5, 'n0', 1, 'anna@localhost/rooms', '\x3c656e74727920786d6c6e733d2775726e3a6578616d706c65273e6e65777320303c2f656e7472793e', 1799102732360479);
INSERT INTO public.pubsub_item VALUES (5, 'n1', 2, 'anna@localhost/rooms', '\x3c656e74727920786d6c6e733d2775726e3a6578616d706c65273e6e65777320313c2f656e7472793e', 1799102732403058);
INSERT INTO public.pubsub_item VALUES (5, 'n2', 3, 'anna@localhost/rooms', '\x3c656e74727920786d6c6e733d2775726e3a6578616d706c65273e6e65777320323c2f656e7472793e', 1799102732443159);
INSERT INTO public.pubsub_item VALUES (1799137900101638, 'current', 1, 'dora@localhost', '\x3c6e69636b20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6e69636b273e446f7261205275697a3c2f6e69636b3e', 1799137900145172);


--
-- Data for Name: pubsub_maker; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_maker VALUES (5, 'anna@localhost', 'pubsub.localhost');


--
-- Data for Name: pubsub_node; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_node VALUES (1, 'anna@localhost', 'http://jabber.org/protocol/nick', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2270726573656e6365222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1799102729665385, 1, 65);
INSERT INTO public.pubsub_node VALUES (3, 'anna@localhost', 'storage:bookmarks', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2277686974656c697374222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1799102729719354, 2, 152);
INSERT INTO public.pubsub_node VALUES (5, 'pubsub.localhost', 'news', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a226f70656e222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c22726f737465725f6f66223a22616e6e61406c6f63616c686f7374222c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a226d6178222c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f737562222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1799102732345292, 3, 123);
INSERT INTO public.pubsub_node VALUES (4, 'anna@localhost', 'eu.siacs.conversations.axolotl.devicelist', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2270726573656e6365222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1799102729773767, 1, 68);
INSERT INTO public.pubsub_node VALUES (2, 'anna@localhost', 'urn:xmpp:bookmarks:1', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2277686974656c697374222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a226d6178222c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226e65766572222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1799102729706723, 2, 113);
INSERT INTO public.pubsub_node VALUES (1799137900101638, 'dora@localhost', 'http://jabber.org/protocol/nick', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2270726573656e6365222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1799137900145172, 1, 62);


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

INSERT INTO public.push_registration VALUES (6, -7182451728955856092, 'phone', '<enable xmlns=''urn:xmpp:push:0'' jid=''localhost'' node=''phone''><x xmlns=''jabber:x:data'' type=''submit''><field var=''service''><value>backend</value></field><field var=''device_id''><value>pauls-device</value></field><field var=''known_callers''><value>true</value></field></x></enable>', 1799137906634460, 0);


--
-- Data for Name: removed_account; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: reported_message; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: resend_key; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: room; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room VALUES (1099511627776, 'conference.localhost', 'coven', '\x7b2269735f6f70656e223a747275652c226e616d65223a2248c3b6686c65222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a66616c73652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a747275652c226d6f64657261746564223a66616c73652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a747275652c22616e6f6e796d6f75735f75705f746f223a302c22616e6f6e796d6974795f6368616e676573223a302c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a747275652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d7d', '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174273e3c7375626a6563743e5370656c6c733c2f7375626a6563743e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273639665647546345366c376d73662d4863796f745477272f3e3c64656c617920786d6c6e733d2775726e3a786d70703a64656c6179272066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f737427207374616d703d27323032372d30312d30345432323a34353a33322e3331383033375a272f3e3c2f6d6573736167653e', 0, 1, 1799102731772160, NULL);
INSERT INTO public.room VALUES (6302737527603202, 'conference.localhost', 'square', '\x7b2269735f6f70656e223a747275652c226e616d65223a22222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a747275652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a66616c73652c226d6f64657261746564223a66616c73652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a66616c73652c22616e6f6e796d6f75735f75705f746f223a302c22616e6f6e796d6974795f6368616e676573223a302c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a747275652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d7d', '\x', 1, 1, 1799137900294445, NULL);
INSERT INTO public.room VALUES (6302737527734275, 'conference.localhost', 'club', '\x7b2269735f6f70656e223a747275652c226e616d65223a22222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a747275652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a747275652c226d6f64657261746564223a66616c73652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a747275652c22616e6f6e796d6f75735f75705f746f223a393232333337323033363835343737353830372c22616e6f6e796d6974795f6368616e676573223a312c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a747275652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d7d', '\x', 1, 1, 1799137900409556, NULL);
INSERT INTO public.room VALUES (6302737527472129, 'conference.localhost', 'order', '\x7b2269735f6f70656e223a747275652c226e616d65223a2242696b65222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a747275652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a747275652c226d6f64657261746564223a66616c73652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a747275652c22616e6f6e796d6f75735f75705f746f223a302c22616e6f6e796d6974795f6368616e676573223a312c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a747275652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d2c2264617461223a227b5c2270726963655c223a3132307d227d', '\x', 1, 1, 1799137900158224, NULL);


--
-- Data for Name: room_affiliation; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room_affiliation VALUES (1099511627776, 'anna@localhost', 'owner', NULL, NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (1099511627776, 'bert@localhost', 'member', NULL, NULL, 'added-by-user', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (1099511627776, 'spam@example.org', 'outcast', NULL, NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302737527472129, 'dora@localhost', 'owner', NULL, NULL, 'added-by-operator', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302737527472129, 'sara@localhost', 'member', NULL, NULL, 'added-by-operator', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302737527472129, 'ute@localhost', 'member', NULL, NULL, 'added-by-operator', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302737527603202, 'dora@localhost', 'owner', NULL, NULL, 'added-by-operator', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302737527734275, 'dora@localhost', 'owner', NULL, NULL, 'added-by-operator', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302737527734275, 'ute@localhost', 'member', NULL, NULL, 'added-by-operator', 0, NULL, 0, 0);


--
-- Data for Name: room_gone; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: room_occupant; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: roster; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.roster VALUES (1, 'bert@localhost', 'Bert Ä 🐧', '["Friends"]', 3, 0, 0, 0, 1799102729652000, NULL);
INSERT INTO public.roster VALUES (2, 'anna@localhost', NULL, '[]', 3, 0, 0, 0, 1799102729218000, NULL);
INSERT INTO public.roster VALUES (3, 'anna@localhost', NULL, '[]', 0, 1, 0, 0, 1799102731178000, NULL);
INSERT INTO public.roster VALUES (5, 'dora@localhost', NULL, '[]', 1, 0, 0, 0, 1799137900505930, NULL);
INSERT INTO public.roster VALUES (4, 'ute@localhost', NULL, '[]', 2, 1, 0, 0, 1799137900508771, NULL);


--
-- Data for Name: roster_removed; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: saved_session; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.saved_session VALUES ('yYqR0IybWci347jyMLneoQ', 7, '\x7b2276657273696f6e223a312c226a6964223a2273617261406c6f63616c686f73742f70686f6e65222c226d656368616e69736d223a22534352414d2d5348412d323536222c2273696e63655f6d6963726f73223a313739393133373930363636393230382c22726573756d655f7365636f6e6473223a3630302c2268616e646c6564223a322c2261636b6e6f776c6564676564223a342c2270726573656e6365223a7b227374616e7a61223a223c70726573656e63652066726f6d3d2773617261406c6f63616c686f73742f70686f6e65272f3e222c227072696f72697479223a307d2c22636172626f6e73223a66616c73652c22696e7465726573746564223a66616c73652c22626c6f636b696e675f696e746572657374223a66616c73652c22666f6c6c6f77735f67726f757073223a747275652c226469726563746564223a5b5d2c2273656e74223a5b3235322c355d2c226c656674223a5b5d2c227175657565223a5b5d2c227365617473223a5b5d7d', 4102444800000000);


--
-- Data for Name: schema_migration; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.schema_migration VALUES (1, '2027-01-05 08:31:30.981846+00');
INSERT INTO public.schema_migration VALUES (2, '2027-01-05 08:31:31.008311+00');
INSERT INTO public.schema_migration VALUES (3, '2027-01-05 08:31:31.012642+00');
INSERT INTO public.schema_migration VALUES (4, '2027-01-05 08:31:31.017281+00');
INSERT INTO public.schema_migration VALUES (5, '2027-01-05 08:31:31.020897+00');
INSERT INTO public.schema_migration VALUES (6, '2027-01-05 08:31:31.021561+00');
INSERT INTO public.schema_migration VALUES (7, '2027-01-05 08:31:31.029137+00');
INSERT INTO public.schema_migration VALUES (8, '2027-01-05 08:31:31.031+00');
INSERT INTO public.schema_migration VALUES (9, '2027-01-05 08:31:31.031411+00');
INSERT INTO public.schema_migration VALUES (10, '2027-01-05 08:31:31.036898+00');
INSERT INTO public.schema_migration VALUES (11, '2027-01-05 08:31:31.045043+00');
INSERT INTO public.schema_migration VALUES (12, '2027-01-05 08:31:31.047141+00');
INSERT INTO public.schema_migration VALUES (13, '2027-01-05 08:31:31.048308+00');
INSERT INTO public.schema_migration VALUES (14, '2027-01-05 08:31:31.052885+00');
INSERT INTO public.schema_migration VALUES (15, '2027-01-05 08:31:31.054021+00');
INSERT INTO public.schema_migration VALUES (16, '2027-01-05 08:31:31.05542+00');
INSERT INTO public.schema_migration VALUES (17, '2027-01-05 08:31:31.057624+00');
INSERT INTO public.schema_migration VALUES (18, '2027-01-05 08:31:31.060906+00');
INSERT INTO public.schema_migration VALUES (19, '2027-01-05 08:31:31.064678+00');
INSERT INTO public.schema_migration VALUES (20, '2027-01-05 08:31:31.066096+00');
INSERT INTO public.schema_migration VALUES (21, '2027-01-05 08:31:31.067036+00');
INSERT INTO public.schema_migration VALUES (22, '2027-01-05 08:31:31.073167+00');
INSERT INTO public.schema_migration VALUES (23, '2027-01-05 08:31:31.080946+00');
INSERT INTO public.schema_migration VALUES (24, '2027-01-05 08:31:31.083466+00');
INSERT INTO public.schema_migration VALUES (25, '2027-01-05 08:31:31.084237+00');
INSERT INTO public.schema_migration VALUES (26, '2027-01-05 08:31:31.084762+00');
INSERT INTO public.schema_migration VALUES (27, '2027-01-05 08:31:31.086888+00');
INSERT INTO public.schema_migration VALUES (28, '2027-01-05 08:31:31.091669+00');
INSERT INTO public.schema_migration VALUES (29, '2027-01-05 08:31:31.095512+00');
INSERT INTO public.schema_migration VALUES (30, '2027-01-05 08:31:31.097721+00');
INSERT INTO public.schema_migration VALUES (31, '2027-01-05 08:31:31.100837+00');
INSERT INTO public.schema_migration VALUES (32, '2027-01-05 08:31:31.101194+00');
INSERT INTO public.schema_migration VALUES (33, '2027-01-05 08:31:31.104375+00');
INSERT INTO public.schema_migration VALUES (34, '2027-01-05 08:31:31.104953+00');
INSERT INTO public.schema_migration VALUES (35, '2027-01-05 08:31:31.116412+00');
INSERT INTO public.schema_migration VALUES (36, '2027-01-05 08:31:31.117816+00');
INSERT INTO public.schema_migration VALUES (37, '2027-01-05 08:31:31.118493+00');
INSERT INTO public.schema_migration VALUES (38, '2027-01-05 08:31:31.119242+00');
INSERT INTO public.schema_migration VALUES (39, '2027-01-05 08:31:31.120346+00');
INSERT INTO public.schema_migration VALUES (40, '2027-01-05 08:31:31.129277+00');
INSERT INTO public.schema_migration VALUES (41, '2027-01-05 08:31:31.130208+00');
INSERT INTO public.schema_migration VALUES (42, '2027-01-05 08:31:31.131524+00');
INSERT INTO public.schema_migration VALUES (43, '2027-01-05 08:31:31.133083+00');
INSERT INTO public.schema_migration VALUES (44, '2027-01-05 08:31:31.140953+00');
INSERT INTO public.schema_migration VALUES (45, '2027-01-05 08:31:31.142604+00');
INSERT INTO public.schema_migration VALUES (46, '2027-01-05 08:31:31.143811+00');
INSERT INTO public.schema_migration VALUES (47, '2027-01-05 08:31:31.145474+00');


--
-- Data for Name: search_entry; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.search_entry VALUES (4, 0, '["Dora","Ruiz","",""]', ' 0dora 1ruiz 2dora');


--
-- Data for Name: session_record; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.session_record VALUES (4, 'desk', 'dora@localhost', '');
INSERT INTO public.session_record VALUES (5, 'desk', 'ute@localhost', '');
INSERT INTO public.session_record VALUES (6, 'phone', 'paul@localhost', '');
INSERT INTO public.session_record VALUES (7, 'phone', 'sara@localhost', '');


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

INSERT INTO public.upload VALUES ('4d4f90a8a663b1536c420a94ffa0391d', 4, 'localhost', 'note.txt', 'text/plain', 17, 0, 1799137881541838, 1799137881552693, 9223372036854775807);


--
-- Data for Name: vcard; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.vcard VALUES (1, '<vCard xmlns=''vcard-temp''><FN>Anna Müller</FN></vCard>', '');


--
-- Name: account_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.account_id_seq', 7, true);


--
-- Name: hook_event_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.hook_event_id_seq', 1, true);


--
-- Name: message_block; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.message_block', 2, true);


--
-- Name: pubsub_node_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.pubsub_node_id_seq', 6, true);


--
-- Name: room_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.room_id_seq', 1099511627779, true);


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
-- Name: account_quota account_quota_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_quota
    ADD CONSTRAINT account_quota_pkey PRIMARY KEY (account);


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
-- Name: archive_damage archive_damage_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_damage
    ADD CONSTRAINT archive_damage_pkey PRIMARY KEY (database, owner, after_pos);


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
-- Name: credit_entry credit_entry_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.credit_entry
    ADD CONSTRAINT credit_entry_pkey PRIMARY KEY (account, reference);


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
-- Name: reported_message reported_message_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.reported_message
    ADD CONSTRAINT reported_message_pkey PRIMARY KEY (report, stanza_id);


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
-- Name: archive_2027_01_message_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2027_01_message_idx ON public.archive_2027_01 USING btree (message);


--
-- Name: archive_peer; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_peer ON ONLY public.archive USING btree (owner, peer, pos);


--
-- Name: archive_2027_01_owner_peer_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2027_01_owner_peer_pos_idx ON public.archive_2027_01 USING btree (owner, peer, pos);


--
-- Name: archive_unarchived; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_unarchived ON ONLY public.archive USING btree (owner, pos) WHERE (((flags)::integer & 1) = 0);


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
-- Name: reported_message_age; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX reported_message_age ON public.reported_message USING btree (host, at);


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
-- Name: account_quota account_quota_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_quota
    ADD CONSTRAINT account_quota_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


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
-- Name: credit_entry credit_entry_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.credit_entry
    ADD CONSTRAINT credit_entry_account_fkey FOREIGN KEY (account) REFERENCES public.account_quota(account) ON DELETE CASCADE;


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
-- Name: reported_message reported_message_report_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.reported_message
    ADD CONSTRAINT reported_message_report_fkey FOREIGN KEY (report) REFERENCES public.abuse_report(id) ON DELETE CASCADE;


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



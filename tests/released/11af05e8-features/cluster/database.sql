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
BEGIN
    WITH p AS (UPDATE archive_placement SET version = version + 1, due_at = 0,
        amended = greatest(amended + 1, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint)
        WHERE owner = the_owner AND the_pos > deleted_up_to AND the_pos <= reserved_up_to RETURNING amended)
    INSERT INTO archive_amendment AS a SELECT the_owner, the_pos, amended, new_bytes, new_peer FROM p ON CONFLICT (owner, pos)
        DO UPDATE SET number = excluded.number, bytes = coalesce(new_bytes, a.bytes), peer = coalesce(new_peer, a.peer);
END $$;


--
-- Name: archive_discard_copies(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_discard_copies() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO archive_discard (owner, database, assigned_at) SELECT old.owner, name, assigned_at
        FROM (VALUES (old.database, old.assigned_at), (old.next_database, old.next_assigned_at)) v (name, assigned_at)
        WHERE name IS NOT NULL AND name IS DISTINCT FROM new.database AND name IS DISTINCT FROM new.next_database
        ON CONFLICT DO NOTHING;
    DELETE FROM archive_amendment WHERE owner = old.owner AND new.database IS NULL;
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
-- Name: pubsub_item_less(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_item_less() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    UPDATE pubsub_node n SET bytes = n.bytes - i.bytes FROM
        (SELECT node, sum(octet_length(payload))::bigint AS bytes FROM changed GROUP BY node) i WHERE n.id = i.node;
    RETURN NULL;
END $$;


--
-- Name: pubsub_item_more(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.pubsub_item_more() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    UPDATE pubsub_node n SET bytes = n.bytes + i.bytes FROM
        (SELECT node, sum(octet_length(payload))::bigint AS bytes FROM changed GROUP BY node) i WHERE n.id = i.node;
    RETURN NULL;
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
-- Name: archive_2026_12; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_2026_12 (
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
-- Name: archive_amendment; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_amendment (
    owner bigint NOT NULL,
    pos bigint NOT NULL,
    number bigint NOT NULL,
    bytes bytea,
    peer text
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
    is_draining boolean DEFAULT false NOT NULL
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
-- Name: archive_discard; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_discard (
    owner bigint NOT NULL,
    assigned_at bigint NOT NULL,
    database text NOT NULL COLLATE pg_catalog."C",
    is_done boolean DEFAULT false NOT NULL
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
    CONSTRAINT archive_placement_check CHECK (((moved_up_to <= copied_up_to) AND (copied_up_to <= reserved_up_to) AND ((database IS NOT NULL) OR (moved_up_to = 0))))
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
    note text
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
-- Name: message_2026_12; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.message_2026_12 (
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
    published text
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
-- Name: archive_2026_12; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive ATTACH PARTITION public.archive_2026_12 FOR VALUES FROM (24323) TO (24324);


--
-- Name: archive_2027_01; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive ATTACH PARTITION public.archive_2027_01 FOR VALUES FROM (24324) TO (24325);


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
-- Name: message_2026_12; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message ATTACH PARTITION public.message_2026_12 FOR VALUES FROM (24323) TO (24324);


--
-- Name: message_2027_01; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message ATTACH PARTITION public.message_2027_01 FOR VALUES FROM (24324) TO (24325);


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

INSERT INTO public.account VALUES (1798744538087432, 'tenant.localhost', 'erik', 0, 1798744538111541, '\x010100001000001068aef8a8014586b76fcec51972a211350014eb20e18e9cf57fc2dec09df8e91b8b45a173a57700149de9df63e289fee55b487d0ddd041db0e0b74726010000100000104dd09af22ec0392024b45a5efaa8c66e0020dbb5545cb176f9119136027a858416edd25cc533f5261ce96a01e2c8a5d361800020ed6341e71d1e2293a08c6175c5d55072c317dda7ad5a3e00170f3e481e94bb1a0100001000001070265ff810a3915db6a574019237d2990040110c03fc9fb9e18bb2a7d360829b65f69088b3818bf47cd99f243955fedcd402bab9c48425204de9655a5e352f538b06eb358c081361cb5854d84e8debc1a68e0040a1fa0486d8fea490aede568d76924cc24647d8ae66d305f985fae1286740de2c718dd5e18b47e2f0b9c237372c9521cf468e16504ebb0d932ed5bf326bc48bfa', 0, 0, NULL, 0, '[]', NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1798744537497607, 'localhost', 'sara', 0, 1798744537507307, '\x010100001000001053426cc988154661d42657548e26085f001471c8cb369a3ed8e008e013cbadbc54949f42906900145c5c7885f4e436c5b8bcba564647f06ed84cd4be01000010000010bef301d43b33411aaac3b8994d0aa6810020add965738b12e7975ff4818ab32cb5437f90d3f3bf24a8dc0e35fcdaa725e9c60020131161a91118de63ac46b707f3001e9d9be0b51d0085f26f36ba051d769028a601000010000010a37d71e484ba573c530ab248224d55970040d0bf21771aac0d2b590130fc534988955b4e267e46dd6ebf46a1e1c595b5c7c7a5f71c8863b9cf03f3a36e41be5d0bf7f91416f37b414bc380693125fb4224da00402a10e2bf6c04ab79293c3fbd80827fd5db020756ced610fdad0d93308f1f12762ce39d711c439a1cd29baf5f684ecd223a48cd984430dde8b3cc1b84936c3e55', 0, 0, NULL, 0, '[]', NULL, NULL, 0, NULL, NULL, NULL, 1798744549439440, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1790968528240641, 'localhost', 'anna', 0, 1790968528256535, '\x01010000100000101933c959af257780e0ef18858dc8dbce00147337b3c4f2cb0f6472130c0e83d2dbfef24a025e0014672b602f809d50f008f5d9311c42162252c1a55f0100001000001069a58c52c9ea76356b420f54818e6a5e0020eb92d3fbd850e67f162307652c3a5ad30e48a0900832108b0b63833b57c8f6ea00202b77fdcbfd9157fb848a606900276f6e7759db74afafd7dd6225132dd8725a300100001000001034639c9a5dfb553d7a6499c5f39acbdd004028952ee57e4105cad0c1f4a4b2142fed3e643a44eef0560fbda5cefb87994a6e4edbf8cea047cd40c188bfda2d1c9b8b490ba027758ad272e138112d92a38af1004036f3f415442b68330566882a3ebebbddde1984c69882d88766f322aaf33d50ee9e280bb4efb481db9bb69dc05a2ff22c343f0ba6c253508ed339318d236938bb', 1790968528990103, 0, NULL, 0, '[]', 1798744552274500, '', 0, NULL, NULL, NULL, 1798744541275283, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1790968528437250, 'localhost', 'bert', 0, 1790968528456823, '\x0101000010000010e0ed3eba28ac22233a5368c6c91133a2001497b547a5f3b568db15cc70094081222cd55cc45f001451380dea7edecb014e364e4878676ffbb9cea67501000010000010c97a112432db7483a7853ef1f15338860020507265450b44cead5e7cb7af9e3411b81c595f0ef0036ffce3efb06c0337e700002087d80d8a1659ccd742f275b132522b81d4c61e9f667f3ca16dfd9a6d4a134d4201000010000010ad6b70dc9fed229d4abb7e63a4ac3171004038d89d78ddb9508eb720a1995a40be1007622a21fe6ff42fbeb94e0402551415d8d6d2fcb4f28b13513318e98df2b65ae06774322918b702d51b090a658a6be500400b712592b44d05ad0f4719324af9eba54ba8003a8ad5c75d24954fc6b2661c5e1c4b032935b9c3adff85b858b4749c7222c926479e0cad899634db0623efe37d', 1790968529005261, 0, NULL, 0, '[]', 1798744545638016, '', 0, NULL, NULL, NULL, 1798744541415372, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1798744536383491, 'localhost', 'carl', 0, 1798744536414734, '\x010100001000001046569b383cc3cecbf6fedf082caa8d310014d4d5387a73a10f26660d2081ca8ce795c69da7f500146511861a3ef40a521af39661ae3ad6a7c0e197b00100001000001078220ed2af7bd8c9ffba82c1415760ee00201d2b0031c1d4f421e4f9343b284c0ffa93995c2e3d71b7743b78e6ad3113279f0020392be2202269763ae9651be8484f25f83c719177162726680d35b378086ada5b010000100000107ac9c8d558309f1272e531a64d2484840040c7ef0ecc1a8138632e15e18aceb24fde632c018abd1d7827d95ef6ea50dcdc15af4216900998b179c0832541cddcaf1aa6674ef808562aad0436be3f5e447d9b00409b62df575ff46d5767c8a4cbbf0a1eea5d297d54dbb8693f225121d657cf612b0a4b106024c9e9437740efbc70306bf10b3e9b037689e98da0137d025e62165b', 0, 0, NULL, 0, '[]', 1798744546341114, '', 0, NULL, NULL, NULL, 1798744541564710, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1798744537235462, 'localhost', 'rita', 0, 1798744537284212, '\x010100001000001094d32fed87839cc512ecbabf6b8c0a9f0014ffa0406c2d41685e7d564fd5b397005590f7eaf50014f33e29bcdbb9eee4077a4fa59cf62830eeb605fd010000100000102652b5d1f0c077e5dea7b9eed6d50cc900202d29bd2df683e288390eef593080980ca26679beca710725e3b0a2191762f1b600205201956581d3aee7c854476ae5bb4e5308c8dbdf9c1f7e700299cceb771f1c7601000010000010d7e75e74ccf4f7c9f81648d0c3d1d5c70040e92442d975c620082120673d640ddefc9090872643453bd5880ee6810ad62df9d5f3b2dc048854c0c67b7cd0fe6150c9393d4725e4c18ffdcfdf1bfbf5731a9300408bdd8009db4b276561eef16b0f974844ad1a87c56789fe9bbe88d4a92caf6ff80194e916507d609a76c3a0de7130d02d4e8a9a16df91075a0018942fb9b9ab85', 0, 0, NULL, 0, '[]', NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1798744536711172, 'localhost', 'dora', 0, 1798744536766774, '\x0101000010000010688529d168655fc3f474d7a62fe7a3aa0014bfb58caeb1bb3cd2c45151019245f6200b775d040014f000eb5e1ffd512fefcd1dd7c48587219c4417ac0100001000001093382a8ed0e0cdb550c82d5b23a27af80020de3bc459d2e5c00cf90337598d18857c7b7634de9946bd045b64a0e8b915c7ab002080d1a2d5119f5934b636fa01b14680b790e752d269a5e172dd01a9fc277aae28010000100000100fb640147978ec51dd2a855e11be3acf0040a069217b6414466bd2c3584310354562fea22ace995000ff37628a14b9a17e8bb9c1e9753cc5134c77b8f982fc8e9768c882c350ba975e354e11d0b85f7e5a03004016a94f6e886b29688fa93464e4f21b2fa0435da637da0e03a8597628c693f94025d3506b1137a1f455e2a5de93e35120c07e7c892be89eb4ffffded3f8382bb2', 0, 0, NULL, 0, '[]', 1798744547041707, '', 0, NULL, NULL, NULL, 1798744541750114, NULL, '\x', '\x', NULL, 0, 0, 0);
INSERT INTO public.account VALUES (1798744537038853, 'localhost', 'paul', 0, 1798744537043681, '\x010100001000001050cfc6a953775073b3824a8b502ae0150014ffe9cbbf9f1771703ded69528fb6afae9fe4b0b500147a806d42fd856083811b2978a13f24d02b1f4a5701000010000010b887b15168b6d70d47c4429861e22b4b0020bf700086f8d7d0ed3abfc8e71e3c13713b8e17f131617b3c31da845ea38256d70020f52e17607ef60295e939fa360df5d40c48f34a545bb7bda33e6a5c7e2f5728f50100001000001047f974a1d238d638430309fac7703eff0040f8609704b4294d2b941eac2da425aa450141d3b3460b79ad31560321dcd18d1034a01c48507a67bc85a0d17341bf21c07a1ba358f4d089c021fca1761b7386840040d1a13be78112f89e3d37d55595b4930b8ba92e9d3a015edefde7f0483c4b6ebfe8273becae0bbb06c8378cab911a8001d0b4fd0d24cc24d468a575e0ad26a9d7', 0, 0, NULL, 0, '[]', NULL, NULL, 0, NULL, NULL, NULL, 1798744547914403, NULL, '\x', '\x', NULL, 0, 0, 1);


--
-- Data for Name: account_word; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.account_word VALUES (1790968528240641, 1, 'müller', 'localhost');
INSERT INTO public.account_word VALUES (1790968528240641, 1, 'muller', 'localhost');
INSERT INTO public.account_word VALUES (1790968528240641, 1, 'anna', 'localhost');


--
-- Data for Name: api_token; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.api_token VALUES ('eIWsSzvTmRwd-GLkfNrcJnioeF6tcXtMXpXUUn4HfA4', 'backend', 'accounts:read', 'tenant.localhost', 'system user', 1798744538324717, 4102444800000000);


--
-- Data for Name: archive_2026_10; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_2026_10 VALUES (1790968528240641, 1790968530223330, 24321, 1790968530435128, NULL, 3, 0, 'trip@conference.localhost', NULL, '\x0102616e6e61406c6f63616c686f73742701077472697040636f6e666572656e63652e6c6f63616c686f73742701090505da264deb57ba5a88637e970c080e903251273e01483e3c696e76697465010706231a2f3e3c2f783e0106', 193, NULL);
INSERT INTO public.archive_2026_10 VALUES (1790968528437250, 1790968530223710, 24321, 1790968530771837, NULL, 59, 0, 'trip@conference.localhost', NULL, '\x010262657274406c6f63616c686f73742701077472697040636f6e666572656e63652e6c6f63616c686f7374270109466a2d3266385239666b5354704e424a58794d313441273e01483e3c696e76697465010706231a2f3e3c2f783e0106', 193, NULL);
INSERT INTO public.archive_2026_10 VALUES (6294568157708288, 1790968530581868, 24321, 1790968530840766, NULL, 1, 2, 'anna@localhost', 'desk', '\x01017472697040636f6e666572656e63652e6c6f63616c686f73742f416e6e6127011601097431273e011874726970203101190146014701090505ee69b7a0d7aa72ac92bb341feb02c94951272f3e0106', 174, '1 trip');


--
-- Data for Name: archive_2026_12; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_2026_12 VALUES (1790968528240641, 1798744543240538, 24323, 1798744543201673, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096e30273e011830206e6577204772c3bcc39f65011a', 112, '0 grüße new');
INSERT INTO public.archive_2026_12 VALUES (1790968528437250, 1798744543241046, 24323, 1798744543201673, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096e30273e011830206e6577204772c3bcc39f65011a', 112, '0 grüße new');
INSERT INTO public.archive_2026_12 VALUES (1790968528240641, 1798744543240539, 24323, 1798744543256081, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096e31273e011831206e6577204772c3bcc39f65011a', 112, '1 grüße new');
INSERT INTO public.archive_2026_12 VALUES (1790968528437250, 1798744543241047, 24323, 1798744543256081, NULL, 19, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096e31273e011831206e6577204772c3bcc39f65011a', 112, '1 grüße new');
INSERT INTO public.archive_2026_12 VALUES (6302344166113281, 1798744543301084, 24323, 1798744543298289, NULL, 1, 2, 'anna@localhost', 'desk', '\x010173616c657340636f6e666572656e63652e6c6f63616c686f73742f416e6e6127011601097330273e011873616c65732030011901460147010905050b8aac845c0421eef5e7775ce26ae03941272f3e0106', 176, '0 sales');
INSERT INTO public.archive_2026_12 VALUES (6294568157708288, 1798744543332302, 24323, 1798744543322911, NULL, 1, 2, 'anna@localhost', 'desk', '\x01017472697040636f6e666572656e63652e6c6f63616c686f73742f416e6e6127011601097432273e011874726970203201190146014701090505ee69b7a0d7aa72ac92bb341feb02c94951272f3e0106', 174, '2 trip');
INSERT INTO public.archive_2026_12 VALUES (6294568157708288, 1798744543332303, 24323, 1798744543634753, NULL, 1, 2, 'anna@localhost', 'desk', '\x01017472697040636f6e666572656e63652e6c6f63616c686f7374270116010972657472616374732d364c30637a46665576473336694269476231387a7867273e0139013a01090505e8bd1ccc57d4bc6dfa8818866f5f337867273e3c6d6f6465726174656401106d6573736167652d6d6f6465726174653a3127010a060f192f416e6e61273e0146014701090505ee69b7a0d7aa72ac92bb341feb02c94951272f3e3c2f6d6f646572617465643e3c2f726574726163743e3c6170706c792d746f011066617374656e3a302701090690443027010a06db217265747261637401106d6573736167652d726574726163743a30272f3e3c2f6d6f646572617465643e3c2f6170706c792d746f3e0106', 571, NULL);
INSERT INTO public.archive_2026_12 VALUES (6294568157708288, 1798744543332304, 24323, 1798744547743890, NULL, 1, 2, 'anna@localhost', 'desk', '\x01017472697040636f6e666572656e63652e6c6f63616c686f73742f416e6e6127011601097433273e011874726970203301190146014701090505ee69b7a0d7aa72ac92bb341feb02c94951272f3e0106', 174, '3 trip');
INSERT INTO public.archive_2026_12 VALUES (6294568157708288, 1798744543332305, 24323, 1798744547753359, NULL, 1, 2, 'anna@localhost', 'desk', '\x01017472697040636f6e666572656e63652e6c6f63616c686f73742f416e6e6127011601097434273e011874726970203401190146014701090505ee69b7a0d7aa72ac92bb341feb02c94951272f3e0106', 174, '4 trip');
INSERT INTO public.archive_2026_12 VALUES (1790968528240641, 1798744543240540, 24323, 1798744551650279, NULL, 5, 1, 'sara@localhost', 'phone', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501087361726106130b70686f6e652701097730273e01183020666f722073617261011a', 115, '0 for sara');
INSERT INTO public.archive_2026_12 VALUES (1798744537497607, 1798744551652002, 24323, 1798744551650279, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501087361726106130b70686f6e652701097730273e01183020666f722073617261011a', 115, '0 for sara');
INSERT INTO public.archive_2026_12 VALUES (6302344168341506, 1798744551656352, 24323, 1798744551653943, NULL, 1, 2, 'anna@localhost', 'desk', '\x01016361666540636f6e666572656e63652e6c6f63616c686f73742f416e6e6127011601096330273e011863616665203001190146014701092d7433712d423341433854524a6634695a4f4c334577272f3e0106', 174, '0 cafe');


--
-- Data for Name: archive_2027_01; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_amendment; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_amendment VALUES (6294568157708288, 1790968530581867, 1798744543661749, '\x3c6d6573736167652066726f6d3d277472697040636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d2777726f6e67273e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d27376d6d336f4e657163717953757a516636774c4a4951272f3e3c72657472616374656420786d6c6e733d2775726e3a786d70703a6d6573736167652d726574726163743a31272069643d2772657472616374732d364c30637a46665576473336694269476231387a786727207374616d703d27323032362d31322d33315431393a31353a34332e3535383133375a273e3c6d6f6465726174656420786d6c6e733d2775726e3a786d70703a6d6573736167652d6d6f6465726174653a31272062793d277472697040636f6e666572656e63652e6c6f63616c686f73742f416e6e61273e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d27376d6d336f4e657163717953757a516636774c4a4951272f3e3c2f6d6f646572617465643e3c2f7265747261637465643e3c6d6f6465726174656420786d6c6e733d2775726e3a786d70703a6d6573736167652d6d6f6465726174653a30272062793d277472697040636f6e666572656e63652e6c6f63616c686f73742f416e6e61273e3c72657472616374656420786d6c6e733d2775726e3a786d70703a6d6573736167652d726574726163743a3027207374616d703d27323032362d31322d33315431393a31353a34332e3535383133375a272f3e3c2f6d6f646572617465643e3c2f6d6573736167653e', NULL);


--
-- Data for Name: archive_copied; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_database; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_database VALUES ('one', '2ab5ab2f-8778-4284-a009-c514c3588e48', 5, NULL, false);


--
-- Data for Name: archive_default; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_discard; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_months; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_months VALUES (true, 24323, 24323);


--
-- Data for Name: archive_owner; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_owner VALUES (6294568157708288, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1798744537038853, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1798744537235462, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1798744538087432, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (6302344166113281, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (6302344168341506, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1790968528240641, 0, 1790968530223330, '\x');
INSERT INTO public.archive_owner VALUES (1790968528437250, 0, 1798744543241047, '\x');
INSERT INTO public.archive_owner VALUES (1798744536383491, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1798744536711172, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1798744537497607, 0, 0, '\x');


--
-- Data for Name: archive_placement; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_placement VALUES (1790968528240641, 3, 1798744537908915, 0, 1790968530223329, 1790968530223329, 1790968530223329, 0, 1790968530281654, 1798744538141203, 0, 0, 0, NULL, false, 'one', NULL);
INSERT INTO public.archive_placement VALUES (1790968528437250, 3, 1798744538001373, 0, 1790968530223709, 1790968530223709, 1790968530223709, 0, 1790968530281654, 1798744538179915, 0, 0, 0, NULL, false, 'one', NULL);
INSERT INTO public.archive_placement VALUES (6294568157708288, 5, 1798744538019692, 0, 1790968530581867, 1790968530581867, 1790968530581867, 0, 1790968530824310, 1798744538222779, 1798744543661749, 0, 0, NULL, false, 'one', NULL);


--
-- Data for Name: archive_span; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_span VALUES (1790968528240641, 1790968530223324, 1790968530223330, 1790968530180184, 24321, '');
INSERT INTO public.archive_span VALUES (1790968528240641, 1790968530223330, 1790968530223330, 1790968530435128, 24321, 'trip@conference.localhost');
INSERT INTO public.archive_span VALUES (1790968528437250, 1790968530223704, 1790968530223710, 1790968530180184, 24321, '');
INSERT INTO public.archive_span VALUES (1790968528437250, 1790968530223710, 1790968530223710, 1790968530771837, 24321, 'trip@conference.localhost');
INSERT INTO public.archive_span VALUES (6294568157708288, 1790968530581864, 1790968530581868, 1790968530578895, 24321, '');
INSERT INTO public.archive_span VALUES (6294568157708288, 1790968530581864, 1790968530581868, 1790968530578895, 24321, 'anna@localhost');


--
-- Data for Name: archive_words; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_words VALUES (1790968528240641, -1, 1790968530223329, '\x');
INSERT INTO public.archive_words VALUES (1790968528437250, -1, 1790968530223709, '\x');
INSERT INTO public.archive_words VALUES (6294568157708288, -1, 1790968530581867, '\x');
INSERT INTO public.archive_words VALUES (6302344166113281, -1, 1125899906842624, '\x');
INSERT INTO public.archive_words VALUES (1798744537497607, -1, 1125899906842624, '\x');
INSERT INTO public.archive_words VALUES (6302344168341506, -1, 1125899906842624, '\x');


--
-- Data for Name: audit_entry; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.audit_entry VALUES ('065ce05aed64a118735916', 1790968528200865, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"anna@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065ce05af08f113bca38fd', 1790968528408337, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"bert@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065ce05b0ecba70067b265', 1790968530389927, 'localhost', 'system user', 'control-socket', NULL, 'room-create', '{"affiliations":[],"fields":["membersonly","publicroom","hidehistory"],"owner":"anna@localhost","room":"trip@conference.localhost","subscribe":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('065ce05b139c757e19936a', 1790968530705525, 'localhost', 'system user', 'control-socket', NULL, 'room-set', '{"affiliations":[["bert@localhost","member"]],"fields":[],"room":"trip@conference.localhost","subscribe":true}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d9212c76a8367124', 1798744536329334, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"carl@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d92660a2f14c27fa', 1798744536670370, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"dora@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d92ab0f1a25728fc', 1798744536953073, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"paul@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d92edafe15feed64', 1798744537225982, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"rita@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d9326bd83877284d', 1798744537459672, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"sara@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d935c35509f5bcd0', 1798744537678677, NULL, 'system user', 'control-socket', NULL, 'host-add', '{"host":"tenant.localhost","options":{"max_accounts":"50"}}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d93b3260108f7186', 1798744538034784, 'tenant.localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"erik@tenant.localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d93f93aa7854eab2', 1798744538321834, 'tenant.localhost', 'system user', 'control-socket', NULL, 'token-add', '{"hosts":["tenant.localhost"],"name":"backend","scopes":["accounts:read"],"valid_seconds":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d9420a3c20c61706', 1798744538483260, 'localhost', 'system user', 'control-socket', NULL, 'profile-set', '{"account":"anna@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d94492161d92a7af', 1798744538649110, 'localhost', 'system user', 'control-socket', NULL, 'group-add', '{"everybody":false,"group":"Sales@localhost","members":["anna@localhost","rita@localhost"],"room":"sales@conference.localhost","shown_to":[]}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d9521ca48d32a046', 1798744539536548, 'localhost', 'system user', 'control-socket', NULL, 'group-add', '{"everybody":false,"group":"Pupils@localhost","members":["dora@localhost","paul@localhost"],"room":null,"shown_to":[]}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d9572205ded5f38f', 1798744539865605, 'localhost', 'system user', 'control-socket', NULL, 'group-set', '{"add":[],"everybody":null,"group":"Sales@localhost","no_room":false,"remove":[],"rename":null,"room":null,"shown_to":["Pupils"]}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d95bfeabdde2dccf', 1798744540184235, 'localhost', 'system user', 'control-socket', NULL, 'contact-policy-set', '{"group":"Pupils","host":"localhost","talks_to":"host"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d95f8c196c0afe05', 1798744540417049, 'localhost', 'system user', 'control-socket', NULL, 'user-set', '{"account":"paul@localhost","talks_to":"everyone","trust":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d962b43ede00b93f', 1798744540623934, NULL, 'system user', 'control-socket', NULL, 'invitation-create', '{"from":null,"groups":["Sales"],"host":null,"name":null,"uses":2,"valid_seconds":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d9662554a4b2343d', 1798744540849492, 'localhost', 'system user', 'control-socket', NULL, 'invitation-reset', '{"account":"rita@localhost","valid_seconds":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2d968d2cd886b6d5f', 1798744541024973, 'localhost', 'system user', 'control-socket', NULL, 'room-create', '{"affiliations":[],"fields":["moderatedroom"],"owner":"anna@localhost","room":"cafe@conference.localhost","subscribe":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2da21d16fefb4478d', 1798744553148783, NULL, 'system user', 'control-socket', NULL, 'hook-add', '{"events":["transfer"],"filters":[],"host":null,"jid":null,"name":"crm","on_failure":null,"url_host":"127.0.0.1"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663f2da2629af2c1f1b45', 1798744553433519, 'localhost', 'system user', 'control-socket', NULL, 'hook-add', '{"events":["account"],"filters":[],"host":"localhost","jid":"carl@localhost","name":"bot","on_failure":null,"url_host":null}', 'done', NULL);


--
-- Data for Name: captcha_attempt; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: client; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: cluster_founding; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.cluster_founding VALUES (true, '\xe8fe37ce7fa0455a948ec7cfbf9bbd78', -7456268907421599475);


--
-- Data for Name: console_logout; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: conversation_cache; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.conversation_cache VALUES (1790968528437250, '\x01ae8dd598dbfcb106000000a4c50202197472697040636f6e666572656e63652e6c6f63616c686f737401fafda4b18bb8ae06bc89e2b08bb8ae0601bc89e2b08bb8ae060e616e6e61406c6f63616c686f737401a2f8d698dbfcb106ae8dd598dbfcb10608ae8dd598dbfcb106ac8dd598dbfcb106ba89e2b08bb8ae06b889e2b08bb8ae06b689e2b08bb8ae06b489e2b08bb8ae06b289e2b08bb8ae06b089e2b08bb8ae06018080f0b08bb8ae169e9fe098dbfcb1060000d2e58db18bb8ae06a4c50201be8cdf98dbfcb1069c9fe098dbfcb106039c9fe098dbfcb106d8e58db18bb8ae06d4e58db18bb8ae06');


--
-- Data for Name: erasure; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: group_account; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.group_account VALUES (1790968528240641, 3, 3, '[{"room":"sales@conference.localhost","room_id":6302344166113281,"affiliation":true,"bookmark":true,"is_done":true,"name":"Sales","nick":"Anna Müller"}]');
INSERT INTO public.group_account VALUES (1798744537235462, 2, 2, '[{"room":"sales@conference.localhost","room_id":6302344166113281,"affiliation":true,"bookmark":true,"is_done":true,"name":"Sales","nick":null}]');
INSERT INTO public.group_account VALUES (1798744536711172, 2, 2, '[]');
INSERT INTO public.group_account VALUES (1798744537038853, 2, 2, '[]');


--
-- Data for Name: group_member; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.group_member VALUES ('localhost', 'Sales', 'anna', 1790968528240641);
INSERT INTO public.group_member VALUES ('localhost', 'Sales', 'rita', 1798744537235462);
INSERT INTO public.group_member VALUES ('localhost', 'Pupils', 'dora', 1798744536711172);
INSERT INTO public.group_member VALUES ('localhost', 'Pupils', 'paul', 1798744537038853);


--
-- Data for Name: group_viewer; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.group_viewer VALUES ('localhost', 'Sales', 'Pupils');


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
INSERT INTO public.host_size VALUES ('tenant.localhost', 1);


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

INSERT INTO public.invitation VALUES ('98bf693b7f8a8b9e1b2a4b8b002c834b', 0, 'localhost', NULL, NULL, NULL, 1798744540644949, 4102444800000000, 0, NULL, 1, 'trainees');
INSERT INTO public.invitation VALUES ('af4ed0c007a1dd0a2bdb78d980b7fcc9', 2, 'localhost', 'rita', 1798744537235462, NULL, 1798744540858739, 4102444800000000, 0, NULL, 0, NULL);


--
-- Data for Name: invitation_group; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.invitation_group VALUES ('98bf693b7f8a8b9e1b2a4b8b002c834b', 'Sales', 'localhost');


--
-- Data for Name: key_gap; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: member_address; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.member_address VALUES (-7456268907421599475, '127.0.0.1:14904', '2026-12-31 19:15:45.218595+00', '\xe8fe37ce7fa0455a948ec7cfbf9bbd78');


--
-- Data for Name: member_fence; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.member_fence VALUES ('\xe8fe37ce7fa0455a948ec7cfbf9bbd78', 2, false);


--
-- Data for Name: message_2026_10; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_2026_12; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_2027_01; Type: TABLE DATA; Schema: public; Owner: -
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
INSERT INTO public.meta VALUES ('uploads_store', '\x6d61726b2d6232663866393838613636353030636234393737363566363864366332356337');
INSERT INTO public.meta VALUES ('stanza_id_key', '\x2b3602cdd1f7c0d16d2c65916e4ae7356498cbb7d571fc73594c0266610d32f9');
INSERT INTO public.meta VALUES ('resumption_id_key', '\x9a764e0ecc68b05a8156b611f26b72c95deddee3758fcb8af89389a2dde4d06e');
INSERT INTO public.meta VALUES ('occupant_id_key', '\x52195ab9f557f0d9eda975b5411d25271b103901b8a0d5f8e61bf0a4d8c970ab');
INSERT INTO public.meta VALUES ('dialback_secrets', '\x00065ce05ae2e5e34c9e4cbdb2248837fa9cf93445fd2f03def236235a0379b2ad1b6e87443a6a00f24c757b74f89e421f6521408ebfe87e0211d29b950369d7fb995e41402952d2');
INSERT INTO public.meta VALUES ('compact_archive', '\x31');
INSERT INTO public.meta VALUES ('local_authority', '\x6d5b31537693d0b236490a527724b630cf4fd83cfa5984daccb7fc9dc84b08130e94d35aa5b20d4d579b4a336e68cb7ad7757afc6ce3ffd03ee0778e4273bb067f25bcc694bb766feeeb6c54906efaaaa5d5d37acc003469d042ad61b577474093979cf5473372028a94c49f01a9aa39714fea3bd5e5ffa1980c5e7d098ae67efa600c78921216dea122582a39015db0a470a0996b9442730cb56b74db71fa1738d7f02c1ab2b8ac9d74202360c7f47298f5f9eb93dd844933b6e2d7fba0800b1eb0c06a0065c48a59b745434582ddb510a3ff97255799e54d9fc4a6660af7a98a3be00305426e73712f5d13e67814c01558b91a87780764f78963d8617505fc9841e8c2113ad327b3e19e8bef6abaf93e604c1489220dcf78525c70237817e4d15a96046c30224dbd3c164cb84529cbe26d2dcfa7a4ae8280bdb1fed3df2d1b2a2f52736cd877677e1a2d834f896bc91b5f841aeb89ba482afd74819f4583bef87d7ed41f90658b5e739ab4ac1fd154e0dcb6fa31932cd6cbf4ae788a0151cd56430adaa6b58cc9a8a9129b22c5e8116e4f37c63282505ba939d13e11523ff4756fbec5a12c169cb4152f4952af10ceb824eef673e77fb94549a986b4225d9fcd2f20b2993770f333c0d812e81c29fe8f99882b035ad953750cdb580387360b9b445b2ba4b49b28a48427556a57c5360a417a930126e626598213129f0d6f721cc2cee9f1747099be44cc99f13c0792712a9f9ac9d8b4cd286034a84b932bcbec4ed0a6d8188cc164a943642fe9266f4a366db8f08b728fdc1ff6ebac5a4ed95594184c49d2d8d6cdaa80794674ce8e3f7a979faf68fb5a5f08ea20350ace85e7abc462d3dfd4e5e48db741feda185a1330b39c2581cdfbc16592d6718ef10cafbd8e2a3422a8ebca3eb26a1a107e6ea1a0363f9d0eaf3bb4b61d80361f12d29136d8313f7f5a315c7cba572509df1f5b90862433cf462feadba7e6084ee4c16d2597cef0d8c83ad4b8ff409b0176f5da965f1317e279f9b952c14ec0c46e0e4e8be529a81f2e05d90060a4136748c517d2016ae2140d3b6ada1ab521b26eb57c3fcf0925250e1c1dd0cf4f0d6e7b0c02f30b6530fc5f21c5efb68e577bc0f44a2a215a2797458e97dd18d95d10da15db9e5ce9129f6fd90a6dbdcd1dd8db11a7a0f71ffb09fa6d54c690ea0a3d075b557d3932ae23782c70a650b2');
INSERT INTO public.meta VALUES ('decoy_key', '\x701c3e60a7772b8ebd9eec8d4228ca220a7198f985e8f17b7ed6b0819827015c');
INSERT INTO public.meta VALUES ('hosts_version', '\x4c4a63332d6668334251646979683852545630507941');
INSERT INTO public.meta VALUES ('hooks', '\x5b7b226e616d65223a2263726d222c227175657565223a2263726d2339313961396439333337356465346539222c226576656e7473223a5b227472616e73666572225d2c2266696c74657273223a5b5d2c226f6e5f6661696c757265223a6e756c6c2c22686f737473223a5b5d2c2275726c223a22687474703a2f2f3132372e302e302e313a31343931312f6576656e7473222c22736563726574223a2277687365635f512f4f392b4b686b665364453057554a754949434d4573526c66757461756f6c6f59384378644253442f453d222c226a6964223a6e756c6c2c2274696d656f75745f6d73223a36303030307d2c7b226e616d65223a22626f74222c227175657565223a22626f742338653932383837393466356232326165222c226576656e7473223a5b226163636f756e74225d2c2266696c74657273223a5b5d2c226f6e5f6661696c757265223a6e756c6c2c22686f737473223a5b226c6f63616c686f7374225d2c2275726c223a6e756c6c2c22736563726574223a6e756c6c2c226a6964223a226361726c406c6f63616c686f7374222c2274696d656f75745f6d73223a353030307d5d');


--
-- Data for Name: metric_history; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.metric_history VALUES (300, 1790968528000000, '', 5, '{"bytes-in":293.7515,"bytes-out":1173.397,"certificate-remaining":34300790.0,"cluster-bytes":0.0,"commit-p50":0.0048,"commit-p99":0.0596864,"connections":0.8,"cpu":0.038924534,"disk-free":63117910000.0,"federation-waiting":0.0,"iq-in":0.34543824,"iq-p99":0.000099,"limit-share":0.00125,"logins":0.32370362,"logins-refused":0.0,"memory":93164340.0,"message-p50":0.0768,"message-p99":0.101888,"messages-in":1.8999103,"messages-refused":0.0,"pool-busy":0.0,"pool-waiting":0.0,"presence-in":1.14383,"publishes":0.0,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":1.381753,"rooms":0.0,"session-queues":409.6,"sessions":0.8,"sessions-waiting":0.0,"slot-moves":0.0,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (3600, 1790968528000000, '', 5, '{"bytes-in":293.7515,"bytes-out":1173.397,"certificate-remaining":34300790.0,"cluster-bytes":0.0,"commit-p50":0.0048,"commit-p99":0.0596864,"connections":0.8,"cpu":0.038924534,"disk-free":63117910000.0,"federation-waiting":0.0,"iq-in":0.34543824,"iq-p99":0.000099,"limit-share":0.00125,"logins":0.32370362,"logins-refused":0.0,"memory":93164340.0,"message-p50":0.0768,"message-p99":0.101888,"messages-in":1.8999103,"messages-refused":0.0,"pool-busy":0.0,"pool-waiting":0.0,"presence-in":1.14383,"publishes":0.0,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":1.381753,"rooms":0.0,"session-queues":409.6,"sessions":0.8,"sessions-waiting":0.0,"slot-moves":0.0,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (300, 1798744536000000, '988602ef0758790d', 18, '{"bytes-in":344.45578,"bytes-out":776.155,"certificate-remaining":26524772.0,"cluster-bytes":0.0,"commit-p50":0.007466667,"commit-p99":0.037476573,"connections":1.3333334,"cpu":0.063396834,"disk-free":62944346000.0,"failures-tolerated":0.0,"federation-waiting":0.0,"iq-in":0.9472176,"iq-p99":0.14558257,"limit-share":0.002,"logins":0.3353167,"logins-refused":0.0,"members-up":1.0,"memory":105766910.0,"message-p50":0.0384,"message-p99":0.050944,"messages-in":0.44139627,"messages-refused":0.0,"pool-busy":0.0,"pool-waiting":0.0,"presence-in":0.50297505,"publishes":0.4724556,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":0.5531685,"rooms":2.3333333,"session-queues":421.66666,"sessions":1.3333334,"sessions-waiting":0.22222222,"slot-moves":216.70203,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (3600, 1798744536000000, '988602ef0758790d', 18, '{"bytes-in":344.45578,"bytes-out":776.155,"certificate-remaining":26524772.0,"cluster-bytes":0.0,"commit-p50":0.007466667,"commit-p99":0.037476573,"connections":1.3333334,"cpu":0.063396834,"disk-free":62944346000.0,"failures-tolerated":0.0,"federation-waiting":0.0,"iq-in":0.9472176,"iq-p99":0.14558257,"limit-share":0.002,"logins":0.3353167,"logins-refused":0.0,"members-up":1.0,"memory":105766910.0,"message-p50":0.0384,"message-p99":0.050944,"messages-in":0.44139627,"messages-refused":0.0,"pool-busy":0.0,"pool-waiting":0.0,"presence-in":0.50297505,"publishes":0.4724556,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.0,"refused":0.0,"resumptions":0.0,"room-deliveries":0.5531685,"rooms":2.3333333,"session-queues":421.66666,"sessions":1.3333334,"sessions-waiting":0.22222222,"slot-moves":216.70203,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');


--
-- Data for Name: outbox; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pending_request; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: private_xml; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.private_xml VALUES (1798744537235462, 'storage:bookmarks', 'storage', '<storage xmlns=''storage:bookmarks''><conference name=''Sales'' autojoin=''true'' jid=''sales@conference.localhost''/></storage>');
INSERT INTO public.private_xml VALUES (1790968528240641, 'storage:bookmarks', 'storage', '<storage xmlns=''storage:bookmarks''><conference name=''Sales'' autojoin=''true'' jid=''sales@conference.localhost''><nick>Anna Müller</nick></conference></storage>');
INSERT INTO public.private_xml VALUES (1790968528437250, 'urn:eider:push:0', 'mute', '<mute xmlns=''urn:eider:push:0''><chat jid=''carl@localhost''/></mute>');


--
-- Data for Name: profile; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.profile VALUES (1790968528240641, 'Anna Müller', 'anna@example.org', NULL, NULL, '["anna","muller","müller"]', '/Anna Müller');


--
-- Data for Name: pubsub_affiliation; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pubsub_child; Type: TABLE DATA; Schema: public; Owner: -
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

INSERT INTO public.pubsub_item VALUES (1798744538611713, 'current', 1, 'anna@localhost', '\x3c6e69636b20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6e69636b273e416e6e61204dc3bc6c6c65723c2f6e69636b3e', 1798744538634602);
INSERT INTO public.pubsub_item VALUES (1798744539070466, 'sales@conference.localhost', 1, 'rita@localhost', '\x3c636f6e666572656e636520786d6c6e733d2775726e3a786d70703a626f6f6b6d61726b733a3127206e616d653d2753616c657327206175746f6a6f696e3d2774727565272f3e', 1798744539101465);
INSERT INTO public.pubsub_item VALUES (1798744539136003, 'current', 1, 'rita@localhost', '\x3c73746f7261676520786d6c6e733d2773746f726167653a626f6f6b6d61726b73273e3c636f6e666572656e6365206e616d653d2753616c657327206175746f6a6f696e3d277472756527206a69643d2773616c657340636f6e666572656e63652e6c6f63616c686f7374272f3e3c2f73746f726167653e', 1798744539140574);
INSERT INTO public.pubsub_item VALUES (1798744539201540, 'sales@conference.localhost', 1, 'anna@localhost', '\x3c636f6e666572656e636520786d6c6e733d2775726e3a786d70703a626f6f6b6d61726b733a3127206e616d653d2753616c657327206175746f6a6f696e3d2774727565273e3c6e69636b3e416e6e61204dc3bc6c6c65723c2f6e69636b3e3c2f636f6e666572656e63653e', 1798744539247496);
INSERT INTO public.pubsub_item VALUES (1798744539201541, 'current', 1, 'anna@localhost', '\x3c73746f7261676520786d6c6e733d2773746f726167653a626f6f6b6d61726b73273e3c636f6e666572656e6365206e616d653d2753616c657327206175746f6a6f696e3d277472756527206a69643d2773616c657340636f6e666572656e63652e6c6f63616c686f7374273e3c6e69636b3e416e6e61204dc3bc6c6c65723c2f6e69636b3e3c2f636f6e666572656e63653e3c2f73746f726167653e', 1798744539261447);
INSERT INTO public.pubsub_item VALUES (1798744541822982, '4a5eb7171b58e08a6881721e3b43d5a44419a2be', 1, 'bert@localhost/desk', '\x3c6461746120786d6c6e733d2775726e3a786d70703a6176617461723a64617461273e6956424f5277304b47676f414141414e5355684555674141414145414141414243415941414141664663534a4141414144556c4551565234326d4e6b2b4d39514477414468674741576a5239617741414141424a52553545726b4a6767673d3d3c2f646174613e', 1798744541779339);
INSERT INTO public.pubsub_item VALUES (1798744541888519, '4a5eb7171b58e08a6881721e3b43d5a44419a2be', 1, 'bert@localhost/desk', '\x3c6d6574616461746120786d6c6e733d2775726e3a786d70703a6176617461723a6d65746164617461273e3c696e666f2069643d2734613565623731373162353865303861363838313732316533623433643561343434313961326265272062797465733d2737302720747970653d27696d6167652f706e67272f3e3c2f6d657461646174613e', 1798744541906464);
INSERT INTO public.pubsub_item VALUES (1798744542019592, '4a5eb7171b58e08a6881721e3b43d5a44419a2be', 1, 'carl@localhost/desk', '\x3c6461746120786d6c6e733d2775726e3a786d70703a6176617461723a64617461273e6956424f5277304b47676f414141414e5355684555674141414145414141414243415941414141664663534a4141414144556c4551565234326d4e6b2b4d39514477414468674741576a5239617741414141424a52553545726b4a6767673d3d3c2f646174613e', 1798744542011794);
INSERT INTO public.pubsub_item VALUES (1798744542019593, '4a5eb7171b58e08a6881721e3b43d5a44419a2be', 1, 'carl@localhost/desk', '\x3c6d6574616461746120786d6c6e733d2775726e3a786d70703a6176617461723a6d65746164617461273e3c696e666f2069643d2734613565623731373162353865303861363838313732316533623433643561343434313961326265272062797465733d2737302720747970653d27696d6167652f706e67272f3e3c2f6d657461646174613e', 1798744542056628);


--
-- Data for Name: pubsub_maker; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pubsub_node; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_node VALUES (1798744539201540, 'anna@localhost', 'urn:xmpp:bookmarks:1', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2277686974656c697374222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a226d6178222c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226e65766572222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798744539247496, 1, 108);
INSERT INTO public.pubsub_node VALUES (1798744538611713, 'anna@localhost', 'http://jabber.org/protocol/nick', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2270726573656e6365222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798744538634602, 1, 65);
INSERT INTO public.pubsub_node VALUES (1798744539070466, 'rita@localhost', 'urn:xmpp:bookmarks:1', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2277686974656c697374222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a226d6178222c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226e65766572222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798744539101465, 1, 71);
INSERT INTO public.pubsub_node VALUES (1798744541822982, 'bert@localhost', 'urn:xmpp:avatar:data', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2270726573656e6365222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798744541779339, 1, 138);
INSERT INTO public.pubsub_node VALUES (1798744539136003, 'rita@localhost', 'storage:bookmarks', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2277686974656c697374222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798744539140574, 1, 120);
INSERT INTO public.pubsub_node VALUES (1798744539201541, 'anna@localhost', 'storage:bookmarks', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2277686974656c697374222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798744539261447, 1, 157);
INSERT INTO public.pubsub_node VALUES (1798744542019592, 'carl@localhost', 'urn:xmpp:avatar:data', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a226f70656e222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798744542011794, 1, 138);
INSERT INTO public.pubsub_node VALUES (1798744541888519, 'bert@localhost', 'urn:xmpp:avatar:metadata', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2270726573656e6365222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798744541906464, 1, 135);
INSERT INTO public.pubsub_node VALUES (1798744542019593, 'carl@localhost', 'urn:xmpp:avatar:metadata', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a226f70656e222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798744542056628, 1, 135);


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

INSERT INTO public.push_registration VALUES (1798744537038853, -7182451728955856092, 'phone', '<enable xmlns=''urn:xmpp:push:0'' jid=''localhost'' node=''pauls-phone''><x xmlns=''jabber:x:data'' type=''submit''><field var=''service''><value>backend</value></field><field var=''device_id''><value>pauls-device</value></field></x></enable>', 1798744547942890, 0);


--
-- Data for Name: removed_account; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: resend_key; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: room; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room VALUES (6294568157708288, 'conference.localhost', 'trip', '\x7b2269735f6f70656e223a747275652c226e616d65223a22222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a66616c73652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a747275652c226d6f64657261746564223a66616c73652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a66616c73652c22616e6f6e796d6f75735f75705f746f223a302c22616e6f6e796d6974795f6368616e676573223a302c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a747275652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d2c2268696465735f686973746f7279223a747275657d', '\x', 0, 1, 1790968530393681, NULL);
INSERT INTO public.room VALUES (6302344166113281, 'conference.localhost', 'sales', '\x7b2269735f6f70656e223a747275652c226e616d65223a2253616c6573222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a66616c73652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a747275652c226d6f64657261746564223a66616c73652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a747275652c22616e6f6e796d6f75735f75705f746f223a302c22616e6f6e796d6974795f6368616e676573223a302c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a66616c73652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d7d', '\x', 0, 1, 1798744538720847, NULL);
INSERT INTO public.room VALUES (6302344168341506, 'conference.localhost', 'cafe', '\x7b2269735f6f70656e223a747275652c226e616d65223a22222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a747275652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a66616c73652c226d6f64657261746564223a747275652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a66616c73652c22616e6f6e796d6f75735f75705f746f223a302c22616e6f6e796d6974795f6368616e676573223a302c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a747275652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d7d', '\x', 1, 1, 1798744541030125, NULL);


--
-- Data for Name: room_affiliation; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room_affiliation VALUES (6294568157708288, 'anna@localhost', 'owner', NULL, NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302344166113281, 'sales@conference.localhost', 'owner', NULL, NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302344166113281, 'rita@localhost', 'member', NULL, NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302344166113281, 'anna@localhost', 'member', NULL, NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302344168341506, 'anna@localhost', 'owner', NULL, NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6302344168341506, 'carl@localhost', 'member', 'Carlo', NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6294568157708288, 'dora@localhost', 'pending', 'Dodo', NULL, '', 0, NULL, 0, 0);
INSERT INTO public.room_affiliation VALUES (6294568157708288, 'bert@localhost', 'member', 'bert', NULL, '', 1790968530581865, 1, 1790968530581865, 1798744543332303);


--
-- Data for Name: room_gone; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: room_occupant; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room_occupant VALUES (6302344168341506, 'sara@localhost/phone', 'Sara', 'visitor', '\x3c70726573656e63652066726f6d3d276361666540636f6e666572656e63652e6c6f63616c686f73742f53617261273e3c2f70726573656e63653e', 1798744551656352, 0);
INSERT INTO public.room_occupant VALUES (6302344168341506, 'cafe@conference.localhost/Anna', 'Anna', '', '\x', 0, 1);


--
-- Data for Name: roster; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.roster VALUES (1790968528240641, 'bert@localhost', NULL, '[]', 3, 0, 0, 0, 1790968528990103, NULL);
INSERT INTO public.roster VALUES (1790968528437250, 'anna@localhost', NULL, '[]', 3, 0, 0, 0, 1790968529005261, NULL);


--
-- Data for Name: roster_removed; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: saved_session; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.saved_session VALUES ('jJ0Zy_FhTN87bZGmv_ghcA', 1798744537497607, '\x7b2276657273696f6e223a312c226a6964223a2273617261406c6f63616c686f73742f70686f6e65222c226d656368616e69736d223a22534352414d2d5348412d323536222c2273696e63655f6d6963726f73223a313739383734343534393433393632312c22726573756d655f7365636f6e6473223a3630302c2268616e646c6564223a332c2261636b6e6f776c6564676564223a352c2270726573656e6365223a7b227374616e7a61223a223c70726573656e63652066726f6d3d2773617261406c6f63616c686f73742f70686f6e65272f3e222c227072696f72697479223a307d2c22636172626f6e73223a66616c73652c22696e7465726573746564223a66616c73652c22626c6f636b696e675f696e746572657374223a66616c73652c226469726563746564223a5b226361666540636f6e666572656e63652e6c6f63616c686f73742f53617261225d2c2273656e74223a5b3237312c355d2c226c656674223a5b5d2c227175657565223a5b7b227374616e7a61223a223c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d27636861742720746f3d2773617261406c6f63616c686f73742f70686f6e65272069643d277730273e3c626f64793e3020666f7220736172613c2f626f64793e3c7374616e7a612d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d274466365567796f44486e6635612d5554377248305277272062793d2773617261406c6f63616c686f7374272f3e3c2f6d6573736167653e222c2264656274223a313739383734343535313635323030322c22636f7079223a66616c73652c226174223a313739383734343535313635343832357d2c7b227374616e7a61223a223c6d6573736167652066726f6d3d276361666540636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276330273e3c626f64793e6361666520303c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d272d7433712d423341433854524a6634695a4f4c334577272f3e3c7374616e7a612d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d27617350384845445f6e4d53544e4d52324e5431703241272062793d276361666540636f6e666572656e63652e6c6f63616c686f7374272f3e3c2f6d6573736167653e222c2264656274223a6e756c6c2c22636f7079223a747275652c226174223a313739383734343535313636323038347d5d2c227365617473223a5b7b2261646472657373223a226361666540636f6e666572656e63652e6c6f63616c686f73742f53617261222c2273696e6365223a302c226865617264223a313739383734343535313635363335327d5d7d', 4102444800000000);


--
-- Data for Name: schema_migration; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.schema_migration VALUES (1, '2026-10-02 19:15:25.877361+00');
INSERT INTO public.schema_migration VALUES (2, '2026-10-02 19:15:26.117314+00');
INSERT INTO public.schema_migration VALUES (3, '2026-10-02 19:15:26.150504+00');
INSERT INTO public.schema_migration VALUES (4, '2026-10-02 19:15:26.193496+00');
INSERT INTO public.schema_migration VALUES (5, '2026-10-02 19:15:26.21114+00');
INSERT INTO public.schema_migration VALUES (6, '2026-10-02 19:15:26.225352+00');
INSERT INTO public.schema_migration VALUES (7, '2026-10-02 19:15:26.284779+00');
INSERT INTO public.schema_migration VALUES (8, '2026-10-02 19:15:26.313638+00');
INSERT INTO public.schema_migration VALUES (9, '2026-10-02 19:15:26.320308+00');
INSERT INTO public.schema_migration VALUES (10, '2026-10-02 19:15:26.378554+00');
INSERT INTO public.schema_migration VALUES (11, '2026-10-02 19:15:26.433561+00');
INSERT INTO public.schema_migration VALUES (12, '2026-10-02 19:15:26.452618+00');
INSERT INTO public.schema_migration VALUES (13, '2026-10-02 19:15:26.473223+00');
INSERT INTO public.schema_migration VALUES (14, '2026-10-02 19:15:26.496977+00');
INSERT INTO public.schema_migration VALUES (15, '2026-10-02 19:15:26.519329+00');
INSERT INTO public.schema_migration VALUES (16, '2026-10-02 19:15:26.536884+00');
INSERT INTO public.schema_migration VALUES (17, '2026-10-02 19:15:26.566833+00');
INSERT INTO public.schema_migration VALUES (18, '2026-10-02 19:15:26.598361+00');
INSERT INTO public.schema_migration VALUES (19, '2026-10-02 19:15:26.619665+00');
INSERT INTO public.schema_migration VALUES (20, '2026-10-02 19:15:26.643951+00');
INSERT INTO public.schema_migration VALUES (21, '2026-10-02 19:15:26.67395+00');
INSERT INTO public.schema_migration VALUES (22, '2026-10-02 19:15:26.722295+00');
INSERT INTO public.schema_migration VALUES (23, '2026-10-02 19:15:26.760157+00');
INSERT INTO public.schema_migration VALUES (24, '2026-10-02 19:15:26.790512+00');
INSERT INTO public.schema_migration VALUES (25, '2026-10-02 19:15:26.802929+00');
INSERT INTO public.schema_migration VALUES (26, '2026-10-02 19:15:26.807293+00');
INSERT INTO public.schema_migration VALUES (27, '2026-10-02 19:15:26.837421+00');
INSERT INTO public.schema_migration VALUES (28, '2026-10-02 19:15:26.894711+00');
INSERT INTO public.schema_migration VALUES (29, '2026-10-02 19:15:26.916565+00');
INSERT INTO public.schema_migration VALUES (30, '2026-10-02 19:15:26.949905+00');
INSERT INTO public.schema_migration VALUES (31, '2026-10-02 19:15:26.972448+00');
INSERT INTO public.schema_migration VALUES (32, '2026-10-02 19:15:26.9739+00');
INSERT INTO public.schema_migration VALUES (33, '2026-10-02 19:15:27.000719+00');
INSERT INTO public.schema_migration VALUES (34, '2026-10-02 19:15:27.007378+00');
INSERT INTO public.schema_migration VALUES (35, '2026-10-02 19:15:27.119187+00');
INSERT INTO public.schema_migration VALUES (36, '2026-10-02 19:15:27.135738+00');
INSERT INTO public.schema_migration VALUES (37, '2026-10-02 19:15:27.148441+00');
INSERT INTO public.schema_migration VALUES (38, '2026-10-02 19:15:27.156712+00');
INSERT INTO public.schema_migration VALUES (39, '2026-10-02 19:15:27.176247+00');


--
-- Data for Name: search_entry; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.search_entry VALUES (1798744537235462, 0, '["","","",""]', ' 2rita');
INSERT INTO public.search_entry VALUES (1798744536711172, 0, '["","","",""]', ' 2dora');
INSERT INTO public.search_entry VALUES (1798744537038853, 0, '["","","",""]', ' 2paul');
INSERT INTO public.search_entry VALUES (1790968528240641, 0, '["Anna","Müller","","anna@example.org"]', ' 0anna 1müller 3anna@example.org 2anna');


--
-- Data for Name: session_record; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.session_record VALUES (1790968528240641, 'desk', 'anna@localhost', '');
INSERT INTO public.session_record VALUES (1798744537497607, 'phone', 'sara@localhost', '');


--
-- Data for Name: shared_group; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.shared_group VALUES ('localhost', 'Sales', 0, 'sales@conference.localhost', 6302344166113281, NULL, NULL);
INSERT INTO public.shared_group VALUES ('localhost', 'Pupils', 0, NULL, NULL, NULL, 'host');


--
-- Data for Name: stored_host; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.stored_host VALUES ('tenant.localhost', 0, '{"max_accounts":50}');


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

INSERT INTO public.vcard VALUES (1790968528437250, '<vCard xmlns=''vcard-temp''><PHOTO><TYPE>image/png</TYPE><BINVAL>iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==</BINVAL></PHOTO></vCard>', '4a5eb7171b58e08a6881721e3b43d5a44419a2be');
INSERT INTO public.vcard VALUES (1798744536383491, '<vCard xmlns=''vcard-temp''><PHOTO><TYPE>image/png</TYPE><BINVAL>iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==</BINVAL></PHOTO></vCard>', '4a5eb7171b58e08a6881721e3b43d5a44419a2be');


--
-- Name: account_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.account_id_seq', 8, true);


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

SELECT pg_catalog.setval('public.pubsub_node_id_seq', 9, true);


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
-- Name: archive_2026_12 archive_2026_12_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_2026_12
    ADD CONSTRAINT archive_2026_12_pkey PRIMARY KEY (owner, pos, month);


--
-- Name: archive_2027_01 archive_2027_01_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_2027_01
    ADD CONSTRAINT archive_2027_01_pkey PRIMARY KEY (owner, pos, month);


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
-- Name: message_2026_12 message_2026_12_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_2026_12
    ADD CONSTRAINT message_2026_12_pkey PRIMARY KEY (id, month);


--
-- Name: message_2027_01 message_2027_01_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_2027_01
    ADD CONSTRAINT message_2027_01_pkey PRIMARY KEY (id, month);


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
-- Name: archive_2026_12_message_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2026_12_message_idx ON public.archive_2026_12 USING btree (message);


--
-- Name: archive_2026_12_owner_peer_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2026_12_owner_peer_pos_idx ON public.archive_2026_12 USING btree (owner, peer, pos);


--
-- Name: archive_2026_12_owner_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2026_12_owner_pos_idx ON public.archive_2026_12 USING btree (owner, pos) WHERE (((flags)::integer & 1) = 0);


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
-- Name: archive_discard_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_discard_due ON public.archive_discard USING btree (database) WHERE (NOT is_done);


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
-- Name: message_2026_12_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_2026_12_id_idx ON public.message_2026_12 USING btree (id) WHERE (owners <= 0);


--
-- Name: message_2027_01_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_2027_01_id_idx ON public.message_2027_01 USING btree (id) WHERE (owners <= 0);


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
-- Name: archive_2026_12_message_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_message ATTACH PARTITION public.archive_2026_12_message_idx;


--
-- Name: archive_2026_12_owner_peer_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_peer ATTACH PARTITION public.archive_2026_12_owner_peer_pos_idx;


--
-- Name: archive_2026_12_owner_pos_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_unarchived ATTACH PARTITION public.archive_2026_12_owner_pos_idx;


--
-- Name: archive_2026_12_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.archive_pkey ATTACH PARTITION public.archive_2026_12_pkey;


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
-- Name: message_2026_12_id_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_unowned ATTACH PARTITION public.message_2026_12_id_idx;


--
-- Name: message_2026_12_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_pkey ATTACH PARTITION public.message_2026_12_pkey;


--
-- Name: message_2027_01_id_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_unowned ATTACH PARTITION public.message_2027_01_id_idx;


--
-- Name: message_2027_01_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.message_pkey ATTACH PARTITION public.message_2027_01_pkey;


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

CREATE TRIGGER archive_widen_span AFTER INSERT OR UPDATE OF owner, pos, month, at, peer ON public.archive FOR EACH ROW WHEN ((new.month < 24323)) EXECUTE FUNCTION public.archive_widen_span();


--
-- Name: account host_size_less; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER host_size_less AFTER DELETE ON public.account FOR EACH ROW EXECUTE FUNCTION public.host_size_less();


--
-- Name: account host_size_more; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER host_size_more AFTER INSERT ON public.account REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.host_size_more();


--
-- Name: profile profile_words; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER profile_words AFTER INSERT OR UPDATE OF words ON public.profile FOR EACH ROW EXECUTE FUNCTION public.profile_words();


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



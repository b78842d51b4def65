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

SET default_table_access_method = heap;

--
-- Name: archive; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive (
    owner bigint NOT NULL,
    pos bigint NOT NULL,
    at bigint NOT NULL,
    message bigint,
    month integer NOT NULL,
    unpacked_size integer,
    flags smallint NOT NULL,
    kind smallint NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    peer_resource text COLLATE pg_catalog."C",
    own_bytes bytea NOT NULL,
    words text COLLATE pg_catalog."C"
);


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
-- Name: archive_claim; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_claim (
    id boolean DEFAULT true NOT NULL,
    holder text DEFAULT ''::text NOT NULL,
    renewed_at bigint DEFAULT 0 NOT NULL,
    CONSTRAINT archive_claim_id_check CHECK (id)
);


--
-- Name: archive_copy; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_copy (
    owner bigint NOT NULL,
    assigned_at bigint NOT NULL,
    copied_up_to bigint NOT NULL,
    amended bigint NOT NULL,
    deleted_up_to bigint DEFAULT 0 NOT NULL,
    checked_after bigint DEFAULT 0 NOT NULL,
    checked_up_to bigint DEFAULT 0 NOT NULL,
    checksum bigint DEFAULT 0 NOT NULL
);


--
-- Name: archive_identity; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_identity (
    id text NOT NULL,
    generation bigint DEFAULT 0 NOT NULL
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


--
-- Name: message_text; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.message_text AS
 SELECT (0)::bigint AS message,
    ''::text AS content,
    ''::tsvector AS words
  WHERE false;


--
-- Data for Name: archive; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive VALUES (1791091331891201, 1791091332934763, 1791091332914871, NULL, 24321, 112, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d31273e011830206f6c64204772c3bcc39f65011a', '0 grüße old');
INSERT INTO public.archive VALUES (1791091331891201, 1791091332934764, 1791091332953336, NULL, 24321, 110, 3, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d32273e01183020666f72676f7474656e011a', '0 forgotten');
INSERT INTO public.archive VALUES (1791091331891201, 1791091332934765, 1791091333093319, NULL, 24321, 112, 13, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d35273e011831206f6c64204772c3bcc39f65011a', '1 grüße old');
INSERT INTO public.archive VALUES (1791091331891201, 1791091332934766, 1791091333141264, NULL, 24321, 110, 19, 1, 'dora@localhost', 'desk', '\x0101646f7261406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d36273e01183120666f72676f7474656e011a', '1 forgotten');
INSERT INTO public.archive VALUES (1791091331891201, 1791091332934767, 1791091333277267, NULL, 24321, 112, 13, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d39273e011832206f6c64204772c3bcc39f65011a', '2 grüße old');
INSERT INTO public.archive VALUES (1791091331956738, 1791091332935085, 1791091332914871, NULL, 24321, 112, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d31273e011830206f6c64204772c3bcc39f65011a', '0 grüße old');
INSERT INTO public.archive VALUES (1791091331956738, 1791091332935086, 1791091333093319, NULL, 24321, 112, 11, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d35273e011831206f6c64204772c3bcc39f65011a', '1 grüße old');
INSERT INTO public.archive VALUES (1791091332022275, 1791091333002657, 1791091333001337, NULL, 24321, 108, 5, 1, 'rita@localhost', NULL, '\x01016361726c406c6f63616c686f73742f6465736b27011501087269746106130a2701096d33273e01183020636c6561726564011a', '0 cleared');
INSERT INTO public.archive VALUES (1791091332022275, 1791091333002658, 1791091333185444, NULL, 24321, 108, 5, 1, 'rita@localhost', NULL, '\x01016361726c406c6f63616c686f73742f6465736b27011501087269746106130a2701096d37273e01183120636c6561726564011a', '1 cleared');
INSERT INTO public.archive VALUES (1791091332153348, 1791091332955105, 1791091332953336, NULL, 24321, 110, 5, 1, 'anna@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d32273e01183020666f72676f7474656e011a', '0 forgotten');
INSERT INTO public.archive VALUES (1791091332153348, 1791091332955106, 1791091333141264, NULL, 24321, 110, 5, 1, 'anna@localhost', NULL, '\x0101646f7261406c6f63616c686f73742f6465736b2701150108616e6e6106130a2701096d36273e01183120666f72676f7474656e011a', '1 forgotten');
INSERT INTO public.archive VALUES (1791091332284422, 1791091333002803, 1791091333001337, NULL, 24321, 108, 3, 1, 'carl@localhost', 'desk', '\x01016361726c406c6f63616c686f73742f6465736b27011501087269746106130a2701096d33273e01183020636c6561726564011a', '0 cleared');
INSERT INTO public.archive VALUES (1791091332284422, 1791091333002804, 1791091333185444, NULL, 24321, 108, 11, 1, 'carl@localhost', 'desk', '\x01016361726c406c6f63616c686f73742f6465736b27011501087269746106130a2701096d37273e01183120636c6561726564011a', '1 cleared');
INSERT INTO public.archive VALUES (1791091332349959, 1791091333046566, 1791091333045142, NULL, 24321, 110, 5, 1, 'erased@localhost', NULL, '\x0101676f6e65406c6f63616c686f73742f6465736b270115010865726173656406130a2701096d34273e0118302072656d6f766564011a', '0 removed');
INSERT INTO public.archive VALUES (1791091332349959, 1791091333046567, 1791091333233182, NULL, 24321, 110, 5, 1, 'erased@localhost', NULL, '\x0101676f6e65406c6f63616c686f73742f6465736b270115010865726173656406130a2701096d38273e0118312072656d6f766564011a', '1 removed');
INSERT INTO public.archive VALUES (6294690960834560, 1791091333830337, 1791091333829208, NULL, 24321, 177, 1, 2, 'bert@localhost', 'desk', '\x01017472697040636f6e666572656e63652e6c6f63616c686f73742f4265727427011601097472697030273e01187472697020300119014601470109050479e07873c172edf14ff2b43479752d4d4951272f3e0106', '0 trip');
INSERT INTO public.archive VALUES (6294690960834560, 1791091333830338, 1791091333836500, NULL, 24321, NULL, 1, 2, 'bert@localhost', 'desk', '\x3c6d6573736167652066726f6d3d277472697040636f6e666572656e63652e6c6f63616c686f73742f426572742720747970653d2767726f757063686174272069643d276d697374616b65273e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276565423463384679376646503872513079752d4d4951272f3e3c72657472616374656420786d6c6e733d2775726e3a786d70703a6d6573736167652d726574726163743a31272069643d2772657472616374732d4f7a796963494d67636b466d7535635278303433306727207374616d703d27323032372d30312d30325430353a32323a32372e3331333037365a273e3c6d6f6465726174656420786d6c6e733d2775726e3a786d70703a6d6573736167652d6d6f6465726174653a31272062793d277472697040636f6e666572656e63652e6c6f63616c686f73742f42657274273e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276565423463384679376646503872513079752d4d4951272f3e3c2f6d6f646572617465643e3c2f7265747261637465643e3c6d6f6465726174656420786d6c6e733d2775726e3a786d70703a6d6573736167652d6d6f6465726174653a30272062793d277472697040636f6e666572656e63652e6c6f63616c686f73742f42657274273e3c72657472616374656420786d6c6e733d2775726e3a786d70703a6d6573736167652d726574726163743a3027207374616d703d27323032372d30312d30325430353a32323a32372e3331333037365a272f3e3c2f6d6f646572617465643e3c2f6d6573736167653e', NULL);


--
-- Data for Name: archive_claim; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_claim VALUES (true, '1798867334.139000/16384', 1798867367222457);


--
-- Data for Name: archive_copy; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_copy VALUES (1791091331891201, 1798867343322960, 1791091332934767, 0, 0, 0, 1791091332934767, 1601985645);
INSERT INTO public.archive_copy VALUES (1791091331956738, 1798867343332804, 1791091332935086, 0, 0, 0, 1791091332935086, 640794899);
INSERT INTO public.archive_copy VALUES (1791091332022275, 1798867343341171, 1791091333002658, 0, 0, 0, 1791091333002658, 640930043);
INSERT INTO public.archive_copy VALUES (1791091332153348, 1798867343347964, 1791091332955106, 0, 0, 0, 1791091332955106, 640834939);
INSERT INTO public.archive_copy VALUES (1791091332349959, 1798867343359067, 1791091333046567, 0, 0, 0, 1791091333046567, 641017861);
INSERT INTO public.archive_copy VALUES (1791091332284422, 1798867343352971, 1791091333002804, 0, 0, 0, 0, 0);
INSERT INTO public.archive_copy VALUES (6294690960834560, 1798867343372593, 1791091333830338, 1798867347438176, 0, 0, 1791091333830338, 642585403);


--
-- Data for Name: archive_identity; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_identity VALUES ('3017970f-c7c2-4b26-be77-326e1453a80b', 1798867348860956);


--
-- Data for Name: archive_months; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_months VALUES (true, 0, 0);


--
-- Data for Name: archive_span; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_words; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_words VALUES (1791091331891201, 0, 1791091332934767, '\xebd8a395cf9f9703039da3bc5626fd01029da3cb3601039310bc5626fd01029310cb3601039cd9bc5626fd');
INSERT INTO public.archive_words VALUES (1791091331956738, 0, 1791091332935086, '\xaddba395cf9f9703039da3bc5626fd01039310bc5626fd');
INSERT INTO public.archive_words VALUES (1791091332022275, 0, 1791091333002658, '\xa1eba795cf9f9703029da3f41a01029310f41a');
INSERT INTO public.archive_words VALUES (1791091332153348, 0, 1791091332955106, '\xe1f7a495cf9f9703029da3cb3601029310cb36');
INSERT INTO public.archive_words VALUES (1791091332284422, 0, 1791091333002804, '\xb3eca795cf9f9703029da3f41a01029310f41a');
INSERT INTO public.archive_words VALUES (1791091332349959, 0, 1791091333046567, '\xa6c2aa95cf9f9703029da3c02c01029310c02c');
INSERT INTO public.archive_words VALUES (6294690960834560, 0, 1791091333830338, NULL);


--
-- Name: archive_claim archive_claim_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_claim
    ADD CONSTRAINT archive_claim_pkey PRIMARY KEY (id);


--
-- Name: archive_copy archive_copy_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_copy
    ADD CONSTRAINT archive_copy_pkey PRIMARY KEY (owner);


--
-- Name: archive_identity archive_identity_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_identity
    ADD CONSTRAINT archive_identity_pkey PRIMARY KEY (id);


--
-- Name: archive_months archive_months_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_months
    ADD CONSTRAINT archive_months_pkey PRIMARY KEY (id);


--
-- Name: archive archive_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive
    ADD CONSTRAINT archive_pkey PRIMARY KEY (owner, pos);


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
-- Name: archive_peer; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_peer ON public.archive USING btree (owner, peer, pos);


--
-- Name: archive_span_order; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_span_order ON public.archive_span USING btree (owner, peer, last_pos) INCLUDE (first_pos, first_at, month);


--
-- PostgreSQL database dump complete
--



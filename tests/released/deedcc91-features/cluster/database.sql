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
    AS $$
DECLARE
    low bigint;
    high bigint;
    middle bigint;
    found_pos bigint;
    found_at bigint;
BEGIN
    SELECT min(pos), max(pos) + 1 INTO low, high FROM archive WHERE owner = the_owner;
    IF low IS NULL THEN
        RETURN 1;
    END IF;
    WHILE low < high LOOP
        middle := low + (high - low) / 2;
        SELECT pos, at INTO found_pos, found_at FROM archive
            WHERE owner = the_owner AND pos >= middle ORDER BY pos LIMIT 1;
        IF FOUND AND found_at < since THEN
            low := found_pos + 1;
        ELSE
            high := middle;
        END IF;
    END LOOP;
    RETURN low;
END
$$;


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


SET default_tablespace = '';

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
    missing_keys smallint DEFAULT 0 NOT NULL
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
    contact text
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
    hats text DEFAULT ''::text NOT NULL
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
    room_id bigint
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

INSERT INTO public.account VALUES (1798629577654275, 'localhost', 'carl', 0, 1798629577666550, '\x0101000027100010d32960931de2dbb5294c93b86b8e5fdc0014f02646f40541b5b30363f135d86462f80bfbe0620014f8a6b3bba3111ea71571dc3aa2355f5c418c65b901000027100010381f7bc3441fd460c1f682a22f3fbb4f0020c87fa51bcf652011656625552d02c8d1289c8fd7009a800bbda2e4921c6dda650020cec431954d09f6bcb8e6443190230b47ab25153a42ba449b9016a5b19211421801000027100010f7c995f1f848690bf9c0540aa1ebb00a0040713b3f462f17141d6ec4aaa12f8124bdfeb0895f02989f7d8897e3615116a8cd83b9c6282d7ac9cbb278231623ded570f991b5751a5d7d49759e7f455ebedbcb004092520cb3c4823843bb038a739d42403c2fef7f9a9fec4b13e9139a81f7dffb47e45b3ed07b51d3a2571cdc20eb4b8a9c17007b76f430e4c3ee19edd439adcc4c', 0, 0, NULL, 0, '[]', NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL, '\x', '\x', NULL, 0);
INSERT INTO public.account VALUES (1798629577981957, 'tenant.localhost', 'erik', 0, 1798629577984532, '\x01010000271000104dfbb604335d88a18eb05609a0707c12001465038dcb80c88264ce6d3b7c3a5e03fbdb0ea3c1001462a3408ce89df0ef674a0148f496d4313ca3f50f01000027100010e355f00f68286b120e832f2da4dfdac7002091307c96f2d64764acf900ccde7bb682034c5d6b70848f31c4be4a432529e28200206912145185543e0f0c42cc13e1480a1a374e078af099712844a4a38f59cf143901000027100010b79d1479dbb344e60b7a88837f5768770040f9d2fc54a1c5eee0d619af3050efd9d6d309aa614ede6b2f17b187407f1dbf7044637bf445d21e633e28b26b826e50332c10ebadcb3621d04625d2bf47a02c3d004016a0133569f9053d98f1c95dbfc5688cbf59e8e49b3e6248a0e7a6ddfab8486d791f1a1559e8e15e1fef4f116ffc60228e02ab7bb778d42fb1ab4d2cc761ae65', 0, 0, NULL, 0, '[]', NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL, '\x', '\x', NULL, 0);
INSERT INTO public.account VALUES (1798629577719812, 'localhost', 'dora', 0, 1798629577764563, '\x010100002710001028013c558ac509ce770c5c8703021e700014a5369c0a720aa422e2cabf462abeb81625b23b920014fde2f7aec1b7e078cb2ea951b0043d2eb555b7cd01000027100010cc1a49f91a50387d29f2cdd8d3a982290020ed6759cacd8c72dd42ad7ec5daa9942d4ed0d33ff1061c75c54f6f9f200adff50020802646851a4217fae67d2f91cace840accf019434a2119abf781c14ca7fae1c50100002710001082a0856a573b1b4a4c4aca138948d36f004019f1e8de46d9bf07a6d64cdd242519ecd49c89bbf1aa2e7f2312e110f22992c89211ca39d47d7cc6b0dedfbc42bfe90ded3f8150c15531f8ea1e18b7ee9d23210040a52acd9bad01c4f5b1f0bad8d9aaae8c0a207dafacb5cb2e53aaa3cd35ba9e0cd04cf63d28c4ce5c72e997771c73d5099077ae3ee9c4ed41e97e12b136865ffc', 0, 0, NULL, 0, '[]', NULL, NULL, 0, NULL, NULL, 'host', NULL, NULL, '\x', '\x', NULL, 0);
INSERT INTO public.account VALUES (1798629577523202, 'localhost', 'bert', 0, 1798629577564508, '\x01010000271000104b4670a29fde9d99bbd9c3fbe4fa924500147729c72f8facd26cb0fc3ef53eb9f0731fc4b5990014701ab5bcec850a85e069b4f1ec55f030d68a7de901000027100010f22b58aaf4926a28331c0a79a8c3210b0020cd9a5fbdae922761043d1ee0b7985d1c2a2b9160d768f41564e4c8136beeac0b0020206057ceab941c33c51a9d35bed43f2f792af1fa31ba6240225f2aaa54e91b4401000027100010e8d22085f1d1a002825bb8630f8ca49a0040513b8f8433e8770f4aea692aa99bb536c1a8a7644906f4d1109af88069e49690e6818e4a32b43d87c3ca9f1624e608c5c255d2d3caee48541bb41992a819002700401fbbe37f303e3ca270662a7aaeb94dffdbe8a20450de13147e68f3eacdf569da49f0ed47a9b7c9de637bd114ea8664f01931406afed1d86eafbc647dd8691289', 1798629578267563, 0, NULL, 0, '[]', 1798629586933684, '', 0, NULL, NULL, NULL, 1798629580754405, NULL, '\x', '\x', NULL, 0);
INSERT INTO public.account VALUES (1798629577392129, 'localhost', 'anna', 0, 1798629577446817, '\x0101000027100010f04f30582e5bd9be9783b4c5b600a3e2001453129c667b56ea171a2ce7378e54f58c0b44309000143817bff4ec5bda15d42073306fe1af10ced0cbda01000027100010b231cf74f95b38edcfa9c18803d63c530020428f478a7731cd79251b111084ddc81a3df92ea255f3530be17c22e6d94a0d4e00201477f75f5813523d00c76a23f241926b337f8476b60b58c0d08b2ab50bd54d31010000271000106074d2880d11e033cfb5ce04387bba600040402335061bd8b57badda59f36101b5474e96ceab2045ef36f6468648175d9642ea20abfd6d488fc684246883441f011a2f57f1335386df7219c549cef643fd9e004017b1f58b1b1a3d3fd78bae333c2ef73a5f4f5e11d9edd895e5d427e5cfcf4263e22fe1d4dd60cce7d016eb65bae27a7737eaa2cd2ee003c2b0d1714cbdc5fb73', 1798629578104008, 0, NULL, 1, '[]', 1798629586936078, '', 0, NULL, NULL, NULL, 1798629580697289, NULL, '\x', '\x', '{"default":null,"lists":{"quiet":[{"order":1,"allows":false,"subject":{"jid":"noisy@example.org"},"kinds":["message"]}]}}', 0);


--
-- Data for Name: api_token; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.api_token VALUES ('6W-wFOWxRhqO29MiE1nkInBAnX8_lm0fowlYPCEFanU', 'backend', 'accounts:read', 'tenant.localhost', 'system user', 1798629578558588, 4102444800000000);


--
-- Data for Name: archive_2026_12; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882770, 24323, 1798629582872817, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d30273e011830204772c3bcc39f6520f09f90a7011a', 113, '0 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577523202, 1798629582882833, 24323, 1798629582872817, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d30273e011830204772c3bcc39f6520f09f90a7011a', 113, '0 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882771, 24323, 1798629582872817, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d31273e011831204772c3bcc39f6520f09f90a7011a', 113, '1 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577523202, 1798629582882834, 24323, 1798629582872817, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d31273e011831204772c3bcc39f6520f09f90a7011a', 113, '1 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882772, 24323, 1798629582872817, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d32273e011832204772c3bcc39f6520f09f90a7011a', 113, '2 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577523202, 1798629582882835, 24323, 1798629582872817, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d32273e011832204772c3bcc39f6520f09f90a7011a', 113, '2 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882773, 24323, 1798629582872817, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d33273e011833204772c3bcc39f6520f09f90a7011a', 113, '3 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577523202, 1798629582882836, 24323, 1798629582872817, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d33273e011833204772c3bcc39f6520f09f90a7011a', 113, '3 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882774, 24323, 1798629582872817, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d34273e011834204772c3bcc39f6520f09f90a7011a', 113, '4 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577523202, 1798629582882837, 24323, 1798629582872817, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d34273e011834204772c3bcc39f6520f09f90a7011a', 113, '4 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882775, 24323, 1798629582872817, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d35273e011835204772c3bcc39f6520f09f90a7011a', 113, '5 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577523202, 1798629582882838, 24323, 1798629582872817, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d35273e011835204772c3bcc39f6520f09f90a7011a', 113, '5 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882776, 24323, 1798629582872817, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d36273e011836204772c3bcc39f6520f09f90a7011a', 113, '6 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577523202, 1798629582882839, 24323, 1798629582872817, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d36273e011836204772c3bcc39f6520f09f90a7011a', 113, '6 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882777, 24323, 1798629582872817, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d37273e011837204772c3bcc39f6520f09f90a7011a', 113, '7 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577523202, 1798629582882840, 24323, 1798629582872817, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d37273e011837204772c3bcc39f6520f09f90a7011a', 113, '7 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882778, 24323, 1798629582872817, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d38273e011838204772c3bcc39f6520f09f90a7011a', 113, '8 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577523202, 1798629582882841, 24323, 1798629582872817, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d38273e011838204772c3bcc39f6520f09f90a7011a', 113, '8 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882779, 24323, 1798629582872817, NULL, 5, 1, 'bert@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d39273e011839204772c3bcc39f6520f09f90a7011a', 113, '9 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577523202, 1798629582882842, 24323, 1798629582872817, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086265727406130a2701096d39273e011839204772c3bcc39f6520f09f90a7011a', 113, '9 grüße');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882780, 24323, 1798629582917955, NULL, 5, 1, 'carl@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086361726c06130a2701097730273e011830207768696c652061776179011a', 111, '0 away while');
INSERT INTO public.archive_2026_12 VALUES (1798629577654275, 1798629582919320, 24323, 1798629582917955, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086361726c06130a2701097730273e011830207768696c652061776179011a', 111, '0 away while');
INSERT INTO public.archive_2026_12 VALUES (1798629577392129, 1798629582882781, 24323, 1798629582917955, NULL, 5, 1, 'carl@localhost', NULL, '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086361726c06130a2701097731273e011831207768696c652061776179011a', 111, '1 away while');
INSERT INTO public.archive_2026_12 VALUES (1798629577654275, 1798629582919321, 24323, 1798629582917955, NULL, 3, 1, 'anna@localhost', 'desk', '\x0101616e6e61406c6f63616c686f73742f6465736b27011501086361726c06130a2701097731273e011831207768696c652061776179011a', 111, '1 away while');
INSERT INTO public.archive_2026_12 VALUES (6302229205417984, 1798629582919337, 24323, 1798629582917955, NULL, 1, 2, 'anna@localhost', 'desk', '\x010173616c657340636f6e666572656e63652e6c6f63616c686f73742f416e6e6127011601096730273e0118726f6f6d203001190146014701090505f28c5269148ba45c75eec6f73499484877272f3e0106', 175, '0 room');
INSERT INTO public.archive_2026_12 VALUES (6302229205417984, 1798629582919338, 24323, 1798629582917955, NULL, 1, 2, 'anna@localhost', 'desk', '\x010173616c657340636f6e666572656e63652e6c6f63616c686f73742f416e6e6127011601096731273e0118726f6f6d203101190146014701090505f28c5269148ba45c75eec6f73499484877272f3e0106', 175, '1 room');


--
-- Data for Name: archive_2027_01; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_copied; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_default; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_owner; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_owner VALUES (1798629577654275, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1798629577719812, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1798629577981957, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (6302229205417984, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1798629577392129, 0, 0, '\x');
INSERT INTO public.archive_owner VALUES (1798629577523202, 0, 1798629582882842, '\x');


--
-- Data for Name: archive_words; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_words VALUES (1798629577392129, -1, 1125899906842624, '\x');
INSERT INTO public.archive_words VALUES (1798629577523202, -1, 1125899906842624, '\x');
INSERT INTO public.archive_words VALUES (1798629577654275, -1, 1125899906842624, '\x');
INSERT INTO public.archive_words VALUES (6302229205417984, -1, 1125899906842624, '\x');


--
-- Data for Name: audit_entry; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.audit_entry VALUES ('0663d8150a4f5471afc7e6', 1798629577346900, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"anna@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d8150ce9b2ed670f3b', 1798629577517490, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"bert@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d8150eb39ac9c407a0', 1798629577634714, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"carl@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d815101aacc963877a', 1798629577726636, 'localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"dora@localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d81511a2342ceb9ab4', 1798629577826868, NULL, 'system user', 'control-socket', NULL, 'host-add', '{"host":"tenant.localhost","options":{"admins":"erik@tenant.localhost","max_accounts":"50"}}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d8151367c7a201bcf7', 1798629577942983, 'tenant.localhost', 'system user', 'control-socket', NULL, 'user-add', '{"account":"erik@tenant.localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d815153ccda1aa983d', 1798629578063053, 'localhost', 'system user', 'control-socket', NULL, 'group-add', '{"group":"Sales@localhost","members":["anna@localhost","bert@localhost"],"room":"sales@conference.localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d8151ac9ec63357114', 1798629578426860, 'localhost', 'system user', 'control-socket', NULL, 'user-set', '{"account":"dora@localhost","talks_to":"host","trust":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d8151bd6026640d415', 1798629578495490, NULL, 'system user', 'control-socket', NULL, 'invitation-create', '{"from":null,"host":null,"name":"fred","valid_seconds":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d8151cbe5c99e7e281', 1798629578554972, 'tenant.localhost', 'system user', 'control-socket', NULL, 'token-add', '{"hosts":["tenant.localhost"],"name":"backend","scopes":["accounts:read"],"valid_seconds":null}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d8151da89d63584e7f', 1798629578614941, NULL, 'system user', 'control-socket', NULL, 'component-add', '{"further_names":[],"name":"push.localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d8159d232f0e1406ed', 1798629586969391, NULL, 'system user', 'control-socket', NULL, 'component-remove', '{"name":"push.localhost"}', 'done', NULL);
INSERT INTO public.audit_entry VALUES ('0663d8159e0935488ef7f8', 1798629587028277, 'localhost', 'system user', 'control-socket', NULL, 'hook-add', '{"events":["message"],"filters":[],"host":"localhost","jid":"dora@localhost","name":"bot","on_failure":null,"url_host":null}', 'done', NULL);


--
-- Data for Name: captcha_attempt; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: client; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: cluster_founding; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.cluster_founding VALUES (true, '\x8475964925a0483aa4cdf1fd6f47cdca', -2384497759573973729);


--
-- Data for Name: console_logout; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: erasure; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: group_account; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.group_account VALUES (1798629577392129, 1, 1, '[{"room":"sales@conference.localhost","room_id":6302229205417984,"affiliation":true,"bookmark":true,"is_done":true}]');
INSERT INTO public.group_account VALUES (1798629577523202, 1, 1, '[{"room":"sales@conference.localhost","room_id":6302229205417984,"affiliation":true,"bookmark":true,"is_done":true}]');


--
-- Data for Name: group_member; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.group_member VALUES ('localhost', 'Sales', 'anna', 1798629577392129);
INSERT INTO public.group_member VALUES ('localhost', 'Sales', 'bert', 1798629577523202);


--
-- Data for Name: hook_event; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: host_size; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.host_size VALUES ('localhost', 4);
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

INSERT INTO public.invitation VALUES ('1ad42f95340f7f8127d1128b35e547e9', 0, 'localhost', 'fred', NULL, NULL, 1798629578499345, 4102444800000000, 0, NULL);


--
-- Data for Name: key_gap; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: member_address; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.member_address VALUES (-2384497759573973729, '127.0.0.1:5285', '2026-12-30 11:19:41.660303+00', '\x8475964925a0483aa4cdf1fd6f47cdca');


--
-- Data for Name: member_fence; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.member_fence VALUES ('\x8475964925a0483aa4cdf1fd6f47cdca', 2, false);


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

INSERT INTO public.meta VALUES ('local_authority', '\x9a920c79110cebfbe46f6c46e89ad0c59a939e7323a4570b70beeb16375e92fd9fa81d31e9f437a8b5442ec4ce6dd07b1ba416fd15ae3d71e31f5b76d34b4426746ab2ca81cb26fa04b8ef44867e3f04eec79ec881759de0ac8fd1412d800a00626d9fb185bbde61365cbaad7c4e859fad442d1be1bf5a56599ec57c0213748ee6cb69898c7a3a45f3d2efafb92938cb04954b88b5650bdbcfba36573b20cc218f82d2d1a0c505ae1c35b3ada74f0310bb9bc4d88ffc2a4dbfad09b939754c9521e5c277e144f74181180854b17e9714d00c1fdb58eea0caa00fc4a6efe7428ccf0d9baa0d67208e53d523f7cb7196865691f08f251a49a0786ebddf0e33ae32ed19dc5fa2f9d405b03fc5790b53d72b20756ba8d809c0ea5ad428637e0e17109134451aa8104158068de73fef64dd3ba26fd64cb47355c3c4d05ae3b599daff7245a9622749f1c0ff73d205b45d77905d995e05559488d365acf7cc1e942d155e07c4a47a0a9b035fc35814ab24abdd73cd294619b81a25f4dcd30a40a59bcf758bf5830b8f2bed3e558da37a1d9ca5239fb7598f0f5c197c7d9c0830d6f856d539608a5079f1b54839f7438ef427bba6dc64ce6c5565c846e92616f3fe4fa5d12fcb4aa0546f0ebc199047b777dfe966341453118c6e930cebdb80a6de048133848e68e9908cfaa9d3c14814b78898a15a5a2fdbb77526e41981fad9c2ae274495864e7fccca21cfef7e27ed723a238993a2a34d15f689eea6284f862674a85ace349aa0e80bc5452acc650fb16b1130db8cb0d9a44bfac23e292ac801bff321abe067c7d25482776b23fa9f030bb5c102cf9cf6e86408d63287b39b946a2c08c85f74e5b0246b761171362d36dadbb4edc8a631dc5be8d8abd5f7dbed6d3a130dfa9c22363fbe22ad6b083c0042d59da10ea392758f2108145baf5320538469f34e889901b6916461c5fb609bcc7dcef20ec98132d7ef04806c497825dd7081e076488b6794edc09cf1afd7cc4cbc2630c21a5e76807ac5a5265f95db4a1f184596809be97a2090722b8aff5dbf879083acffefc6cba87dd47f26875fcda05f287a949ad6c93e35d13459110e48b60e84f10adad33ec7faba5ccde048083fc50e375b5719ba1506988457ac4faa229aaf941512b69cd3b52f366f6b743367cf0757344248b275e26862714927bc5809364910b8fa4045f7d68473');
INSERT INTO public.meta VALUES ('uploads_store', '\x6d61726b2d6638343938333466393131316163653566663134393261383030656531613130');
INSERT INTO public.meta VALUES ('stanza_id_key', '\x2befd75a93142a2d8497dcf60be1930e0b89b62e406a32a0b33ac50ae3ea4f7c');
INSERT INTO public.meta VALUES ('resumption_id_key', '\x4b7b763fbf0feb193bdac5f77361d8c9a90a928e1f96e7daeae0e89060326a35');
INSERT INTO public.meta VALUES ('occupant_id_key', '\xa1117459cfeaea4b03aef31c12ed93937f5b1600895c1434a1193fcb12c87e3b');
INSERT INTO public.meta VALUES ('dialback_secrets', '\x000663d814ba00bf4ef270237e18de29a53915b6ad3e081f84b1df96f797e65f7b6d0ffd4663efac9d395fa6f7246e3fa940c27c7a453ed8619a05ce22a0446086bd6cc173f6714d');
INSERT INTO public.meta VALUES ('decoy_key', '\x28f4ba63822d1a725110fae3d8212452d1c1a1d030e9a617a9000450104b29b2');
INSERT INTO public.meta VALUES ('hosts_version', '\x685849753030324a52765f65393853344658424e4841');
INSERT INTO public.meta VALUES ('compact_archive', '\x31');
INSERT INTO public.meta VALUES ('components', '\x7b2276657273696f6e223a312c22636f6d706f6e656e7473223a5b5d7d');
INSERT INTO public.meta VALUES ('hooks', '\x5b7b226e616d65223a22626f74222c227175657565223a22626f742362663362643531613863643735623361222c226576656e7473223a5b226d657373616765225d2c2266696c74657273223a5b5d2c226f6e5f6661696c757265223a6e756c6c2c22686f737473223a5b226c6f63616c686f7374225d2c2275726c223a6e756c6c2c22736563726574223a6e756c6c2c226a6964223a22646f7261406c6f63616c686f7374222c2274696d656f75745f6d73223a353030307d5d');


--
-- Data for Name: metric_history; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.metric_history VALUES (300, 1798629572000000, 'dee88febd8e0e51f', 16, '{"bytes-in":155.86012,"bytes-out":370.74973,"certificate-remaining":34300784.0,"cluster-bytes":0.0,"commit-p50":0.010666667,"commit-p99":0.050176,"connections":0.0,"cpu":0.05742296,"disk-free":76583250000.0,"failures-tolerated":0.0,"federation-waiting":0.0,"iq-in":0.37242562,"iq-p99":0.050944,"limit-share":0.02,"logins":0.12414188,"logins-refused":0.0,"members-up":1.0,"memory":114720770.0,"message-p50":0.0384,"message-p99":0.050944,"messages-in":0.86899316,"messages-refused":0.0,"pool-busy":0.0,"pool-waiting":0.0,"presence-in":0.24828376,"publishes":0.25297597,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.06207094,"refused":0.0,"resumptions":0.0,"room-deliveries":0.37242562,"rooms":0.5,"session-queues":0.0,"sessions":0.0,"sessions-waiting":0.0,"slot-moves":275.3011,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');
INSERT INTO public.metric_history VALUES (3600, 1798629572000000, 'dee88febd8e0e51f', 16, '{"bytes-in":155.86012,"bytes-out":370.74973,"certificate-remaining":34300784.0,"cluster-bytes":0.0,"commit-p50":0.010666667,"commit-p99":0.050176,"connections":0.0,"cpu":0.05742296,"disk-free":76583250000.0,"failures-tolerated":0.0,"federation-waiting":0.0,"iq-in":0.37242562,"iq-p99":0.050944,"limit-share":0.02,"logins":0.12414188,"logins-refused":0.0,"members-up":1.0,"memory":114720770.0,"message-p50":0.0384,"message-p99":0.050944,"messages-in":0.86899316,"messages-refused":0.0,"pool-busy":0.0,"pool-waiting":0.0,"presence-in":0.24828376,"publishes":0.25297597,"pubsub-notifications":0.0,"push-accepted":0.0,"push-failed":0.06207094,"refused":0.0,"resumptions":0.0,"room-deliveries":0.37242562,"rooms":0.5,"session-queues":0.0,"sessions":0.0,"sessions-waiting":0.0,"slot-moves":275.3011,"turn-bytes":0.0,"upload-bytes":0.0,"write-queue":0.0}');


--
-- Data for Name: outbox; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pending_request; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: private_xml; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.private_xml VALUES (1798629577392129, 'storage:bookmarks', 'storage', '<storage xmlns=''storage:bookmarks''><conference name=''Sales'' autojoin=''true'' jid=''sales@conference.localhost''/></storage>');
INSERT INTO public.private_xml VALUES (1798629577523202, 'storage:bookmarks', 'storage', '<storage xmlns=''storage:bookmarks''><conference name=''Sales'' autojoin=''true'' jid=''sales@conference.localhost''/></storage>');


--
-- Data for Name: pubsub_affiliation; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_affiliation VALUES (1798629580800005, 'anna@localhost', 'owner', '\x');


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

INSERT INTO public.pubsub_item VALUES (1798629578113025, 'sales@conference.localhost', 1, 'anna@localhost', '\x3c636f6e666572656e636520786d6c6e733d2775726e3a786d70703a626f6f6b6d61726b733a3127206e616d653d2753616c657327206175746f6a6f696e3d2774727565272f3e', 1798629578160478);
INSERT INTO public.pubsub_item VALUES (1798629578178562, 'current', 1, 'anna@localhost', '\x3c73746f7261676520786d6c6e733d2773746f726167653a626f6f6b6d61726b73273e3c636f6e666572656e6365206e616d653d2753616c657327206175746f6a6f696e3d277472756527206a69643d2773616c657340636f6e666572656e63652e6c6f63616c686f7374272f3e3c2f73746f726167653e', 1798629578190638);
INSERT INTO public.pubsub_item VALUES (1798629578244099, 'sales@conference.localhost', 1, 'bert@localhost', '\x3c636f6e666572656e636520786d6c6e733d2775726e3a786d70703a626f6f6b6d61726b733a3127206e616d653d2753616c657327206175746f6a6f696e3d2774727565272f3e', 1798629578295299);
INSERT INTO public.pubsub_item VALUES (1798629578309636, 'current', 1, 'bert@localhost', '\x3c73746f7261676520786d6c6e733d2773746f726167653a626f6f6b6d61726b73273e3c636f6e666572656e6365206e616d653d2753616c657327206175746f6a6f696e3d277472756527206a69643d2773616c657340636f6e666572656e63652e6c6f63616c686f7374272f3e3c2f73746f726167653e', 1798629578318617);


--
-- Data for Name: pubsub_maker; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_maker VALUES (1798629580800005, 'anna@localhost', 'pubsub.localhost');


--
-- Data for Name: pubsub_node; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_node VALUES (1798629578309636, 'bert@localhost', 'storage:bookmarks', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2277686974656c697374222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798629578318617, 1, 120);
INSERT INTO public.pubsub_node VALUES (1798629578113025, 'anna@localhost', 'urn:xmpp:bookmarks:1', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2277686974656c697374222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a226d6178222c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226e65766572222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798629578160478, 1, 71);
INSERT INTO public.pubsub_node VALUES (1798629580800005, 'pubsub.localhost', 'news', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a226f70656e222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c22726f737465725f6f66223a22616e6e61406c6f63616c686f7374222c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a226d6178222c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f737562222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798629580815884, 0, 0);
INSERT INTO public.pubsub_node VALUES (1798629578178562, 'anna@localhost', 'storage:bookmarks', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2277686974656c697374222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798629578190638, 1, 120);
INSERT INTO public.pubsub_node VALUES (1798629578244099, 'bert@localhost', 'urn:xmpp:bookmarks:1', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2277686974656c697374222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a226d6178222c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226e65766572222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798629578295299, 1, 71);


--
-- Data for Name: pubsub_size; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_size VALUES (1798629580800005, 2);


--
-- Data for Name: pubsub_subscription; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_subscription VALUES (1798629580800005, 'bert@localhost', 'K2RJQjrGpM8puA9JOoJ41g', 'subscribed', '\x', 0, NULL);
INSERT INTO public.pubsub_subscription VALUES (1798629580800005, 'bert@localhost', 'x2gooE-Hc6lPOqtdn--q6g', 'subscribed', '\x', 0, NULL);


--
-- Data for Name: push_due; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.push_due VALUES (1798629577523202, -6573961741055088569, 1798629582917767, '{"at":1798629582917767,"kind":"Message","sender":"sales@conference.localhost/Anna","is_group":true,"text":null,"proposal":null}');


--
-- Data for Name: push_registration; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.push_registration VALUES (1798629577523202, -6573961741055088569, 'phone', '<enable xmlns=''urn:xmpp:push:0'' jid=''push.localhost'' node=''berts-phone''><x xmlns=''jabber:x:data'' type=''submit''><field var=''FORM_TYPE''><value>http://jabber.org/protocol/pubsub#publish-options</value></field><field var=''secret''><value>of-the-app</value></field></x></enable>', 1798629580765701, 0);


--
-- Data for Name: removed_account; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: resend_key; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: room; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room VALUES (6302229205417984, 'conference.localhost', 'sales', '\x7b2269735f6f70656e223a747275652c226e616d65223a2253616c6573222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a66616c73652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a747275652c226d6f64657261746564223a66616c73652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a747275652c22616e6f6e796d6f75735f75705f746f223a302c22616e6f6e796d6974795f6368616e676573223a302c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c227075626c69635f6c6f67223a66616c73652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d7d', '\x', 0, 1, 1798629578078136, NULL);


--
-- Data for Name: room_affiliation; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room_affiliation VALUES (6302229205417984, 'sales@conference.localhost', 'owner', NULL, NULL, '');
INSERT INTO public.room_affiliation VALUES (6302229205417984, 'anna@localhost', 'member', NULL, NULL, '');
INSERT INTO public.room_affiliation VALUES (6302229205417984, 'bert@localhost', 'member', NULL, NULL, '');


--
-- Data for Name: room_gone; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: room_occupant; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: roster; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.roster VALUES (1798629577392129, 'bert@localhost', NULL, '["Sales"]', 3, 0, 0, 0, 1798629578104008, '{"groups":["Sales"]}');
INSERT INTO public.roster VALUES (1798629577523202, 'anna@localhost', NULL, '["Sales"]', 3, 0, 0, 0, 1798629578267563, '{"groups":["Sales"]}');


--
-- Data for Name: roster_removed; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: saved_session; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: schema_migration; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.schema_migration VALUES (1, '2026-12-30 11:19:30.142719+00');
INSERT INTO public.schema_migration VALUES (2, '2026-12-30 11:19:30.406138+00');
INSERT INTO public.schema_migration VALUES (3, '2026-12-30 11:19:30.449723+00');
INSERT INTO public.schema_migration VALUES (4, '2026-12-30 11:19:30.506735+00');
INSERT INTO public.schema_migration VALUES (5, '2026-12-30 11:19:30.519643+00');
INSERT INTO public.schema_migration VALUES (6, '2026-12-30 11:19:30.534665+00');
INSERT INTO public.schema_migration VALUES (7, '2026-12-30 11:19:30.578638+00');
INSERT INTO public.schema_migration VALUES (8, '2026-12-30 11:19:30.606365+00');
INSERT INTO public.schema_migration VALUES (9, '2026-12-30 11:19:30.615642+00');
INSERT INTO public.schema_migration VALUES (10, '2026-12-30 11:19:30.69033+00');
INSERT INTO public.schema_migration VALUES (11, '2026-12-30 11:19:30.734782+00');
INSERT INTO public.schema_migration VALUES (12, '2026-12-30 11:19:30.769849+00');
INSERT INTO public.schema_migration VALUES (13, '2026-12-30 11:19:30.790924+00');
INSERT INTO public.schema_migration VALUES (14, '2026-12-30 11:19:30.822453+00');
INSERT INTO public.schema_migration VALUES (15, '2026-12-30 11:19:30.832033+00');
INSERT INTO public.schema_migration VALUES (16, '2026-12-30 11:19:30.87098+00');
INSERT INTO public.schema_migration VALUES (17, '2026-12-30 11:19:30.889204+00');
INSERT INTO public.schema_migration VALUES (18, '2026-12-30 11:19:30.915383+00');
INSERT INTO public.schema_migration VALUES (19, '2026-12-30 11:19:30.947562+00');
INSERT INTO public.schema_migration VALUES (20, '2026-12-30 11:19:30.98178+00');
INSERT INTO public.schema_migration VALUES (21, '2026-12-30 11:19:30.994441+00');
INSERT INTO public.schema_migration VALUES (22, '2026-12-30 11:19:31.029498+00');
INSERT INTO public.schema_migration VALUES (23, '2026-12-30 11:19:31.068218+00');
INSERT INTO public.schema_migration VALUES (24, '2026-12-30 11:19:31.103533+00');
INSERT INTO public.schema_migration VALUES (25, '2026-12-30 11:19:31.11029+00');
INSERT INTO public.schema_migration VALUES (26, '2026-12-30 11:19:31.114625+00');
INSERT INTO public.schema_migration VALUES (27, '2026-12-30 11:19:31.159418+00');
INSERT INTO public.schema_migration VALUES (28, '2026-12-30 11:19:31.218315+00');
INSERT INTO public.schema_migration VALUES (29, '2026-12-30 11:19:31.242801+00');
INSERT INTO public.schema_migration VALUES (30, '2026-12-30 11:19:31.265321+00');
INSERT INTO public.schema_migration VALUES (31, '2026-12-30 11:19:31.282519+00');
INSERT INTO public.schema_migration VALUES (32, '2026-12-30 11:19:31.285052+00');


--
-- Data for Name: search_entry; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.search_entry VALUES (1798629577392129, 0, '["","","",""]', ' 2anna');
INSERT INTO public.search_entry VALUES (1798629577523202, 0, '["","","",""]', ' 2bert');


--
-- Data for Name: session_record; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.session_record VALUES (1798629577392129, 'desk', 'anna@localhost', '');
INSERT INTO public.session_record VALUES (1798629577523202, 'phone', 'bert@localhost', '');


--
-- Data for Name: shared_group; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.shared_group VALUES ('localhost', 'Sales', 0, 'sales@conference.localhost', 6302229205417984);


--
-- Data for Name: stored_host; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.stored_host VALUES ('tenant.localhost', 0, '{"admins":["erik@tenant.localhost"],"max_accounts":50}');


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

SELECT pg_catalog.setval('public.account_id_seq', 5, true);


--
-- Name: hook_event_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.hook_event_id_seq', 1, false);


--
-- Name: message_block; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.message_block', 1, true);


--
-- Name: pubsub_node_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.pubsub_node_id_seq', 5, true);


--
-- Name: room_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.room_id_seq', 1099511627776, true);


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
-- Name: archive_copied archive_copied_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_copied
    ADD CONSTRAINT archive_copied_pkey PRIMARY KEY (owner, pos, month);


--
-- Name: archive_default archive_default_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_default
    ADD CONSTRAINT archive_default_pkey PRIMARY KEY (owner, pos, month);


--
-- Name: archive_owner archive_owner_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_owner
    ADD CONSTRAINT archive_owner_pkey PRIMARY KEY (owner);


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
-- Name: hook_event hook_event_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.hook_event
    ADD CONSTRAINT hook_event_pkey PRIMARY KEY (id);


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
-- Name: archive_message; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_message ON ONLY public.archive USING btree (message);


--
-- Name: archive_2026_12_message_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2026_12_message_idx ON public.archive_2026_12 USING btree (message);


--
-- Name: archive_peer; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_peer ON ONLY public.archive USING btree (owner, peer, pos);


--
-- Name: archive_2026_12_owner_peer_pos_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_2026_12_owner_peer_pos_idx ON public.archive_2026_12 USING btree (owner, peer, pos);


--
-- Name: archive_unarchived; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX archive_unarchived ON ONLY public.archive USING btree (owner, pos) WHERE (((flags)::integer & 1) = 0);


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
-- Name: account host_size_less; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER host_size_less AFTER DELETE ON public.account FOR EACH ROW EXECUTE FUNCTION public.host_size_less();


--
-- Name: account host_size_more; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER host_size_more AFTER INSERT ON public.account REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.host_size_more();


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
-- Name: client client_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.client
    ADD CONSTRAINT client_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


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



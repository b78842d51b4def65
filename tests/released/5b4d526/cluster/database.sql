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
    messages text NOT NULL COLLATE pg_catalog."C"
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
    last_status text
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
    own_bytes bytea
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
    own_bytes bytea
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
    own_bytes bytea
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
    own_bytes bytea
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
    own_bytes bytea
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
-- Name: cluster_founding; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.cluster_founding (
    only_row boolean DEFAULT true NOT NULL,
    cluster bytea NOT NULL,
    founder bigint NOT NULL,
    CONSTRAINT cluster_founding_only_row_check CHECK (only_row)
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
    version bigint NOT NULL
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
-- Name: session_record; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.session_record (
    account bigint NOT NULL,
    resource text NOT NULL COLLATE pg_catalog."C",
    bare text NOT NULL COLLATE pg_catalog."C",
    directed text NOT NULL COLLATE pg_catalog."C"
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

INSERT INTO public.account VALUES (1, 'localhost', 'anna', 0, 1798326642037740, '\x0101000027100010a3ed23c0865f580125e937cf1bc6c6e90014e2d46362e7bc59bc99f36341aa6b819571a45b0600147308eed1f235572f809b4fe1f43f4d23e4278f96010000271000104a7204bd148780c3a99e45b6f099a571002041ffc178746f51a31128ff62ea6313f67c005627e724cfd5d22f8d900dce5bd6002011780161a1b23e6cf660c1129f3bfde7d3e70921fe1538c6d548eadfe39e9074010000271000109cee9bcf2f425a682ac9b84e49d4c8a70040737ffbc410aaf439f7717f9eab5c145fa39a70d4fd4401cd93c24cffad3450900616467019530852647d68fb5cab165153f59ad1723a5972e4361a6484aeb78b00401759cf1b00b68be5741c69fb1a85a7fd441f289d5c4910735c31a5e41c0066fd95259c8470e015d49b4986d145b8eafbbbe0c734d71119c91602b72633103787', 4294967300, 4294967300, NULL, 1, '["spam@example.org"]', 1798326646238276, '');
INSERT INTO public.account VALUES (2, 'localhost', 'bert', 0, 1798326642115791, '\x0101000027100010583ddb494298c06fe2a90f7045734df900142b9482f6050dea0b4c978fffb52c4d2140bd9f730014a8a0bbba5cd3e84595a249473806dc3c4d03e3f4010000271000103f7da99e65425fa02f28c5310afc6bc10020c48697ceb465de4fc2179c13d80f58e1471da07c698b0c7940067b703f0fc5f10020b80dfd64b2ef0b6a30d7e203d13020f5bef47ab7fd32e3815d47509a9054c4020100002710001069238cb126e910b6386edbd5a764798f00402e1d479445e123fa33cb893d070e076349a51e76a4aeeb426c34b67c002b50b031319c89792b086355e4fdc9718746bf5606a144aea0278d60623b8d9537800e004030b67aad42af223a2535397e8355d71ab9b4519894672c804c6f96c7e64fe090938d0c56a4290c347eadcff60cc35993574a3b3a6237c0a245a049af13e3cf1e', 4294967299, 4294967299, NULL, 0, '[]', 1798326643865914, '');
INSERT INTO public.account VALUES (3, 'localhost', 'carl', 0, 1798326642184425, '\x01010000271000105e10f51c4042bed46ed9107c5229ff9c0014019cdc28ed3b1e6584d8d9bebe7c89a1402363e40014d5e93eb4a5b01053511bc18c946cac2733c4f6b201000027100010af66fdbf13ac2264e4ed08f44b33e9150020a7efd40039d05a3cc788d3278149745a05f3fc647beb2c63f4e5e4f5b288ec500020f8c13084d35b404ac67fd82c230f02f83de38c1ee86098e34e3b815ba00744ff0100002710001059d6804634c9486671b648748c4723f9004012a55360b5b8ad314f368891b3943464b74c9a62af0316be1a39209f4ca033b09dafaee89b9c8b7d830e543896b9a5646aef981b0272d9ad292a3d1f60f6d99a0040c793e6b36343ad5c119d1a8b0de52fb1ab9a5d791af8496de93508eefd4b66cef629034ec1ab9de8e7d793d3f0040259b4d0cd98b937ab2fd0a27a5d75053e57', 4294967297, 4294967297, NULL, 0, '[]', 1798326644707525, '');


--
-- Data for Name: archive_2026_12; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_2027_01; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_copied; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_copied VALUES (1, 1, 0, 1798326642864645, 1, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 2, 0, 1798326642864645, 2, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 3, 0, 1798326642864645, 3, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 4, 0, 1798326642864645, 4, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 5, 0, 1798326642864645, 5, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 6, 0, 1798326642864645, 6, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 7, 0, 1798326642864645, 7, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 8, 0, 1798326642864645, 8, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 9, 0, 1798326642864645, 9, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 10, 0, 1798326642864645, 10, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 11, 0, 1798326642864645, 11, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 12, 0, 1798326642864645, 12, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 13, 0, 1798326642864645, 13, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 14, 0, 1798326642864645, 14, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 15, 0, 1798326642864645, 15, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 16, 0, 1798326642864645, 16, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 17, 0, 1798326642864645, 17, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 18, 0, 1798326642864645, 18, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 19, 0, 1798326642864645, 19, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 20, 0, 1798326642864645, 20, 5, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 21, 0, 1798326642870570, 21, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 22, 0, 1798326642870570, 22, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 23, 0, 1798326642870570, 23, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 24, 0, 1798326642870570, 24, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 25, 0, 1798326642870570, 25, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 26, 0, 1798326642870570, 26, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 27, 0, 1798326642870570, 27, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 28, 0, 1798326642870570, 28, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 29, 0, 1798326642870570, 29, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 30, 0, 1798326642870570, 30, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 31, 0, 1798326642870570, 31, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 32, 0, 1798326642870570, 32, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 33, 0, 1798326642870570, 33, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 34, 0, 1798326642870570, 34, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 35, 0, 1798326642870570, 35, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 36, 0, 1798326642870570, 36, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 37, 0, 1798326642870570, 37, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 38, 0, 1798326642870570, 38, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 39, 0, 1798326642870570, 39, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 40, 0, 1798326642870570, 40, 3, 1, 'bert@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (1, 41, 0, 1798326644167337, 41, 13, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 42, 0, 1798326644171864, 42, 21, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 43, 0, 1798326644171864, 43, 29, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 44, 0, 1798326644171864, 44, 37, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1, 45, 0, 1798326644171864, 45, 45, 1, 'bert@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 1, 0, 1798326642864645, 1, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 2, 0, 1798326642864645, 2, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 3, 0, 1798326642864645, 3, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 4, 0, 1798326642864645, 4, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 5, 0, 1798326642864645, 5, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 6, 0, 1798326642864645, 6, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 7, 0, 1798326642864645, 7, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 8, 0, 1798326642864645, 8, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 9, 0, 1798326642864645, 9, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 10, 0, 1798326642864645, 10, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 11, 0, 1798326642864645, 11, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 12, 0, 1798326642864645, 12, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 13, 0, 1798326642864645, 13, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 14, 0, 1798326642864645, 14, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 15, 0, 1798326642864645, 15, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 16, 0, 1798326642864645, 16, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 17, 0, 1798326642864645, 17, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 18, 0, 1798326642864645, 18, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 19, 0, 1798326642864645, 19, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 20, 0, 1798326642864645, 20, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 21, 0, 1798326642870570, 21, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 22, 0, 1798326642870570, 22, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 23, 0, 1798326642870570, 23, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 24, 0, 1798326642870570, 24, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 25, 0, 1798326642870570, 25, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 26, 0, 1798326642870570, 26, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 27, 0, 1798326642870570, 27, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 28, 0, 1798326642870570, 28, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 29, 0, 1798326642870570, 29, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 30, 0, 1798326642870570, 30, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 31, 0, 1798326642870570, 31, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 32, 0, 1798326642870570, 32, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 33, 0, 1798326642870570, 33, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 34, 0, 1798326642870570, 34, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 35, 0, 1798326642870570, 35, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 36, 0, 1798326642870570, 36, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 37, 0, 1798326642870570, 37, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 38, 0, 1798326642870570, 38, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 39, 0, 1798326642870570, 39, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 40, 0, 1798326642870570, 40, 5, 1, 'anna@localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (2, 41, 0, 1798326644167337, 41, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 42, 0, 1798326644171864, 42, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 43, 0, 1798326644171864, 43, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 44, 0, 1798326644171864, 44, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 45, 0, 1798326644171864, 45, 3, 1, 'anna@localhost', 'desk', NULL);
INSERT INTO public.archive_copied VALUES (2, 46, 0, 1798326645224580, 46, 2, 0, 'coven@conference.localhost', NULL, NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 1, 0, 1798326645227153, 47, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 2, 0, 1798326645227153, 48, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 3, 0, 1798326645227153, 49, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 4, 0, 1798326645227153, 50, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 5, 0, 1798326645227153, 51, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 6, 0, 1798326645227153, 52, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 7, 0, 1798326645227153, 53, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 8, 0, 1798326645227153, 54, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 9, 0, 1798326645227153, 55, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 10, 0, 1798326645227153, 56, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 11, 0, 1798326645227153, 57, 1, 2, 'anna@localhost', 'rooms', NULL);
INSERT INTO public.archive_copied VALUES (1099511627776, 12, 0, 1798326645227153, 58, 1, 2, 'anna@localhost', 'rooms', NULL);


--
-- Data for Name: archive_default; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: archive_owner; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.archive_owner VALUES (1, 1798353576568465, 45, '\x');
INSERT INTO public.archive_owner VALUES (2, 1798353576568472, 20, '\x');
INSERT INTO public.archive_owner VALUES (3, 1798353576568474, 0, '\x');
INSERT INTO public.archive_owner VALUES (1099511627776, 1798353576568476, 0, '\x');


--
-- Data for Name: cluster_founding; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.cluster_founding VALUES (true, '\x661f71d5a48a4ceb8dc094d8aa7b04f3', -2703228402464613248);


--
-- Data for Name: member_address; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.member_address VALUES (-2703228402464613248, '127.0.0.1:5285', '2026-12-27 06:39:36.743718+00', NULL);


--
-- Data for Name: member_fence; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.member_fence VALUES ('\x661f71d5a48a4ceb8dc094d8aa7b04f3', 2, false);


--
-- Data for Name: message_2026_12; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: message_2027_01; Type: TABLE DATA; Schema: public; Owner: -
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
INSERT INTO public.message_copied VALUES (0, 19, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33372720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3337206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3337272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 20, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33392720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3339206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3339272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 21, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d302720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e30206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f30272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 22, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d322720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e32206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f32272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 23, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d342720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e34206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f34272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 24, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d362720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e36206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f36272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 25, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d382720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e38206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f38272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 26, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31302720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3130206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3130272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 27, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31322720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3132206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3132272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 28, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31342720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3134206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3134272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 29, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31362720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3136206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3136272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 30, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d31382720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3138206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3138272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 31, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32302720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3230206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3230272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 32, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32322720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3232206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3232272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 33, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32342720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3234206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3234272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 34, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32362720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3236206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3236272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 35, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d32382720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3238206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3238272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 36, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33302720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3330206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3330272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 37, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33322720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3332206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3332272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 38, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33342720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3334206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3334272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 39, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33362720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3336206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3336272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 40, 2, '\x3c6d6573736167652066726f6d3d2762657274406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d33382720746f3d27616e6e61406c6f63616c686f7374273e3c626f64793e3338206772c3bcc39f6520f09f90a73c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f3338272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 41, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d34302720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3430207768696c6520617761793c2f626f64793e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 42, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d34312720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3431207768696c6520617761793c2f626f64793e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 43, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d34322720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3432207768696c6520617761793c2f626f64793e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 44, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d34332720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3433207768696c6520617761793c2f626f64793e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 45, 2, '\x3c6d6573736167652066726f6d3d27616e6e61406c6f63616c686f73742f6465736b2720747970653d2763686174272069643d276d34342720746f3d2762657274406c6f63616c686f7374273e3c626f64793e3434207768696c6520617761793c2f626f64793e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 46, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742720746f3d2762657274406c6f63616c686f7374273e3c7820786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d75632375736572273e3c696e766974652066726f6d3d27616e6e61406c6f63616c686f7374272f3e3c2f783e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 47, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276730273e3c626f64793e726f6f6d203020f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 48, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276731273e3c626f64793e726f6f6d203120f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 49, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276732273e3c626f64793e726f6f6d203220f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 50, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276733273e3c626f64793e726f6f6d203320f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 51, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276734273e3c626f64793e726f6f6d203420f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 52, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276735273e3c626f64793e726f6f6d203520f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 53, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276736273e3c626f64793e726f6f6d203620f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 54, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276737273e3c626f64793e726f6f6d203720f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 55, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276738273e3c626f64793e726f6f6d203820f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 56, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d276739273e3c626f64793e726f6f6d203920f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 57, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d27673130273e3c626f64793e726f6f6d20313020f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');
INSERT INTO public.message_copied VALUES (0, 58, 1, '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174272069643d27673131273e3c626f64793e726f6f6d20313120f09f90a73c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c2f6d6573736167653e');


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
INSERT INTO public.message_text VALUES (19, ':1 :2 37 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (20, ':1 :2 39 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (21, ':2 :1 0 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (22, ':2 :1 2 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (23, ':2 :1 4 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (24, ':2 :1 6 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (25, ':2 :1 8 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (26, ':2 :1 10 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (27, ':2 :1 12 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (28, ':2 :1 14 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (29, ':2 :1 16 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (30, ':2 :1 18 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (31, ':2 :1 20 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (32, ':2 :1 22 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (33, ':2 :1 24 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (34, ':2 :1 26 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (35, ':2 :1 28 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (36, ':2 :1 30 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (37, ':2 :1 32 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (38, ':2 :1 34 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (39, ':2 :1 36 grüße', DEFAULT);
INSERT INTO public.message_text VALUES (40, ':2 :1 38 grüße', DEFAULT);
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

INSERT INTO public.meta VALUES ('dialback_secrets', '\x000663918cb3acd5df034a57ef9a3742cb0f641395dd37615e9260675d76b42a561fe578a59eed7d80c21c7f3cba04b065b97aa62ea737db33edc13f15ade8d380aa0cca8128cd89');
INSERT INTO public.meta VALUES ('occupant_id_key', '\x3383f4f9cb9a051a3df26d48c8cdb8027beafef3df6e4c29c26e115bc54ecdcf');
INSERT INTO public.meta VALUES ('resumption_id_key', '\x9125439ebc92725154e927bd78c985d4f001de4c6b1fa5e91f1ad65f382cf5ea');
INSERT INTO public.meta VALUES ('stanza_id_key', '\xc822fa877414b42bf1a3b926af1bfdec0a2318bec2074d34c75cceb664333f33');
INSERT INTO public.meta VALUES ('uploads_store', '\x6d61726b2d3938306564646539386639663536633135303638363231396361353533626134');
INSERT INTO public.meta VALUES ('local_authority', '\x0dcfbed8d62e75c33b0583416b3657ca9416234fe197eb9116ab935939fa07c3047c77ee17e6424e4e9ff045a9a39219834fda740bba77c9ac6ce74ece6f89b52cac1d3e665b01bf5fb0810833c289696cb2bd92582fbf39b9adef5ce6bcd58ce2a331643904ff42d8812f9e2cd96e938da2b235bb13405f1fef2a961272472f787db9ddac1e6e02cb749fbeb64e642e32fe18b44ff3e4c5ee5f170fff686d68793dfed335af872a49d6050494a8bde5ff553eebd195ebf6988738bd7549e20ce93ed1f8d35bc01b19f4bb0c1ff73f1c2a1c057a73f71c9edc20540d5f116c69e7a73b87d7920fcca09bc3142be3059ae0cd915d4c7cfd7efcc1f8a0bacebc0a4c86f1feaec7d783105ddeaefc5eab711c22d644cec0bbd629b2bf1c18bc0fb1304753f00cc07f30e0ce2f96b302cfb39b2c7eacf66d2d5666baa3d297cb59ec861c8e43df927f7a4ff97fd5549fa7c0508e2751e33800c2bd779d925d1e4cc922bedc0cca69b60274bd4e225a90a8ac187eef641c45da19430d685e74796dd527ad819a3a2e4c11cc555f9e83edeed21a494933db08e0abdf00d44d05a209964217af30e0ec8d090f21513ee1de0d17c2e050dcc6f9a47ba63163c43288543ce75cc58343f478bdf2c35f4d3e2f148af7d2d648cb45d67191b7777df1252a4c83ca65dfa6501cb6da4404decafde2cd50e5d770cae1dc0ba2303a7cb24cdfa05f959876b0dd028704d342d6774d22fd1f1bcfb9d23226c4c0265dd24afe33d65438d8ad8ca5b60a3cfb4dd468a7be0a70f73e82f392ebb1e49ce3904270c0a1bb7db48ee06dc2f96a0f46a8d4b6a63aefd1465c11ceacd4abd799393bfe15e2a96d8afa2646b9341186e83d059c1d75996532d246bb721de6d335f9ec20af5aaab347daeb2c815254ee72ec84f443e9b77b45d31cff62d4a6346f5be3b0bd76ca8da390fc03fa7f9ff3cfd0666f06de4cf648b08d2c572bb36cbe4e46eafc281e6663279023b69d8052905829d88ea305310530173253a77cb17c53bb2e3f1bd65d8cf6039e949ab7de646b1f1533619f2fe1b68ce536bad8b879bc5fd96ecdba2cb2955be2be2571cb1e6e8edf5d9fe3782a8d25df8a21be148a627bf4fe91c6cfbc8be78260def45f6784a31308887c8a1080e407a8aeee88777ec6e325424b8412c7fd067a4adecb9fd3105cf876190aeb7cdd01735865e41041');
INSERT INTO public.meta VALUES ('decoy_key', '\xf7c535aa634bb07c2409a0f38ce4f6ba2c4ffeb11b1d9db13a2ae785416c31e7');


--
-- Data for Name: outbox; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pending_request; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pending_request VALUES (1, 'carl@localhost', '\x3c70726573656e63652066726f6d3d276361726c406c6f63616c686f73742720747970653d277375627363726962652720746f3d27616e6e61406c6f63616c686f7374273e3c7374617475733e68656c6c6f3c2f7374617475733e3c2f70726573656e63653e', 1798326644204661);


--
-- Data for Name: private_xml; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.private_xml VALUES (1, 'storage:bookmarks', 'storage', '<storage xmlns=''storage:bookmarks''><conference jid=''room@conference.localhost''/></storage>');


--
-- Data for Name: pubsub_affiliation; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_affiliation VALUES (3, 'anna@localhost', 'owner', '\x');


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

INSERT INTO public.pubsub_item VALUES (1, 'r@c.localhost', 1, 'anna@localhost/desk', '\x3c636f6e666572656e636520786d6c6e733d2775726e3a786d70703a626f6f6b6d61726b733a3127206e616d653d2752c3b66f6d27206175746f6a6f696e3d2774727565272f3e', 1798326642842695);
INSERT INTO public.pubsub_item VALUES (2, 'current', 1, 'anna@localhost/desk', '\x3c6c69737420786d6c6e733d2765752e73696163732e636f6e766572736174696f6e732e61786f6c6f746c273e3c6465766963652069643d2737272f3e3c2f6c6973743e', 1798326642851707);
INSERT INTO public.pubsub_item VALUES (3, 'n0', 1, 'anna@localhost/rooms', '\x3c656e74727920786d6c6e733d2775726e3a6578616d706c65273e6e65777320303c2f656e7472793e', 1798326645229618);
INSERT INTO public.pubsub_item VALUES (3, 'n1', 2, 'anna@localhost/rooms', '\x3c656e74727920786d6c6e733d2775726e3a6578616d706c65273e6e65777320313c2f656e7472793e', 1798326645231907);
INSERT INTO public.pubsub_item VALUES (3, 'n2', 3, 'anna@localhost/rooms', '\x3c656e74727920786d6c6e733d2775726e3a6578616d706c65273e6e65777320323c2f656e7472793e', 1798326645233962);


--
-- Data for Name: pubsub_maker; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_maker VALUES (3, 'anna@localhost', 'pubsub.localhost');


--
-- Data for Name: pubsub_node; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.pubsub_node VALUES (1, 'anna@localhost', 'urn:xmpp:bookmarks:1', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2270726573656e6365222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798326642842695, 1, 71);
INSERT INTO public.pubsub_node VALUES (2, 'anna@localhost', 'eu.siacs.conversations.axolotl.devicelist', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a2270726573656e6365222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a7b226f66223a317d2c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f7375625f616e645f70726573656e6365222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798326642851707, 1, 68);
INSERT INTO public.pubsub_node VALUES (3, 'pubsub.localhost', 'news', '\x7b226e6f64655f74797065223a226c656166222c226163636573735f6d6f64656c223a226f70656e222c22726f737465725f67726f7570735f616c6c6f776564223a5b5d2c22726f737465725f6f66223a22616e6e61406c6f63616c686f7374222c227075626c6973685f6d6f64656c223a227075626c697368657273222c22706572736973745f6974656d73223a747275652c226d61785f6974656d73223a226d6178222c226974656d5f657870697265223a226d6178222c2273656e645f6c6173745f7075626c69736865645f6974656d223a226f6e5f737562222c2264656c697665725f6e6f74696669636174696f6e73223a747275652c2264656c697665725f7061796c6f616473223a747275652c226e6f746966795f72657472616374223a747275652c226e6f746966795f64656c657465223a747275652c226e6f746966795f636f6e666967223a66616c73652c226e6f746966795f737562223a66616c73652c226e6f74696669636174696f6e5f74797065223a22686561646c696e65222c226974656d5f7265706c79223a226e6f6e65222c227075626c6973685f6e6f64655f66756c6c223a22726574726163742d6f6c64657374222c2270726573656e63655f62617365645f64656c6976657279223a66616c73652c22737562736372696265223a747275652c226d61785f7061796c6f61645f73697a65223a226d6178222c227469746c65223a22222c226465736372697074696f6e223a22222c227061796c6f61645f74797065223a22222c226c616e6775616765223a22222c22636f6e74616374223a5b5d7d', 1, 1798326645228161, 3, 123);


--
-- Data for Name: pubsub_size; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: pubsub_subscription; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: removed_account; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: resend_key; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: room; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room VALUES (1099511627776, 'conference.localhost', 'coven', '\x7b2269735f6f70656e223a747275652c226e616d65223a2248c3b6686c65222c226465736372697074696f6e223a22222c226c616e6775616765223a22222c22707562737562223a22222c227075626c6963223a66616c73652c2270657273697374656e74223a747275652c226d656d626572735f6f6e6c79223a747275652c226d6f64657261746564223a66616c73652c2270617373776f7264223a6e756c6c2c2273686f77735f6a696473223a747275652c226f70656e5f7375626a656374223a66616c73652c226f70656e5f696e7669746174696f6e73223a66616c73652c22707269766174655f6d65737361676573223a22616e796f6e65222c226f63637570616e74735f6d6178223a6e756c6c2c22686973746f72795f6d6178223a6e756c6c2c2262726f616463617374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226d656d6265725f6c697374223a7b226d6f64657261746f72223a747275652c227061727469636970616e74223a747275652c2276697369746f72223a747275657d2c226172636869766564223a747275652c2272657365727665645f6e69636b73223a66616c73652c226e69636b5f6368616e676573223a747275652c22726567697374726174696f6e223a747275652c22666f7277617264735f6d656e74696f6e73223a747275652c22736c6f775f6d6f64655f7365636f6e6473223a302c2268617473223a5b5d2c2261766174617273223a5b5d7d', '\x3c6d6573736167652066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f73742f416e6e612720747970653d2767726f757063686174273e3c7375626a6563743e5370656c6c733c2f7375626a6563743e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276c50344d46344665477a754a6f6a58536f5a4d667341272f3e3c64656c617920786d6c6e733d2775726e3a786d70703a64656c6179272066726f6d3d27636f76656e40636f6e666572656e63652e6c6f63616c686f737427207374616d703d27323032362d31322d32365432333a31303a34352e3232363730385a272f3e3c2f6d6573736167653e', 0, 1, 1798326644722018, NULL);


--
-- Data for Name: room_affiliation; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.room_affiliation VALUES (1099511627776, 'anna@localhost', 'owner', NULL, NULL, '');
INSERT INTO public.room_affiliation VALUES (1099511627776, 'bert@localhost', 'member', NULL, NULL, '');
INSERT INTO public.room_affiliation VALUES (1099511627776, 'spam@example.org', 'outcast', NULL, NULL, '');


--
-- Data for Name: room_gone; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: room_occupant; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: roster; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.roster VALUES (1, 'bert@localhost', 'Bert Ä 🐧', '["Friends"]', 3, 0, 0, 0, 4);
INSERT INTO public.roster VALUES (2, 'anna@localhost', NULL, '[]', 3, 0, 0, 0, 3);
INSERT INTO public.roster VALUES (3, 'anna@localhost', NULL, '[]', 0, 1, 0, 0, 1);


--
-- Data for Name: roster_removed; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: saved_session; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: schema_migration; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.schema_migration VALUES (1, '2026-12-27 06:39:36.349313+00');
INSERT INTO public.schema_migration VALUES (2, '2026-12-27 06:39:36.390561+00');
INSERT INTO public.schema_migration VALUES (3, '2026-12-27 06:39:36.397042+00');
INSERT INTO public.schema_migration VALUES (4, '2026-12-27 06:39:36.405084+00');
INSERT INTO public.schema_migration VALUES (5, '2026-12-27 06:39:36.406708+00');
INSERT INTO public.schema_migration VALUES (6, '2026-12-27 06:39:36.413051+00');
INSERT INTO public.schema_migration VALUES (7, '2026-12-27 06:39:36.417727+00');
INSERT INTO public.schema_migration VALUES (8, '2026-12-27 06:39:36.419642+00');
INSERT INTO public.schema_migration VALUES (9, '2026-12-27 06:39:36.42443+00');
INSERT INTO public.schema_migration VALUES (10, '2026-12-27 06:39:36.435973+00');
INSERT INTO public.schema_migration VALUES (11, '2026-12-27 06:39:36.444785+00');
INSERT INTO public.schema_migration VALUES (12, '2026-12-27 06:39:36.446923+00');
INSERT INTO public.schema_migration VALUES (13, '2026-12-27 06:39:36.448202+00');
INSERT INTO public.schema_migration VALUES (14, '2026-12-27 06:39:36.452675+00');


--
-- Data for Name: session_record; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: upload; Type: TABLE DATA; Schema: public; Owner: -
--



--
-- Data for Name: vcard; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.vcard VALUES (1, '<vCard xmlns=''vcard-temp''><FN>Anna Müller</FN></vCard>', '');


--
-- Name: account_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.account_id_seq', 3, true);


--
-- Name: message_block; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.message_block', 1, true);


--
-- Name: pubsub_node_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.pubsub_node_id_seq', 3, true);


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
-- Name: cluster_founding cluster_founding_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.cluster_founding
    ADD CONSTRAINT cluster_founding_pkey PRIMARY KEY (only_row);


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
-- Name: session_record session_record_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.session_record
    ADD CONSTRAINT session_record_pkey PRIMARY KEY (account, resource);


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
-- Name: account room_affiliation_of_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER room_affiliation_of_removed AFTER DELETE ON public.account FOR EACH ROW EXECUTE FUNCTION public.room_affiliation_of_removed();


--
-- Name: account upload_of_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER upload_of_removed AFTER DELETE ON public.account FOR EACH ROW EXECUTE FUNCTION public.upload_of_removed();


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
-- Name: vcard vcard_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.vcard
    ADD CONSTRAINT vcard_account_fkey FOREIGN KEY (account) REFERENCES public.account(id) ON DELETE CASCADE;


--
-- PostgreSQL database dump complete
--



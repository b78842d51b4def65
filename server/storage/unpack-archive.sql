-- Converts the compact rows of the archive to the format that 5b4d526 reads. docs/upgrading.md says when to run it.
-- The servers can keep running, and it can be interrupted and run again. In the root of the source tree:
--
--     psql DSN -v phrases="$(cat server/storage/src/packing/phrases.txt)" -f server/storage/unpack-archive.sql

\set ON_ERROR_STOP on

-- The inverse of `pack` in src/packing.rs.
CREATE FUNCTION pg_temp.unpack(packed bytea, phrases text[]) RETURNS bytea LANGUAGE plpgsql AS $$
DECLARE
    stanza bytea := '';
    at integer := 0;
    literal integer := 0;
    code integer;
    operand integer;
    piece text;
BEGIN
    -- Decompresses a long value once, instead of for each byte.
    packed := packed || ''::bytea;
    WHILE at < length(packed) LOOP
        code := get_byte(packed, at);
        IF code > 8 THEN
            at := at + 1;
            CONTINUE;
        END IF;
        stanza := stanza || substr(packed, literal + 1, at - literal);
        operand := get_byte(packed, at + 1);
        CASE code
        WHEN 0 THEN
            stanza := stanza || substr(packed, at + 2, 1);
            at := at + 2;
        WHEN 1, 2 THEN
            piece := phrases[operand + 1];
            stanza := stanza || convert_to(CASE code WHEN 1 THEN piece ELSE replace(piece, '''', '"') END, 'UTF8');
            at := at + 2;
        WHEN 3, 4 THEN
            piece := encode(substr(packed, at + 2, 16), 'hex')::uuid::text;
            stanza := stanza || convert_to(CASE code WHEN 3 THEN piece ELSE upper(piece COLLATE "C") END, 'UTF8');
            at := at + 17;
        WHEN 5 THEN
            stanza := stanza || convert_to(replace(encode(substr(packed, at + 3, 3 * operand), 'base64'), E'\n', ''), 'UTF8');
            at := at + 2 + 3 * operand;
        WHEN 6 THEN
            stanza := stanza || substr(stanza, operand + 1, get_byte(packed, at + 2));
            at := at + 3;
        END CASE;
        literal := at;
    END LOOP;
    RETURN stanza || substr(packed, literal + 1);
END
$$;

-- Keeps the servers' commits out until this transaction ends. A retraction that started meanwhile would not see the new message,
-- and would leave its text behind. Commits also queue behind the request for the lock, so each attempt is short.
CREATE FUNCTION pg_temp.lock_archive() RETURNS void LANGUAGE plpgsql SET lock_timeout = '500ms' AS $$
BEGIN
    LOOP
        BEGIN
            LOCK TABLE ONLY archive IN SHARE ROW EXCLUSIVE MODE;
            RETURN;
        EXCEPTION WHEN lock_not_available THEN
            PERFORM pg_sleep(1);
        END;
    END LOOP;
END
$$;

CREATE PROCEDURE pg_temp.unpack_archive(phrases text[]) LANGUAGE plpgsql AS $$
DECLARE
    the_owner bigint;
    done_pos bigint;
    batch bigint[];
    first_id bigint;
BEGIN
    FOR the_owner IN SELECT DISTINCT owner FROM archive_words LOOP
        done_pos := 0;
        LOOP
            -- Commits wait for each batch, so it is small, and chosen before the lock is taken.
            SELECT array_agg(pos), max(pos) INTO batch, done_pos FROM
                (SELECT pos, sum(unpacked_size) OVER (ORDER BY pos) - unpacked_size AS bytes_before FROM
                    (SELECT pos, unpacked_size FROM archive
                    WHERE owner = the_owner AND pos > done_pos AND unpacked_size IS NOT NULL ORDER BY pos LIMIT 200) l) s
                WHERE bytes_before < 65536;
            EXIT WHEN batch IS NULL;
            first_id := nextval('message_block') * 65536;
            PERFORM pg_temp.lock_archive();
            WITH r AS (SELECT *, first_id + row_number() OVER () AS id FROM
                    (SELECT pos, month, own_bytes, words FROM archive
                    WHERE owner = the_owner AND pos = ANY (batch) AND unpacked_size IS NOT NULL ORDER BY pos FOR UPDATE) l),
                m AS (INSERT INTO message (month, id, owners, bytes) SELECT month, id, 1, pg_temp.unpack(own_bytes, phrases) FROM r),
                t AS (INSERT INTO message_text (message, content)
                    SELECT id, ':' || the_owner || ' ' || words FROM r WHERE words IS NOT NULL)
            UPDATE archive a SET message = r.id, own_bytes = NULL, unpacked_size = NULL, words = NULL
                FROM r WHERE a.owner = the_owner AND a.pos = r.pos AND a.month = r.month;
            COMMIT;
        END LOOP;
        -- 5b4d526 would leave the hashes of deleted words behind.
        IF NOT EXISTS (SELECT 1 FROM archive WHERE owner = the_owner AND unpacked_size IS NOT NULL) THEN
            UPDATE archive_words SET hashes = '' WHERE owner = the_owner;
        END IF;
        COMMIT;
    END LOOP;
    -- Lets 5b4d526 start (migration 32). A server that still writes compact rows notices that within a second.
    DELETE FROM meta WHERE key = 'compact_archive'
        AND NOT EXISTS (SELECT 1 FROM archive JOIN archive_owner USING (owner) WHERE unpacked_size IS NOT NULL);
    COMMIT;
    PERFORM pg_sleep(2);
    IF EXISTS (SELECT 1 FROM meta WHERE key = 'compact_archive')
        OR EXISTS (SELECT 1 FROM archive JOIN archive_owner USING (owner) WHERE unpacked_size IS NOT NULL) THEN
        INSERT INTO meta (key, value) VALUES ('compact_archive', '1') ON CONFLICT DO NOTHING;
        COMMIT;
        RAISE EXCEPTION 'a server still writes compact rows. Set archive.compact = false on all servers, and run this again';
    END IF;
    RAISE NOTICE 'no compact rows are left';
END
$$;

CALL pg_temp.unpack_archive(string_to_array(:'phrases', E'\n'));

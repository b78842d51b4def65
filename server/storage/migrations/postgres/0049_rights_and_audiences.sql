-- first: LOCK TABLE account IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE upload IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE room_affiliation, metric_history IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE api_token, client, push_registration, invitation, room, group_member, meta IN SHARE ROW EXCLUSIVE MODE;

INSERT INTO meta (key, value) VALUES ('schema/49/usable_from', '47') ON CONFLICT DO NOTHING;

-- The bare JID of a removed account whose sent files stay. An erasure finds them by it.
ALTER TABLE upload ADD COLUMN former_owner text COLLATE "C";
CREATE INDEX upload_former_owner ON upload (former_owner) WHERE former_owner IS NOT NULL;

CREATE OR REPLACE FUNCTION upload_of_removed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM upload WHERE account = old.id AND stored_at IS NULL;
    UPDATE upload SET expires_at = 0 WHERE account = old.id AND former_owner IS NULL;
    RETURN NULL;
END $$;

-- The latest change of its password that an account's source has shown, and the latest one that has ended its logins.
ALTER TABLE account ADD COLUMN source_password_at bigint;
ALTER TABLE account ADD COLUMN logins_ended_at bigint;
-- The keys that it had when a source took it over. They are refused while `credentials` equals this copy, so a new password ends
-- that in every version.
ALTER TABLE account ADD COLUMN retired_credentials bytea;
-- Since when a source without permanent ids has not known its name.
ALTER TABLE account ADD COLUMN absent_since bigint;

-- Tells a new password in an account source from the one that a client has saved. It has too few bits to find the password.
ALTER TABLE client ADD COLUMN password_tag bigint;

-- What is needed to recognise a client that was logged out. It outlasts the account, whose erasure the client has yet to learn of.
CREATE TABLE client_logout (
    id text COLLATE "C" PRIMARY KEY,
    account bigint NOT NULL,
    first_seen bigint NOT NULL,
    keys_fingerprint bigint NOT NULL,
    token_expiry bigint,
    previous_expiry bigint,
    logged_out_at bigint NOT NULL,
    refuses_password smallint NOT NULL,
    password_tag bigint
);

CREATE INDEX client_logout_account ON client_logout (account);
CREATE INDEX client_logout_time ON client_logout (logged_out_at);

-- The text that a row of `archive` had before a user deleted it, on hosts that keep it for administrators.
CREATE TABLE deleted_text (
    account bigint NOT NULL REFERENCES account (id) ON DELETE CASCADE,
    pos bigint NOT NULL,
    bytes bytea NOT NULL,
    words text NOT NULL,
    PRIMARY KEY (account, pos)
);

-- How far the messages of a deleted chat have been replaced with tombstones. It is derived from the marks in `private_xml`.
CREATE TABLE deleted_chat (
    account bigint NOT NULL REFERENCES account (id) ON DELETE CASCADE,
    peer text COLLATE "C" NOT NULL,
    up_to bigint NOT NULL,
    done_up_to bigint NOT NULL,
    PRIMARY KEY (account, peer)
);

CREATE INDEX deleted_chat_due ON deleted_chat (account, peer) WHERE done_up_to < up_to;

-- When something changed that a restore must not give back. Triggers maintain it, so the rights stay complete while 0.6.0 runs.
CREATE TABLE revocation (
    subject text COLLATE "C" PRIMARY KEY,
    at bigint NOT NULL
);

CREATE INDEX revocation_time ON revocation (at, subject);

-- Until when the database was used without these records.
INSERT INTO revocation (subject, at)
    SELECT 'unrecorded', last_login FROM account WHERE last_login <= extract(epoch FROM now()) * 1000000
    ORDER BY last_login DESC LIMIT 1;

CREATE FUNCTION record_revocation() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    changed text;
BEGIN
    IF TG_TABLE_NAME = 'api_token' THEN
        changed := 'token ' || old.id;
    ELSIF TG_TABLE_NAME = 'account' THEN
        changed := 'account ' || old.id || ' ' || old.created_at;
    ELSIF TG_TABLE_NAME = 'meta' THEN
        changed := 'list ' || old.key;
    ELSIF TG_TABLE_NAME = 'room' THEN
        changed := 'room ' || old.id || ' ' || old.created_at;
    ELSIF TG_TABLE_NAME = 'invitation' AND TG_OP = 'UPDATE' THEN
        changed := 'link ' || old.id;
    ELSIF TG_TABLE_NAME = 'invitation' THEN
        IF old.creator_account IS NOT NULL AND NOT EXISTS (SELECT 1 FROM account WHERE id = old.creator_account) THEN
            RETURN NULL;
        ELSIF old.account IS NULL THEN
            changed := 'link ' || old.id;
        ELSE
            SELECT 'links ' || id || ' ' || created_at INTO changed FROM account WHERE id = old.account;
        END IF;
    ELSE
        SELECT 'account ' || id || ' ' || created_at INTO changed FROM account WHERE id = old.account;
    END IF;
    INSERT INTO revocation (subject, at)
        SELECT changed, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint WHERE changed IS NOT NULL
        ON CONFLICT (subject) DO UPDATE SET at = greatest(excluded.at, revocation.at + 1);
    RETURN NULL;
END $$;

CREATE TRIGGER revocation_of_changed AFTER UPDATE OF disabled, credentials, device_passwords ON account FOR EACH ROW
    WHEN ((old.disabled, old.credentials, old.device_passwords) <> (new.disabled, new.credentials, new.device_passwords))
    EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_removed AFTER DELETE ON account FOR EACH ROW EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_client AFTER DELETE ON client FOR EACH ROW EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_login_token AFTER UPDATE OF token_expiry ON client FOR EACH ROW
    WHEN (old.token_expiry IS NOT NULL AND new.token_expiry IS NULL) EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_push AFTER DELETE ON push_registration FOR EACH ROW EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_token AFTER DELETE ON api_token FOR EACH ROW EXECUTE FUNCTION record_revocation();
-- Links that expire, or go with their creator's account, are not revoked.
CREATE TRIGGER revocation_of_link AFTER DELETE ON invitation FOR EACH ROW
    WHEN (old.state = 0 AND old.expires_at > extract(epoch FROM now()) * 1000000) EXECUTE FUNCTION record_revocation();
-- Additions count too, so that an older record cannot take away what was given back.
CREATE TRIGGER revocation_of_list AFTER UPDATE ON meta FOR EACH ROW
    WHEN (old.key IN ('hooks', 'components', 'hosts_version')) EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_link_use AFTER UPDATE OF state, extra_uses ON invitation FOR EACH ROW
    WHEN (old.state = 0 AND (new.state <> 0 OR new.extra_uses < old.extra_uses)) EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_room AFTER UPDATE OF config ON room FOR EACH ROW
    WHEN (old.persistent = 1 AND old.config <> new.config) EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_destroyed AFTER DELETE ON room FOR EACH ROW
    WHEN (old.persistent = 1) EXECUTE FUNCTION record_revocation();

-- A local member is named by her account, so nothing is recorded for the affiliations that go with an account or a room.
CREATE FUNCTION record_membership() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    entry record;
    changed text;
    is_addition boolean := TG_OP = 'INSERT';
BEGIN
    IF is_addition THEN
        -- The rows that a restore or a copy inserts are no changes.
        IF EXISTS (SELECT 1 FROM meta WHERE key = 'copied_from') THEN
            RETURN NULL;
        END IF;
        entry := new;
    ELSE
        entry := old;
    END IF;

    IF TG_TABLE_NAME = 'group_member' THEN
        SELECT 'groups ' || id || ' ' || created_at INTO changed FROM account WHERE id = entry.account;
    ELSE
        is_addition := is_addition AND entry.affiliation <> 'outcast';
        SELECT 'member ' || r.id || ' ' || r.created_at || ' ' || coalesce(
            (SELECT a.id || ' ' || a.created_at FROM account a
                WHERE a.host = split_part(entry.jid, '@', 2) COLLATE "C"
                AND a.localpart = split_part(entry.jid, '@', 1) COLLATE "C"),
            (SELECT entry.jid WHERE NOT EXISTS (SELECT 1 FROM host_size WHERE host = split_part(entry.jid, '@', 2) COLLATE "C")))
            INTO changed FROM room r WHERE r.id = entry.room AND r.persistent = 1;
    END IF;

    -- An addition only renews an existing record.
    IF is_addition THEN
        UPDATE revocation SET at = greatest((extract(epoch FROM clock_timestamp()) * 1000000)::bigint, at + 1)
            WHERE subject = changed;
    ELSIF changed IS NOT NULL THEN
        INSERT INTO revocation (subject, at) VALUES (changed, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint)
            ON CONFLICT (subject) DO UPDATE SET at = greatest(excluded.at, revocation.at + 1);
    END IF;
    RETURN NULL;
END $$;

CREATE TRIGGER revocation_of_member AFTER DELETE ON room_affiliation FOR EACH ROW
    WHEN (old.affiliation <> 'none' OR old.nodes IS NOT NULL) EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_rank AFTER UPDATE OF affiliation, nodes ON room_affiliation FOR EACH ROW
    WHEN (old.affiliation <> new.affiliation OR (old.nodes IS NULL) <> (new.nodes IS NULL)) EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_new_member AFTER INSERT ON room_affiliation FOR EACH ROW EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_group_member AFTER INSERT OR DELETE ON group_member FOR EACH ROW
    EXECUTE FUNCTION record_membership();

-- The upload slots of the last day whose rows are gone. They tell a late upload from one that a restored database never knew.
CREATE TABLE upload_withdrawn (
    id text COLLATE "C" PRIMARY KEY,
    made_at bigint NOT NULL
);

CREATE FUNCTION record_withdrawn_upload() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO upload_withdrawn (id, made_at) VALUES (old.id, old.made_at) ON CONFLICT DO NOTHING;
    RETURN NULL;
END $$;

CREATE TRIGGER upload_withdrawn AFTER DELETE ON upload FOR EACH ROW
    WHEN (old.made_at > (extract(epoch FROM now()) - 86400) * 1000000) EXECUTE FUNCTION record_withdrawn_upload();

-- These were the only indexes in the database's collation, which an upgrade of the C library can change. Their columns keep it,
-- because PostgreSQL would refuse the prepared statements of a running 0.6.0 that return them.
DROP INDEX room_affiliation_jid, upload_host;
CREATE INDEX room_affiliation_jid ON room_affiliation (jid, affiliation COLLATE "C");
CREATE INDEX upload_host ON upload (host COLLATE "C", expires_at) INCLUDE (size, stored_at, made_at);
ALTER TABLE metric_history DROP CONSTRAINT metric_history_pkey;
CREATE UNIQUE INDEX metric_history_key ON metric_history (step, at, member COLLATE "C");
ALTER TABLE metric_history REPLICA IDENTITY USING INDEX metric_history_key;

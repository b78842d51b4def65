-- first: LOCK TABLE account IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE upload IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE room_affiliation, metric_history, client IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE api_token, push_registration, invitation, room, group_member, meta IN SHARE ROW EXCLUSIVE MODE;
-- first: LOCK TABLE shared_group IN ACCESS EXCLUSIVE MODE;
-- first: LOCK TABLE host_policy IN SHARE ROW EXCLUSIVE MODE;
-- first: LOCK TABLE roster, pubsub_node, pubsub_subscription, pubsub_affiliation, search_entry IN SHARE ROW EXCLUSIVE MODE;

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

-- Identifies a group after a rename. One that an earlier version has created gets its old name here when it is renamed.
ALTER TABLE shared_group ADD COLUMN permanent_id text COLLATE "C";

-- The latest change of its password that an account's source has shown, and the latest one that has ended its logins.
ALTER TABLE account ADD COLUMN source_password_at bigint;
ALTER TABLE account ADD COLUMN logins_ended_at bigint;
-- The keys that it had when a source took it over. They are refused while `credentials` equals this copy, so a new password ends
-- that in every version.
ALTER TABLE account ADD COLUMN retired_credentials bytea;
-- Since when a source without permanent ids has not known its name.
ALTER TABLE account ADD COLUMN absent_since bigint;
-- Finds the earlier accounts of somebody whom an OpenID Connect provider has renamed.
CREATE INDEX account_provider_subject ON account (host, subject COLLATE "C") WHERE source = 5;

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
    password_tag bigint,
    -- The salted hash of a removed account's address. The row is not a logout until an erasure of that address clears this.
    name_hash text COLLATE "C"
);

CREATE INDEX client_logout_account ON client_logout (account);
CREATE INDEX client_logout_time ON client_logout (logged_out_at);
CREATE INDEX client_logout_name ON client_logout (name_hash) WHERE name_hash IS NOT NULL;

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

-- Until when accounts were created without a record of who chose their names. A backup that 0.6.0 has written of an
-- upgraded PostgreSQL database has schema 47, but already has this key.
INSERT INTO meta (key, value)
    SELECT 'old_accounts_until', convert_to(CAST(created_at AS text), 'UTF8') FROM account
    WHERE created_at <= extract(epoch FROM clock_timestamp()) * 1000000 ORDER BY created_at DESC LIMIT 1 ON CONFLICT DO NOTHING;

CREATE FUNCTION record_revocation() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    changed text;
BEGIN
    IF TG_TABLE_NAME = 'api_token' THEN
        changed := 'token ' || old.id;
    ELSIF TG_NAME = 'revocation_of_blocks' THEN
        changed := 'blocks ' || old.id || ' ' || old.created_at;
    ELSIF TG_TABLE_NAME = 'search_entry' THEN
        SELECT 'blocks ' || id || ' ' || created_at INTO changed FROM account WHERE id = old.account;
    ELSIF TG_TABLE_NAME = 'roster' THEN
        SELECT 'contacts ' || id || ' ' || created_at INTO changed FROM account WHERE id = old.account;
    ELSIF TG_TABLE_NAME = 'account' THEN
        -- This makes the servers drop their copies of a removed account's block list.
        IF TG_OP = 'DELETE' THEN
            UPDATE revocation SET at = greatest((extract(epoch FROM clock_timestamp()) * 1000000)::bigint, at + 1)
                WHERE subject = 'blocks ' || old.id || ' ' || old.created_at;
        END IF;
        changed := 'account ' || old.id || ' ' || old.created_at;
    ELSIF TG_TABLE_NAME = 'meta' THEN
        changed := 'list ' || old.key;
    ELSIF TG_NAME = 'revocation_of_new_address' THEN
        SELECT 'address ' || new.id || ' ' || new.created_at INTO changed
            WHERE NOT EXISTS (SELECT 1 FROM meta WHERE key = 'copied_from');
    ELSIF TG_NAME IN ('revocation_of_address', 'revocation_of_former_address') THEN
        changed := 'address ' || old.id || ' ' || old.created_at;
    ELSIF TG_TABLE_NAME = 'room_affiliation' THEN
        SELECT 'address ' || id || ' ' || created_at INTO changed FROM room WHERE id = old.room AND persistent = 1;
    ELSIF TG_TABLE_NAME = 'room' THEN
        -- Temporary rooms come and go, so their subjects have a limit of their own.
        changed := CASE old.persistent WHEN 1 THEN 'room ' ELSE 'temporary ' END || old.id || ' ' || old.created_at;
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
    WHEN (old.config <> new.config) EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_destroyed AFTER DELETE ON room FOR EACH ROW EXECUTE FUNCTION record_revocation();
-- A restore that loses a persistent room reserves its address for its owner.
CREATE TRIGGER revocation_of_new_address AFTER INSERT ON room FOR EACH ROW
    WHEN (new.persistent = 1) EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_address AFTER UPDATE OF persistent ON room FOR EACH ROW
    WHEN (old.persistent <> new.persistent) EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_former_address AFTER DELETE ON room FOR EACH ROW
    WHEN (old.persistent = 1) EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_owner AFTER UPDATE OF affiliation ON room_affiliation FOR EACH ROW
    WHEN ((old.affiliation = 'owner') <> (new.affiliation = 'owner')) EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_former_owner AFTER DELETE ON room_affiliation FOR EACH ROW
    WHEN (old.affiliation = 'owner') EXECUTE FUNCTION record_revocation();

-- Version 0.6.0 drops `past` when it stores a room. Later versions never remove these two boundaries, so they are carried over.
-- Quotes within a JSON string are escaped, so no name can match. `jsonb` would refuse a string with a NUL.
CREATE FUNCTION room_keeps_past() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    past text := substring(convert_from(old.config, 'UTF8') FROM '"past":[{][^}]*[}]');
BEGIN
    IF past ~ '"(private|unlogged)_up_to":[-0-9]' THEN
        new.config := convert_to(left(convert_from(new.config, 'UTF8'), -1) || ',' || past || '}', 'UTF8');
    END IF;
    RETURN new;
END $$;

CREATE TRIGGER room_keeps_past BEFORE UPDATE OF config ON room FOR EACH ROW
    WHEN (position('"past":{'::bytea IN old.config) > 0 AND position('"past":{'::bytea IN new.config) = 0)
    EXECUTE FUNCTION room_keeps_past();

-- Deleting an owner locks the room's revocation. The order keeps the removals of two co-owners from deadlocking.
CREATE OR REPLACE FUNCTION room_affiliation_of_removed() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    bare text COLLATE "C" := old.localpart || '@' || old.host;
    owned bigint;
BEGIN
    FOR owned IN SELECT room FROM room_affiliation WHERE jid = bare AND affiliation = 'owner' ORDER BY room LOOP
        DELETE FROM room_affiliation WHERE room = owned AND jid = bare;
    END LOOP;
    DELETE FROM room_affiliation WHERE jid = bare;
    RETURN NULL;
END $$;

-- The end of a block counts too, so that an older record cannot bring the block back.
CREATE TRIGGER revocation_of_blocks AFTER UPDATE OF blocked, privacy_lists, archive_preferences ON account FOR EACH ROW
    WHEN (old.blocked <> new.blocked OR old.privacy_lists IS DISTINCT FROM new.privacy_lists
        OR old.archive_preferences IS DISTINCT FROM new.archive_preferences)
    EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_listing AFTER UPDATE OF is_listed ON search_entry FOR EACH ROW
    WHEN (old.is_listed <> new.is_listed) EXECUTE FUNCTION record_revocation();
-- Nothing is recorded for the items that go with their account, or that version 0.1 stored for shared groups.
CREATE TRIGGER revocation_of_contact AFTER DELETE ON roster FOR EACH ROW
    WHEN (old.shared IS NULL) EXECUTE FUNCTION record_revocation();
CREATE TRIGGER revocation_of_presence AFTER UPDATE OF subscription, approved ON roster FOR EACH ROW
    WHEN (old.shared IS NULL AND (old.subscription >= 2 OR old.approved = 1) AND new.subscription < 2 AND new.approved = 0)
    EXECUTE FUNCTION record_revocation();

-- A local member is named by her account, so nothing is recorded for the rows that go with an account, a room or a node.
CREATE FUNCTION record_membership() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    entry record;
    bare text;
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
        IF TG_TABLE_NAME = 'room_affiliation' THEN
            is_addition := is_addition AND entry.affiliation <> 'outcast' AND (' ' || entry.hats || ' ' NOT LIKE '% muted %');
            SELECT 'member ' || r.id || ' ' || r.created_at INTO changed FROM room r WHERE r.id = entry.room;
        ELSE
            is_addition := false;
            -- A subscription that needs no approval is no right.
            SELECT 'node ' || n.id || ' ' || n.created_at INTO changed FROM pubsub_node n
                WHERE n.id = entry.node AND NOT EXISTS (SELECT 1 FROM pubsub_gone g WHERE g.node = n.id)
                AND (TG_TABLE_NAME = 'pubsub_affiliation' OR position('"access_model":"authorize"'::bytea IN n.config) > 0);
        END IF;
        IF changed IS NULL THEN
            RETURN NULL;
        END IF;
        bare := split_part(entry.jid, '/', 1);
        changed := changed || ' ' || coalesce(
            (SELECT a.id || ' ' || a.created_at FROM account a
                WHERE a.host = split_part(bare, '@', 2) COLLATE "C" AND a.localpart = split_part(bare, '@', 1) COLLATE "C"),
            (SELECT bare WHERE NOT EXISTS (SELECT 1 FROM host_size WHERE host = split_part(bare, '@', 2) COLLATE "C")));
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
    WHEN (old.affiliation <> 'none' OR old.nodes IS NOT NULL OR (' ' || old.hats || ' ' LIKE '% muted %'))
    EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_rank AFTER UPDATE OF affiliation, nodes, hats ON room_affiliation FOR EACH ROW
    WHEN (old.affiliation <> new.affiliation OR (old.nodes IS NULL) <> (new.nodes IS NULL)
        OR (' ' || old.hats || ' ' LIKE '% muted %') <> (' ' || new.hats || ' ' LIKE '% muted %'))
    EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_new_member AFTER INSERT ON room_affiliation FOR EACH ROW EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_group_member AFTER INSERT OR DELETE ON group_member FOR EACH ROW
    EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_affiliate AFTER DELETE ON pubsub_affiliation FOR EACH ROW EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_node_rank AFTER UPDATE OF state ON pubsub_affiliation FOR EACH ROW
    WHEN (old.state <> new.state) EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_node_ban AFTER INSERT ON pubsub_affiliation FOR EACH ROW
    WHEN (new.state IN ('outcast', 'publish-only')) EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_subscriber AFTER DELETE ON pubsub_subscription FOR EACH ROW
    WHEN (old.state = 'subscribed') EXECUTE FUNCTION record_membership();
CREATE TRIGGER revocation_of_approval AFTER UPDATE OF state ON pubsub_subscription FOR EACH ROW
    WHEN (old.state = 'subscribed' AND new.state <> 'subscribed') EXECUTE FUNCTION record_membership();

-- A looser policy counts too, so that an older record cannot bring a restriction back.
CREATE FUNCTION record_policy() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    changed text[];
    now_us bigint := (extract(epoch FROM clock_timestamp()) * 1000000)::bigint;
BEGIN
    IF TG_OP = 'INSERT' AND EXISTS (SELECT 1 FROM meta WHERE key = 'copied_from') THEN
        RETURN NULL;
    ELSIF TG_TABLE_NAME = 'pubsub_node' THEN
        changed := ARRAY['access ' || old.id || ' ' || old.created_at];
    ELSIF TG_TABLE_NAME = 'account' THEN
        changed := ARRAY['policy ' || old.id || ' ' || old.created_at];
    ELSIF TG_TABLE_NAME = 'host_policy' AND TG_OP = 'DELETE' THEN
        changed := ARRAY['default ' || old.host];
    ELSIF TG_TABLE_NAME = 'host_policy' THEN
        changed := ARRAY['default ' || new.host];
    ELSIF TG_TABLE_NAME = 'shared_group' THEN
        changed := ARRAY(SELECT 'policy ' || a.id || ' ' || a.created_at FROM group_member m JOIN account a ON a.id = m.account
            WHERE m.host = new.host AND m.name = new.name ORDER BY a.id);
        changed := array_append(changed, 'default ' || new.host || ' ' || new.name);
    ELSIF TG_OP = 'DELETE' THEN
        UPDATE revocation SET at = greatest(now_us, at + 1)
            WHERE subject = (SELECT 'policy ' || a.id || ' ' || a.created_at FROM account a WHERE a.id = old.account);
        RETURN NULL;
    ELSE
        changed := ARRAY(SELECT 'policy ' || a.id || ' ' || a.created_at FROM account a, shared_group g
            WHERE a.id = new.account AND g.host = new.host AND g.name = new.name AND g.contact_policy IS NOT NULL);
    END IF;
    INSERT INTO revocation (subject, at) SELECT unnest(changed), now_us
        ON CONFLICT (subject) DO UPDATE SET at = greatest(excluded.at, revocation.at + 1);
    RETURN NULL;
END $$;

CREATE TRIGGER revocation_of_node AFTER UPDATE OF config ON pubsub_node FOR EACH ROW
    WHEN (old.config <> new.config) EXECUTE FUNCTION record_policy();
CREATE TRIGGER revocation_of_policy AFTER UPDATE OF contact_policy, policy_exempt ON account FOR EACH ROW
    WHEN (old.contact_policy IS DISTINCT FROM new.contact_policy OR old.policy_exempt <> new.policy_exempt)
    EXECUTE FUNCTION record_policy();
CREATE TRIGGER revocation_of_group_policy AFTER UPDATE OF contact_policy ON shared_group FOR EACH ROW
    WHEN (old.contact_policy IS DISTINCT FROM new.contact_policy) EXECUTE FUNCTION record_policy();
CREATE TRIGGER revocation_of_policy_member AFTER INSERT OR DELETE ON group_member FOR EACH ROW EXECUTE FUNCTION record_policy();
CREATE TRIGGER revocation_of_host_policy AFTER INSERT OR UPDATE OR DELETE ON host_policy FOR EACH ROW
    EXECUTE FUNCTION record_policy();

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

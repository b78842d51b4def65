INSERT INTO meta (key, value) VALUES ('schema/49/usable_from', CAST('47' AS BLOB)) ON CONFLICT DO NOTHING;

-- The bare JID of a removed account whose sent files stay. An erasure finds them by it.
ALTER TABLE upload ADD COLUMN former_owner TEXT;
CREATE INDEX upload_former_owner ON upload (former_owner) WHERE former_owner IS NOT NULL;

DROP TRIGGER upload_of_removed;
CREATE TRIGGER upload_of_removed AFTER DELETE ON account BEGIN
    DELETE FROM upload WHERE account = old.id AND stored_at IS NULL;
    UPDATE upload SET expires_at = 0 WHERE account = old.id AND former_owner IS NULL;
END;

-- Identifies a group after a rename. One that an earlier version has created gets its old name here when it is renamed.
ALTER TABLE shared_group ADD COLUMN permanent_id TEXT;

-- The latest change of its password that an account's source has shown, and the latest one that has ended its logins.
ALTER TABLE account ADD COLUMN source_password_at INTEGER;
ALTER TABLE account ADD COLUMN logins_ended_at INTEGER;
-- The keys that it had when a source took it over. They are refused while `credentials` equals this copy, so a new password ends
-- that in every version.
ALTER TABLE account ADD COLUMN retired_credentials BLOB;
-- Since when a source without permanent ids has not known its name.
ALTER TABLE account ADD COLUMN absent_since INTEGER;
-- Finds the earlier accounts of somebody whom an OpenID Connect provider has renamed.
CREATE INDEX account_provider_subject ON account (host, subject) WHERE source = 5;

-- Tells a new password in an account source from the one that a client has saved. It has too few bits to find the password.
ALTER TABLE client ADD COLUMN password_tag INTEGER;

-- What is needed to recognise a client that was logged out. It outlasts the account, whose erasure the client has yet to learn of.
CREATE TABLE client_logout (
    id TEXT PRIMARY KEY,
    account INTEGER NOT NULL,
    first_seen INTEGER NOT NULL,
    keys_fingerprint INTEGER NOT NULL,
    token_expiry INTEGER,
    previous_expiry INTEGER,
    logged_out_at INTEGER NOT NULL,
    refuses_password INTEGER NOT NULL,
    password_tag INTEGER,
    -- The salted hash of a removed account's address. The row is not a logout until an erasure of that address clears this.
    name_hash TEXT
) STRICT, WITHOUT ROWID;

CREATE INDEX client_logout_account ON client_logout (account);
CREATE INDEX client_logout_time ON client_logout (logged_out_at);
CREATE INDEX client_logout_name ON client_logout (name_hash) WHERE name_hash IS NOT NULL;

-- The text that a row of `archive` had before a user deleted it, on hosts that keep it for administrators.
CREATE TABLE deleted_text (
    account INTEGER NOT NULL REFERENCES account (id) ON DELETE CASCADE,
    pos INTEGER NOT NULL,
    bytes BLOB NOT NULL,
    words TEXT NOT NULL,
    PRIMARY KEY (account, pos)
) STRICT;

-- How far the messages of a deleted chat have been replaced with tombstones. It is derived from the marks in `private_xml`.
CREATE TABLE deleted_chat (
    account INTEGER NOT NULL REFERENCES account (id) ON DELETE CASCADE,
    peer TEXT NOT NULL,
    up_to INTEGER NOT NULL,
    done_up_to INTEGER NOT NULL,
    PRIMARY KEY (account, peer)
) STRICT;

CREATE INDEX deleted_chat_due ON deleted_chat (account, peer) WHERE done_up_to < up_to;

-- When something changed that a restore must not give back. Triggers maintain it, so the rights stay complete while 0.6.0 runs.
CREATE TABLE revocation (
    subject TEXT PRIMARY KEY,
    at INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

CREATE INDEX revocation_time ON revocation (at, subject);

-- Until when the database was used without these records.
INSERT INTO revocation (subject, at)
    SELECT 'unrecorded', last_login FROM account WHERE last_login <= (unixepoch() + 1) * 1000000
    ORDER BY last_login DESC LIMIT 1;

-- Until when accounts were created without a record of who chose their names. A backup that 0.6.0 has written of an
-- upgraded PostgreSQL database has schema 47, but already has this key.
INSERT INTO meta (key, value)
    SELECT 'old_accounts_until', CAST(created_at AS BLOB) FROM account WHERE created_at <= (unixepoch() + 1) * 1000000
    ORDER BY created_at DESC LIMIT 1 ON CONFLICT DO NOTHING;

CREATE TRIGGER revocation_of_changed AFTER UPDATE OF disabled, credentials, device_passwords ON account
WHEN (old.disabled, old.credentials, old.device_passwords) <> (new.disabled, new.credentials, new.device_passwords) BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'account ' || old.id || ' ' || old.created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_removed AFTER DELETE ON account BEGIN
    -- This makes the servers drop their copies of its block list.
    UPDATE revocation SET at = max(CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER), at + 1)
        WHERE subject = 'blocks ' || old.id || ' ' || old.created_at;
    INSERT INTO revocation (subject, at)
        SELECT 'account ' || old.id || ' ' || old.created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_client AFTER DELETE ON client BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'account ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM account WHERE id = old.account ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_login_token AFTER UPDATE OF token_expiry ON client
WHEN old.token_expiry IS NOT NULL AND new.token_expiry IS NULL BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'account ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM account WHERE id = old.account ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_push AFTER DELETE ON push_registration BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'account ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM account WHERE id = old.account ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_token AFTER DELETE ON api_token BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'token ' || old.id, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

-- Links that expire, or go with their creator's account, are not revoked.
CREATE TRIGGER revocation_of_link AFTER DELETE ON invitation
WHEN old.state = 0 AND old.expires_at > unixepoch() * 1000000
    AND (old.creator_account IS NULL OR EXISTS (SELECT 1 FROM account WHERE id = old.creator_account)) BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM (SELECT 'link ' || old.id AS changed WHERE old.account IS NULL
              UNION ALL SELECT 'links ' || id || ' ' || created_at FROM account WHERE id = old.account)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

-- Additions count too, so that an older record cannot take away what was given back.
CREATE TRIGGER revocation_of_list AFTER UPDATE ON meta WHEN old.key IN ('hooks', 'components', 'hosts_version') BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'list ' || old.key, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_link_use AFTER UPDATE OF state, extra_uses ON invitation
WHEN old.state = 0 AND (new.state <> 0 OR new.extra_uses < old.extra_uses) BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT 'link ' || old.id AS changed)
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

-- Version 0.6.0 drops `past` when it stores a room. Later versions never remove these two boundaries, so they are carried over.
-- Quotes within a JSON string are escaped, so no name can match.
CREATE TRIGGER room_keeps_past AFTER UPDATE OF config ON room
WHEN instr(CAST(new.config AS TEXT), '"past":{') = 0
    AND (CAST(old.config AS TEXT) GLOB '*"private_up_to":[-0-9]*'
        OR CAST(old.config AS TEXT) GLOB '*"unlogged_up_to":[-0-9]*') BEGIN
    UPDATE room SET config = (
        SELECT CAST(substr(stored, 1, length(stored) - 1) || ',' || substr(rest, 1, instr(rest, '}')) || '}' AS BLOB) FROM (
            SELECT CAST(new.config AS TEXT) AS stored,
                substr(CAST(old.config AS TEXT), instr(CAST(old.config AS TEXT), '"past":{')) AS rest))
        WHERE id = new.id;
END;

-- Temporary rooms come and go, so their subjects have a limit of their own.
CREATE TRIGGER revocation_of_room AFTER UPDATE OF config ON room WHEN old.config <> new.config BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT CASE old.persistent WHEN 1 THEN 'room ' ELSE 'temporary ' END || old.id || ' ' || old.created_at AS changed)
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_destroyed AFTER DELETE ON room BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT CASE old.persistent WHEN 1 THEN 'room ' ELSE 'temporary ' END || old.id || ' ' || old.created_at AS changed)
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

-- A restore that loses a persistent room reserves its address for its owner.
CREATE TRIGGER revocation_of_new_address AFTER INSERT ON room
WHEN new.persistent = 1 AND NOT EXISTS (SELECT 1 FROM meta WHERE key = 'copied_from') BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'address ' || new.id || ' ' || new.created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_address AFTER UPDATE OF persistent ON room WHEN old.persistent <> new.persistent BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'address ' || old.id || ' ' || old.created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_former_address AFTER DELETE ON room WHEN old.persistent = 1 BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'address ' || old.id || ' ' || old.created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_owner AFTER UPDATE OF affiliation ON room_affiliation
WHEN (old.affiliation = 'owner') <> (new.affiliation = 'owner') BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'address ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM room WHERE id = old.room AND persistent = 1 ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_former_owner AFTER DELETE ON room_affiliation WHEN old.affiliation = 'owner' BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'address ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM room WHERE id = old.room AND persistent = 1 ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

-- A local member is named by her account, so nothing is recorded for the affiliations that go with an account or a room.
CREATE TRIGGER revocation_of_member AFTER DELETE ON room_affiliation
WHEN old.affiliation <> 'none' OR old.nodes IS NOT NULL OR (' ' || old.hats || ' ' LIKE '% muted %') BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT 'member ' || id || ' ' || created_at || ' ' || coalesce(
                (SELECT a.id || ' ' || a.created_at FROM account a WHERE a.host = substr(old.jid, instr(old.jid, '@') + 1)
                    AND a.localpart = substr(old.jid, 1, instr(old.jid, '@') - 1)),
                (SELECT old.jid WHERE instr(old.jid, '@') = 0
                    OR NOT EXISTS (SELECT 1 FROM host_size WHERE host = substr(old.jid, instr(old.jid, '@') + 1)))) AS changed
            FROM room WHERE id = old.room)
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_rank AFTER UPDATE OF affiliation, nodes, hats ON room_affiliation
WHEN old.affiliation <> new.affiliation OR (old.nodes IS NULL) <> (new.nodes IS NULL)
    OR (' ' || old.hats || ' ' LIKE '% muted %') <> (' ' || new.hats || ' ' LIKE '% muted %') BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT 'member ' || id || ' ' || created_at || ' ' || coalesce(
                (SELECT a.id || ' ' || a.created_at FROM account a WHERE a.host = substr(old.jid, instr(old.jid, '@') + 1)
                    AND a.localpart = substr(old.jid, 1, instr(old.jid, '@') - 1)),
                (SELECT old.jid WHERE instr(old.jid, '@') = 0
                    OR NOT EXISTS (SELECT 1 FROM host_size WHERE host = substr(old.jid, instr(old.jid, '@') + 1)))) AS changed
            FROM room WHERE id = old.room)
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_ban AFTER INSERT ON room_affiliation
WHEN (new.affiliation = 'outcast' OR (' ' || new.hats || ' ' LIKE '% muted %'))
    AND NOT EXISTS (SELECT 1 FROM meta WHERE key = 'copied_from') BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT 'member ' || id || ' ' || created_at || ' ' || coalesce(
                (SELECT a.id || ' ' || a.created_at FROM account a WHERE a.host = substr(new.jid, instr(new.jid, '@') + 1)
                    AND a.localpart = substr(new.jid, 1, instr(new.jid, '@') - 1)),
                (SELECT new.jid WHERE instr(new.jid, '@') = 0
                    OR NOT EXISTS (SELECT 1 FROM host_size WHERE host = substr(new.jid, instr(new.jid, '@') + 1)))) AS changed
            FROM room WHERE id = new.room)
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_group_member AFTER DELETE ON group_member BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT 'groups ' || id || ' ' || created_at AS changed FROM account WHERE id = old.account)
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

-- An addition only renews an existing record. The rows that a restore or a copy inserts are no changes.
CREATE TRIGGER revocation_of_new_member AFTER INSERT ON room_affiliation
WHEN new.affiliation <> 'outcast' AND NOT EXISTS (SELECT 1 FROM meta WHERE key = 'copied_from') BEGIN
    UPDATE revocation SET at = max(CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER), at + 1) WHERE subject = (
            SELECT 'member ' || id || ' ' || created_at || ' ' || coalesce(
                (SELECT a.id || ' ' || a.created_at FROM account a WHERE a.host = substr(new.jid, instr(new.jid, '@') + 1)
                    AND a.localpart = substr(new.jid, 1, instr(new.jid, '@') - 1)),
                (SELECT new.jid WHERE instr(new.jid, '@') = 0
                    OR NOT EXISTS (SELECT 1 FROM host_size WHERE host = substr(new.jid, instr(new.jid, '@') + 1)))) AS changed
            FROM room WHERE id = new.room);
END;

CREATE TRIGGER revocation_of_new_group_member AFTER INSERT ON group_member
WHEN NOT EXISTS (SELECT 1 FROM meta WHERE key = 'copied_from') BEGIN
    UPDATE revocation SET at = max(CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER), at + 1) WHERE subject = (
            SELECT 'groups ' || id || ' ' || created_at AS changed FROM account WHERE id = new.account);
END;

-- The end of a block counts too, so that an older record cannot bring the block back.
CREATE TRIGGER revocation_of_blocks AFTER UPDATE OF blocked, privacy_lists, archive_preferences ON account
WHEN old.blocked <> new.blocked OR old.privacy_lists IS NOT new.privacy_lists
    OR old.archive_preferences IS NOT new.archive_preferences BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'blocks ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM account WHERE id = old.id ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_listing AFTER UPDATE OF is_listed ON search_entry WHEN old.is_listed <> new.is_listed BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'blocks ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM account WHERE id = old.account ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

-- Nothing is recorded for the items that go with their account, or that version 0.1 stored for shared groups.
CREATE TRIGGER revocation_of_contact AFTER DELETE ON roster WHEN old.shared IS NULL BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'contacts ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM account WHERE id = old.account ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_presence AFTER UPDATE OF subscription, approved ON roster
WHEN old.shared IS NULL AND (old.subscription >= 2 OR old.approved = 1) AND new.subscription < 2 AND new.approved = 0 BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'contacts ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM account WHERE id = old.account ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

-- Nothing is recorded for the rows that go with an account or a node, or for subscriptions that need no approval.
CREATE TRIGGER revocation_of_affiliate AFTER DELETE ON pubsub_affiliation BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT 'node ' || id || ' ' || created_at || ' ' || coalesce(
                (SELECT a.id || ' ' || a.created_at FROM account a WHERE a.host = substr(bare, instr(bare, '@') + 1)
                    AND a.localpart = substr(bare, 1, instr(bare, '@') - 1)),
                (SELECT bare WHERE instr(bare, '@') = 0
                    OR NOT EXISTS (SELECT 1 FROM host_size WHERE host = substr(bare, instr(bare, '@') + 1)))) AS changed
            FROM pubsub_node, (SELECT old.jid AS bare)
            WHERE id = old.node AND NOT EXISTS (SELECT 1 FROM pubsub_gone WHERE node = old.node))
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_node_rank AFTER UPDATE OF state ON pubsub_affiliation WHEN old.state <> new.state BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT 'node ' || id || ' ' || created_at || ' ' || coalesce(
                (SELECT a.id || ' ' || a.created_at FROM account a WHERE a.host = substr(bare, instr(bare, '@') + 1)
                    AND a.localpart = substr(bare, 1, instr(bare, '@') - 1)),
                (SELECT bare WHERE instr(bare, '@') = 0
                    OR NOT EXISTS (SELECT 1 FROM host_size WHERE host = substr(bare, instr(bare, '@') + 1)))) AS changed
            FROM pubsub_node, (SELECT old.jid AS bare)
            WHERE id = old.node AND NOT EXISTS (SELECT 1 FROM pubsub_gone WHERE node = old.node))
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_node_ban AFTER INSERT ON pubsub_affiliation
WHEN new.state IN ('outcast', 'publish-only') AND NOT EXISTS (SELECT 1 FROM meta WHERE key = 'copied_from') BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT 'node ' || id || ' ' || created_at || ' ' || coalesce(
                (SELECT a.id || ' ' || a.created_at FROM account a WHERE a.host = substr(bare, instr(bare, '@') + 1)
                    AND a.localpart = substr(bare, 1, instr(bare, '@') - 1)),
                (SELECT bare WHERE instr(bare, '@') = 0
                    OR NOT EXISTS (SELECT 1 FROM host_size WHERE host = substr(bare, instr(bare, '@') + 1)))) AS changed
            FROM pubsub_node, (SELECT new.jid AS bare)
            WHERE id = new.node AND NOT EXISTS (SELECT 1 FROM pubsub_gone WHERE node = new.node))
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_subscriber AFTER DELETE ON pubsub_subscription WHEN old.state = 'subscribed' BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT 'node ' || id || ' ' || created_at || ' ' || coalesce(
                (SELECT a.id || ' ' || a.created_at FROM account a WHERE a.host = substr(bare, instr(bare, '@') + 1)
                    AND a.localpart = substr(bare, 1, instr(bare, '@') - 1)),
                (SELECT bare WHERE instr(bare, '@') = 0
                    OR NOT EXISTS (SELECT 1 FROM host_size WHERE host = substr(bare, instr(bare, '@') + 1)))) AS changed
            FROM pubsub_node, (SELECT substr(old.jid, 1, instr(old.jid || '/', '/') - 1) AS bare)
            WHERE id = old.node AND NOT EXISTS (SELECT 1 FROM pubsub_gone WHERE node = old.node)
                AND instr(CAST(config AS TEXT), '"access_model":"authorize"'))
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_approval AFTER UPDATE OF state ON pubsub_subscription
WHEN old.state = 'subscribed' AND new.state <> 'subscribed' BEGIN
    INSERT INTO revocation (subject, at)
        SELECT changed, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (
            SELECT 'node ' || id || ' ' || created_at || ' ' || coalesce(
                (SELECT a.id || ' ' || a.created_at FROM account a WHERE a.host = substr(bare, instr(bare, '@') + 1)
                    AND a.localpart = substr(bare, 1, instr(bare, '@') - 1)),
                (SELECT bare WHERE instr(bare, '@') = 0
                    OR NOT EXISTS (SELECT 1 FROM host_size WHERE host = substr(bare, instr(bare, '@') + 1)))) AS changed
            FROM pubsub_node, (SELECT substr(old.jid, 1, instr(old.jid || '/', '/') - 1) AS bare)
            WHERE id = old.node AND NOT EXISTS (SELECT 1 FROM pubsub_gone WHERE node = old.node)
                AND instr(CAST(config AS TEXT), '"access_model":"authorize"'))
        WHERE changed IS NOT NULL ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_node AFTER UPDATE OF config ON pubsub_node WHEN old.config <> new.config BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'access ' || old.id || ' ' || old.created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

-- A looser contact policy counts too, so that an older record cannot bring a restriction back.
CREATE TRIGGER revocation_of_policy AFTER UPDATE OF contact_policy, policy_exempt ON account
WHEN old.contact_policy IS NOT new.contact_policy OR old.policy_exempt <> new.policy_exempt BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'policy ' || old.id || ' ' || old.created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_group_policy AFTER UPDATE OF contact_policy ON shared_group
WHEN old.contact_policy IS NOT new.contact_policy BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'default ' || new.host || ' ' || new.name, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
    INSERT INTO revocation (subject, at)
        SELECT 'policy ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM account WHERE id IN (SELECT account FROM group_member WHERE host = new.host AND name = new.name)
        ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_policy_member AFTER INSERT ON group_member
WHEN EXISTS (SELECT 1 FROM shared_group WHERE host = new.host AND name = new.name AND contact_policy IS NOT NULL)
    AND NOT EXISTS (SELECT 1 FROM meta WHERE key = 'copied_from') BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'policy ' || id || ' ' || created_at, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        FROM account WHERE id = new.account ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_former_policy_member AFTER DELETE ON group_member BEGIN
    UPDATE revocation SET at = max(CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER), at + 1)
        WHERE subject = (SELECT 'policy ' || id || ' ' || created_at FROM account WHERE id = old.account);
END;

CREATE TRIGGER revocation_of_new_host_policy AFTER INSERT ON host_policy
WHEN NOT EXISTS (SELECT 1 FROM meta WHERE key = 'copied_from') BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'default ' || new.host, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_host_policy AFTER UPDATE ON host_policy BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'default ' || new.host, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

CREATE TRIGGER revocation_of_former_host_policy AFTER DELETE ON host_policy BEGIN
    INSERT INTO revocation (subject, at)
        SELECT 'default ' || old.host, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)
        WHERE true ON CONFLICT (subject) DO UPDATE SET at = max(excluded.at, at + 1);
END;

-- The upload slots of the last day whose rows are gone. They tell a late upload from one that a restored database never knew.
CREATE TABLE upload_withdrawn (
    id TEXT PRIMARY KEY,
    made_at INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

CREATE TRIGGER upload_withdrawn AFTER DELETE ON upload WHEN old.made_at > (unixepoch() - 86400) * 1000000 BEGIN
    INSERT INTO upload_withdrawn (id, made_at) VALUES (old.id, old.made_at) ON CONFLICT DO NOTHING;
END;

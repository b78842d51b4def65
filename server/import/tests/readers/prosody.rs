//! What real clients do not produce in `tests/move`: old formats, damage, and data that must not be taken.

use std::path::{Path, PathBuf};

use eider_import::{Collected, Kind, Record, Source, prosody};

const ROMEO: &str = "romeo@example.org";

pub fn read(path: impl Into<PathBuf>) -> Collected {
    let mut found = Collected::default();
    prosody::read(&Source::new(path, None), &mut found).unwrap();
    found
}

/// The owner has one record of this kind, and its debug form contains the text.
#[track_caller]
pub fn assert_has(found: &Collected, owner: &str, kind: Kind, text: &str) {
    let records = found.of(owner, kind);
    let shown = format!("{records:?}");
    assert!(
        records.len() == 1 && shown.contains(text),
        "{text} in {shown}; {:?}",
        found.skips
    );
}

#[track_caller]
fn assert_skips(found: &Collected, expected: &[&str]) {
    assert_eq!(found.skips.len(), expected.len(), "{:?}", found.skips);
    for ((_, skip), text) in found.skips.iter().zip(expected) {
        assert!(skip.contains(text), "{text} in {skip}");
    }
}

/// A data directory. `~` in a path stands for the host's directory.
fn directory(name: &str, files: &[(&str, &str)]) -> PathBuf {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("prosody-{name}"));
    let _ = std::fs::remove_dir_all(&root);
    for (path, text) in files {
        let path = root.join(path.replace('~', "example%2eorg"));
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    root
}

#[test]
fn bad_files_are_reported_and_the_rest_is_read() {
    let keys = format!("stored_key = '{0}', server_key = '{0}'", "ab".repeat(20));
    let account = format!(
        "return {{ {keys}, salt = 's', iteration_count = 4096.0, disabled = true, shoe = 9 }}"
    );
    let archive = r#"item({ name = "a><b", when = 1 });
item({ name = "message", key = "k", when = 1.5, attr = { stamp = "x", ["xml:lang"] = "de", ["urn:x\001y"] = "z" } });"#;
    let root = directory(
        "bad",
        &[
            (
                "~/accounts/code.dat",
                "return {\n password = os.getenv('HOME') }",
            ),
            ("~/accounts/half.dat", &format!("return {{ {keys} }}")),
            ("~/accounts/romeo.dat", &account),
            ("~/archive/romeo.list", archive),
            ("~/archive/romeo.lidx", "index"),
            ("~/cron.dat", "return {}"),
            ("~/pubsub_nodes/a.dat", "return {}"),
            ("~/pubsub_nodes/b.dat", "return {}"),
        ],
    );
    let outside = directory("outside", &[("a.dat", "return { password = 'p' }")]);
    let link = root.join("example%2eorg/accounts/link.dat");
    std::os::unix::fs::symlink(outside.join("a.dat"), link).unwrap();
    assert!(prosody::is_directory(&root) && !prosody::is_directory(&outside));
    let found = read(root);
    assert_skips(
        &found,
        &[
            "code.dat:2: not Lua data",
            "half.dat: its SCRAM keys",
            "link.dat: the link is not followed",
            "\"pubsub_nodes\" is not imported",
            "romeo.list:1: its XML has an invalid name",
        ],
    );
    assert!(found.warnings[0].contains("\"shoe\" of an account"));
    assert_has(&found, ROMEO, Kind::Account, "iterations: 4096");
    assert_has(&found, ROMEO, Kind::Account, "disabled: true");
    assert_has(&found, ROMEO, Kind::Archived, "at: 1500000");
    let xml = "<message xmlns='jabber:client' xmlns:a0='urn:x' a0:y='z' xml:lang='de'/>";
    assert_has(&found, ROMEO, Kind::Archived, xml);
}

#[test]
fn a_vcard_is_made_of_open_nodes_only() {
    let nodes = |access| {
        format!(
            "return {{ ['urn:xmpp:vcard4'] = {{ config = {{ access_model = '{access}' }} }},
         ['urn:xmpp:avatar:data'] = {{ config = {{ access_model = 'open' }} }},
         ['urn:xmpp:avatar:metadata'] = {{ config = {{ access_model = 'open' }} }} }}"
        )
    };
    let card = "item({ name = 'vcard', when = 1, { name = 'fn', { name = 'text', 'Name' } },
        { name = 'tel', { name = 'uri', 'tel:1' } } })";
    let metadata = "item({ name = 'metadata', when = 1, { name = 'info', attr = { id = 'a', type = 'image/png' } } })";
    let data = "item({ name = 'data', key = 'a', when = 1, 'QQ==' })\nitem({ name = 'data', key = 'b', when = 2, 'Qg==' })";
    let found = read(directory(
        "vcard",
        &[
            ("~/pep/romeo.dat", &nodes("open")),
            ("~/pep/juliet.dat", &nodes("presence")),
            ("~/pep_urn%3axmpp%3avcard4/romeo.list", card),
            ("~/pep_urn%3axmpp%3avcard4/juliet.list", card),
            ("~/pep_urn%3axmpp%3aavatar%3ametadata/romeo.list", metadata),
            ("~/pep_urn%3axmpp%3aavatar%3adata/romeo.list", data),
        ],
    ));
    let xml = "<FN>Name</FN><TEL><NUMBER>1</NUMBER></TEL><PHOTO><TYPE>image/png</TYPE><BINVAL>QQ==</BINVAL></PHOTO>";
    assert_has(&found, ROMEO, Kind::VCard, xml);
    assert!(found.of("juliet@example.org", Kind::VCard).is_empty());
}

#[test]
fn a_sender_is_hidden_if_the_room_had_another_whois() {
    let logged = "{ name = 'x', attr = { xmlns = 'http://jabber.org/protocol/muc#user' },
        { name = 'item', attr = { jid = 'romeo@example.org' } } },";
    let body = "{ name = 'body', attr = {}, 'Hello' },";
    let hidden = "peer: None, is_anonymous: false, hidden_sender: Some(\"romeo@example.org\")";
    for (whois, child, expected) in [
        ("anyone", logged, "peer: Some(\"romeo@example.org\")"),
        ("anyone", body, hidden),
        (
            "anyone",
            "",
            "peer: None, is_anonymous: false, hidden_sender: None",
        ),
        ("moderators", logged, hidden),
    ] {
        let room = format!(
            "return {{ _jid = 'garden@example.org', _data = {{ occupant_id_salt = 'salt', whois = '{whois}' }},
            ['romeo@example.org'] = 'owner' }}"
        );
        let log = format!(
            "item({{ name = 'message', when = 1, {child} {{ name = 'occupant-id',
            attr = {{ xmlns = 'urn:xmpp:occupant-id:0', id = '+RmfBuykpcvk6szr4h1ugNmO8ZLNMJjlmlZ16ufuWNs=' }} }} }})"
        );
        let files = [
            ("~/config/garden.dat", room.as_str()),
            ("~/muc_log/garden.list", log.as_str()),
        ];
        let found = read(directory("whois", &files));
        assert_has(&found, "garden@example.org", Kind::Archived, expected);
    }
}

/// The occupant-id is Prosody's HMAC of Romeo's address and the room's salt. It exposes the logged address `a@b` as forged.
#[test]
fn the_occupant_id_tells_the_sender() {
    let room = "return { _jid = 'garden@example.org', _data = { occupant_id_salt = 'salt' }, ['romeo@example.org'] = 'owner',
        _affiliation_data = { ['romeo@example.org'] = { reserved_nickname = 'R' } } }";
    let log = "item({ name = 'message', when = 1,
        { name = 'x', attr = { xmlns = 'http://jabber.org/protocol/muc#user' }, { name = 'item', attr = { jid = 'a@b' } } },
        { name = 'occupant-id', attr = { xmlns = 'urn:xmpp:occupant-id:0', id = '+RmfBuykpcvk6szr4h1ugNmO8ZLNMJjlmlZ16ufuWNs=' } } })";
    let found = read(directory(
        "room",
        &[
            ("~/config/garden.dat", room),
            (
                "~/config/gone.dat",
                "return { _data = { destroyed = true } }",
            ),
            ("~/muc_log/garden.list", log),
        ],
    ));
    let garden = "garden@example.org";
    assert_has(
        &found,
        garden,
        Kind::Archived,
        "peer: Some(\"romeo@example.org\")",
    );
    assert_has(&found, garden, Kind::Affiliation, "nick: Some(\"R\")");
    assert!(found.of("gone@example.org", Kind::Room).is_empty());
}

#[test]
fn private_messages_of_members_do_not_open_to_other_participants() {
    let found = read(directory(
        "private",
        &[
            (
                "~/config/open.dat",
                "return { _data = { allow_pm = 'members' } }",
            ),
            (
                "~/config/shut.dat",
                "return { _data = { allow_pm = 'affiliated', members_only = true } }",
            ),
        ],
    ));
    for (room, senders) in [
        ("open@example.org", "moderators"),
        ("shut@example.org", "participants"),
    ] {
        assert_has(
            &found,
            room,
            Kind::Room,
            &format!("allowpm\": [\"{senders}\"]"),
        );
        assert_has(&found, room, Kind::Room, "getmemberlist\": [\"moderator\"]");
    }
    assert_eq!(found.warnings.len(), 1, "{:?}", found.warnings);
}

#[test]
fn uploads_stay_inside_their_directory() {
    let slots = "item({ name = 'request', key = 'a-1', when = 1, with = 'romeo@example.org', attr = { filename = 'a b' } })
item({ name = 'request', key = 'unused', when = 1, with = 'romeo@example.org', attr = { filename = 'c' } })";
    let older = "item({ dir = '..', filename = 'turn-auth-secret-v2', time = 1 })";
    let found = read(directory(
        "uploads",
        &[
            ("turn-auth-secret-v2", "Snikket"),
            ("http_upload/other/file", ""),
            ("~/http_upload/romeo.list", older),
            ("share%2eexample%2eorg/uploads.list", slots),
            ("share%2eexample%2eorg/http_file_share/a%2d1.bin", "abc"),
        ],
    ));
    assert_has(&found, ROMEO, Kind::Upload, "/upload/a-1/a b");
    assert_skips(&found, &["leaves the directory"]);
    assert!(found.warnings[0].contains("an upload has no file"));
}

/// Juliet's account is left out, because her damaged row might have disabled it. A time in whole seconds gets its `sort_id` added
/// as microseconds, to keep the order.
#[test]
fn a_dump_in_any_order_replaces_the_files_beside_it() {
    let dump = r#"-- PostgreSQL database dump
COPY public.prosodyarchive (sort_id, host, "user", store, key, "when", "with", type, value) FROM stdin;
8	example.org	romeo	archive	k	5	a@b	xml	<message><body>hi</body></message>
9	example.org	juliet	archive	k	5.25	a@b	xml	<message/>
\.
COPY public.prosody (host, "user", store, key, type, value) FROM stdin;
example.org	romeo	accounts	password	string	pencil
example.org	romeo	roster		json	{"__hash":[false,{"pending":{"paris@example.org":true}}]}
example.org	romeo	vcard	name	string	vCard
example.org	juliet	accounts	password	string	pencil
example.org	juliet	accounts	disabled	json	{
example.org	romeo	vcard		json	[{"name":"FN","attr":{},"__array":["Romeo"]}]
example.org	romeo	accounts	disabled	boolean	true
example.org	romeo	vcard	attr	json	{"xmlns":"vcard-temp"}
\.
-- PostgreSQL database dump complete
"#;
    let deleted = ("~/accounts/deleted.dat", "return { password = 'p' }");
    let found = read(directory("dump", &[("prosody.sql", dump), deleted]));
    assert_skips(&found, &["prosody.sql:11: its JSON is invalid"]);
    assert_has(
        &found,
        ROMEO,
        Kind::Account,
        "Some(\"pencil\"), keys: [], disabled: true",
    );
    assert_has(&found, ROMEO, Kind::Request, "paris@example.org");
    assert_has(
        &found,
        ROMEO,
        Kind::VCard,
        "<vCard xmlns='vcard-temp'><FN>Romeo</FN></vCard>",
    );
    assert_has(&found, ROMEO, Kind::Archived, "at: 5000008");
    assert_has(&found, "juliet@example.org", Kind::Archived, "at: 5250000");
    assert_eq!(found.records.len(), 5, "{found:?}");
    assert!(found.warnings[0].contains("the database replaces it"));
}

#[test]
fn files_of_a_store_without_rows_are_skipped_unless_the_storage_is_mixed() {
    let dump = "INSERT INTO prosody (host, user, store, key, type, value) VALUES
        ('example.org', 'romeo', 'accounts', 'password', 'string', 'pencil');";
    let root = directory(
        "mixed",
        &[
            ("prosody.sql", dump),
            ("~/accounts/deleted.dat", "return { password = 'p' }"),
            (
                "~/blocklist/romeo.dat",
                "return { ['tybalt@example.net'] = true }",
            ),
            ("~/cron.dat", "return {}"),
        ],
    );
    let found = read(&root);
    assert_skips(&found, &["\"blocklist\" in files, add --mixed-storage"]);
    assert_eq!(found.records.len(), 1, "{found:?}");

    let source = Source {
        has_mixed_storage: true,
        ..Source::new(root, None)
    };
    let mut found = Collected::default();
    prosody::read(&source, &mut found).unwrap();
    assert_skips(&found, &[]);
    assert_has(&found, ROMEO, Kind::Blocked, "tybalt@example.net");
    assert!(found.of("deleted@example.org", Kind::Account).is_empty());
}

#[test]
fn the_placeholder_of_mod_bookmarks_is_left_out() {
    let nodes =
        "return { ['storage:bookmarks'] = { config = { persist_items = false } }, older = true }";
    let found = read(directory("nodes", &[("~/pep/romeo.dat", nodes)]));
    assert_has(&found, ROMEO, Kind::Node, "node: \"older\"");
}

#[test]
fn snikkets_circles_become_groups_and_its_state_is_no_skip() {
    let found = read(directory(
        "snikket",
        &[
            ("~/audit_status.dat", "return { status = 'started' }"),
            ("~/push2_registrations/romeo.dat", "return {}"),
            ("~/invite_api_keys.dat", "return {}"),
            ("~/group_info/default.dat", "return { name = 'All' }"),
            ("~/group_info/a.dat", "return { name = 'Family' }"),
            ("~/group_info/b.dat", "return { name = 'Family' }"),
            ("~/groups/default.dat", "return { romeo = {}, juliet = {} }"),
            ("~/groups/a.dat", "return { romeo = {} }"),
            ("~/groups/b.dat", "return { juliet = {} }"),
        ],
    ));
    assert_skips(&found, &[]);
    let group = |name: &str, members: &[&str]| Record::Group {
        viewers: Default::default(),
        name: name.to_owned(),
        members: members.iter().map(|name| (*name).to_owned()).collect(),
        room: None,
    };
    assert_eq!(
        found.of("example.org", Kind::Group),
        [
            &group("Family (a)", &["romeo"]),
            &group("Family (b)", &["juliet"]),
            &group("All", &["romeo", "juliet"])
        ]
    );
}

#[test]
fn snikkets_general_chat_stays_closed_to_other_servers() {
    let room = "return { _data = { persistent = true, whois = 'anyone' } }";
    let general = ("groups%2eexample%2eorg/config/general.dat", room);
    let other = ("groups%2eexample%2eorg/config/other.dat", room);
    let members_only = |found: &Collected, name: &str, value: &str| {
        let field = format!("membersonly\": [\"{value}\"]");
        let address = format!("{name}@groups.example.org");
        assert_has(found, &address, Kind::Room, &field);
    };

    let mark = ("turn-auth-secret-v2", "Snikket");
    let snikket = read(directory("general", &[general, other, mark]));
    members_only(&snikket, "general", "1");
    members_only(&snikket, "other", "0");
    members_only(&read(directory("no-snikket", &[general])), "general", "0");
}

const PRIVACY: (&str, &str) = (
    "~/privacy/romeo.dat",
    "return { default = 'quiet', lists = {
        quiet = { items = {
            { type = 'group', value = 'Work', action = 'deny', order = 10, ['presence-out'] = true, message = false },
            { type = 'jid', value = 'tybalt@example.net', action = 'deny', order = '9' },
            { action = 'allow', order = 11 } } },
        spare = { items = { { type = 'jid', value = 'paris@example.net', action = 'deny', order = 1 } } } } }",
);

#[test]
fn metronomes_privacy_lists_keep_their_rules() {
    let found = read(directory("privacy", &[PRIVACY]));
    assert_skips(&found, &[]);
    let list = |name: &str, is_default, items: &str| Record::PrivacyList {
        name: name.to_owned(),
        is_default,
        xml: format!("<list xmlns='jabber:iq:privacy' name='{name}'>{items}</list>"),
    };
    let quiet = "<item type='jid' value='tybalt@example.net' action='deny' order='1'/>\
        <item type='group' value='Work' action='deny' order='2'><presence-out/></item><item action='allow' order='3'/>";
    let spare = "<item type='jid' value='paris@example.net' action='deny' order='1'/>";
    assert_eq!(
        found.of(ROMEO, Kind::PrivacyList),
        [&list("quiet", true, quiet), &list("spare", false, spare)]
    );
}

#[test]
fn an_invalid_privacy_rule_does_not_cost_the_others() {
    let lists = "return { default = 'a', lists = { a = { items = {
        { type = 'jid', value = 'a b@', action = 'deny', order = 1 },
        { type = 'group', action = 'deny', order = 2 },
        { action = 'deny', order = 3, ['presence-out'] = true } } } } }";
    let found = read(directory("privacy-invalid", &[(PRIVACY.0, lists)]));
    assert_skips(&found, &["a rule of the privacy list \"a\""; 2]);
    let only_rule = "name='a'><item action='deny' order='1'><presence-out/></item></list>";
    assert_has(&found, ROMEO, Kind::PrivacyList, only_rule);
}

#[test]
fn prosodys_leftover_privacy_lists_give_only_their_blocks() {
    let dump = "INSERT INTO prosody (host, user, store, key, type, value) VALUES
        ('example.net', 'juliet', 'accounts', 'password', 'string', 'pencil');";
    for sign in [
        ("~/cron.dat", "return {}"),
        ("~/blocklist/juliet.dat", "return {}"),
        ("turn-auth-secret-v2", "Snikket"),
        ("prosody.sql", dump),
    ] {
        let found = read(directory("privacy-leftover", &[PRIVACY, sign]));
        assert_skips(&found, &["only the addresses"; 2]);
        assert_has(&found, ROMEO, Kind::Blocked, "tybalt@example.net");
        assert!(found.of(ROMEO, Kind::PrivacyList).is_empty(), "{sign:?}");
    }

    let block_list = ("~/blocklist/romeo.dat", "return {}");
    let found = read(directory("privacy-leftover", &[PRIVACY, block_list]));
    assert_skips(&found, &[]);
    assert!(found.records.is_empty(), "{found:?}");
}

//! ejabberd's tables. `tests/move` tries the exports of running servers.

use std::path::{Path, PathBuf};

use eider_import::ejabberd::{compressed, read};
use eider_import::record::{Account, Contact, Hash, Kind, Message, Owner, Record};
use eider_import::{Collected, Error, Place, Sink, Source};
use eider_xmpp::Element;

const ANNA: &str = "anna@example.org";
const ROOM: &str = "tea@conference.example.org";
const SHA1_KEY: &str = "AQEBAQEBAQEBAQEBAQEBAQEBAQE=";
const SHA256_KEY: &str = "AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI=";

/// A dump with these statements, in an empty directory of the test's own.
fn source(test: &str, statements: &str) -> Source {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("ejabberd-{test}"));
    let _ = std::fs::remove_dir_all(&directory);
    std::fs::create_dir_all(&directory).unwrap();
    let file = directory.join("ejabberd.sql");
    std::fs::write(
        &file,
        format!("-- \n-- Mnesia table: passwd\n--\n{statements}"),
    )
    .unwrap();
    Source::new(file, Some("example.org"))
}

fn collect(source: &Source) -> Collected {
    let mut found = Collected::default();
    read(source, &mut found).unwrap();
    found
}

fn accounts<'a>(found: &'a Collected, address: &str) -> Vec<&'a Account> {
    let records = found.of(address, Kind::Account).into_iter();
    records
        .map(|record| match record {
            Record::Account(account) => account,
            other => panic!("{other:?}"),
        })
        .collect()
}

fn message<'a>(found: &'a Collected, address: &str, kind: Kind) -> &'a Message {
    match found.of(address, kind)[..] {
        [Record::Archived(message) | Record::Offline(message)] => message,
        _ => panic!("{found:?}"),
    }
}

/// With `type` 1, `password` is the password itself, and otherwise it is the stored SCRAM key if there are iterations. `twice` is
/// `SHA1_KEY` with base64 applied twice. A `banned` element disables its account, unless it is empty, as after an unban.
#[test]
fn credentials_of_every_version() {
    let twice = "QVFFQkFRRUJBUUVCQVFFQkFRRUJBUUVCQVFFPQ==";
    let found = collect(&source("credentials", &format!(
        "insert into users(username, type, password, serverkey, salt, iterationcount, colour) values
        ('anna', 2, '{SHA1_KEY}', '{SHA1_KEY}', 'c2FsdA==', 4096.0, 'red'),
        ('anna', 0, 'sha256:{SHA256_KEY}', '{SHA256_KEY}', 'c2FsdA==', 4096, 'red'),
        ('broken', 2, 'secret', '{SHA1_KEY}', 'c2FsdA==', 4096, 'red'),
        ('twice', 0, '{twice}', '{twice}', 'YzJGc2RBPT0=', 4096, 'red'),
        ('plain', 1, 'sha256:secret', '', '', 0, 'red'),
        ('old', 0, 'BANNED_ACCOUNT--20200101T00:00:00--1--spam', '', '', 0, 'red');
        insert into private_storage(username, namespace, data) values ('twice', 'jabber:ejabberd:banned', '<banned/>'),
        ('plain', 'jabber:ejabberd:banned', '<banned><bandate>2024-07-01T00:00:00Z</bandate></banned>');"
    )));
    let keys = |address| {
        accounts(&found, address)
            .into_iter()
            .map(|one| &one.keys[0])
    };
    let hashes: Vec<Hash> = keys(ANNA).map(|keys| keys.hash).collect();
    assert_eq!(hashes, [Hash::Sha1, Hash::Sha256]);
    assert_eq!(keys("twice@example.org").next(), keys(ANNA).next());
    assert!(keys(ANNA).all(|keys| keys.salt == b"salt" && keys.iterations == 4096));
    let plain = accounts(&found, "plain@example.org");
    assert_eq!(plain[0].password.as_deref(), Some("sha256:secret"));
    assert!(plain[1].disabled && accounts(&found, "old@example.org")[0].disabled);
    let unbanned = accounts(&found, "twice@example.org");
    assert!(unbanned.iter().all(|account| !account.disabled));
    assert_eq!(found.skips.len(), 1);
    assert!(
        found.skips[0]
            .1
            .ends_with(":7: its stored key is malformed"),
        "{found:?}"
    );
    assert!(found.warnings[0].ends_with("users.colour is unknown"));
}

#[test]
fn only_the_schema_without_hosts_needs_one() {
    let old = "insert into users(username, password) values ('anna', 'x');";
    let new =
        "insert into users(username, server_host, password) values ('anna', 'example.net', 'x');";
    let without_host = |statements| Source::new(source("hosts", statements).path, None);
    let failure = read(&without_host(old), &mut Collected::default());
    assert!(matches!(failure, Err(Error::HostNeeded)));
    assert_eq!(
        accounts(&collect(&without_host(new)), "anna@example.net").len(),
        1
    );
}

#[test]
fn an_export_that_ends_among_the_vcards_gets_a_warning() {
    let vcard =
        "insert into vcard(username, vcard) values ('anna', '<vCard xmlns=''vcard-temp''/>');\n";
    let is_suspect = |statements: &str| {
        let found = collect(&source("cut", statements));
        found.warnings.iter().any(|text| text.contains("truncated"))
    };
    assert!(is_suspect(vcard));
    assert!(!is_suspect(&format!(
        "{vcard}insert into vcard_search(username) values ('anna');\n"
    )));
}

/// `subscription` is F (from) or N (none). `ask` is O for an outgoing request, and I for an incoming one.
#[test]
fn a_request_alone_is_no_contact() {
    let found = collect(&source("roster",
        "insert into rostergroups(username, jid, grp) values ('anna', 'ben@x', 'A'), ('anna', 'ben@x', 'B'), ('eve', 'ben@x', 'C');
        insert into rosterusers(username, jid, nick, subscription, approved, ask, askmessage) values
        ('anna', 'ben@x', 'Ben', 'F', CAST(0 as boolean), 'O', ''), ('anna', 'cleo@x', '', 'N', CAST(0 as boolean), 'I', 'Hi');",
    ));
    let ben = Contact {
        jid: "ben@x".into(),
        name: Some("Ben".into()),
        groups: vec!["A".into(), "B".into()],
        from: true,
        ask: true,
        ..Contact::default()
    };
    assert_eq!(found.of(ANNA, Kind::Contact), [&Record::Contact(ben)]);
    let [
        Record::Request {
            from,
            xml: Some(xml),
        },
    ] = found.of(ANNA, Kind::Request)[..]
    else {
        panic!("{found:?}");
    };
    assert!(from == "cleo@x" && xml.contains("<status>Hi</status>"));
}

#[test]
fn a_group_is_taken_only_if_its_members_saw_each_other() {
    let found = collect(&source(
        "groups",
        r#"insert into sr_group(name, opts) values ('a', '[{label,<<"Team">>},{displayed_groups,[<<"a">>]}]'),
        ('b', '[{label,<<"Team">>},{displayed_groups,[<<"b">>]}]'), ('customers', '[{displayed_groups,[<<"a">>]}]');
        insert into sr_user(jid, grp) values ('anna@example.org', 'a'), ('ben@example.net', 'a'), ('eve@example.org', 'b');"#,
    ));
    let group = |name: &str, member: &str, id: &str, groups| Record::Group {
        viewers: eider_import::record::Viewers {
            id: format!("example.org/{id}"),
            groups,
            everybody: false,
        },
        name: name.into(),
        members: vec![member.into()],
        room: None,
    };
    let expected = [
        &group(
            "Team",
            "anna",
            "a",
            vec!["example.org/customers".to_owned()],
        ),
        &group("Team (b)", "eve", "b", Vec::new()),
    ];
    assert_eq!(found.of("example.org", Kind::Group), expected);
    assert_eq!(found.skips.len(), 2, "{found:?}");
}

#[test]
fn a_group_of_all_users_gets_every_account_and_sees_other_groups() {
    let groups = r#"insert into sr_group(name, opts) values ('sales', '[]'), ('old', '[disabled,{displayed_groups,[<<"old">>]}]'),
        ('all', '[{displayed_groups,[<<"all">>,<<"sales@example.org">>,<<"old">>]},{all_users,true}]');
        insert into sr_user(jid, grp) values ('anna@example.org', 'sales');
        insert into users(username, password) values ('anna', 'x'), ('anna', 'x'), ('ben', 'x')"#;
    let group = |name: &str, members: &[&str]| Record::Group {
        viewers: eider_import::record::Viewers {
            id: format!("example.org/{name}"),
            groups: Vec::new(),
            everybody: true,
        },
        name: name.into(),
        members: members.iter().map(|name| (*name).into()).collect(),
        room: None,
    };
    let (sales, all) = (group("sales", &["anna"]), group("all", &["anna", "ben"]));
    let found = collect(&source("all", &format!("{groups};")));
    assert_eq!(found.of("example.org", Kind::Group), [&sales, &all]);
    assert!(found.skips[0].1.ends_with("old is disabled"), "{found:?}");

    let more: Vec<_> = (0..1999).map(|n| format!("('u{n}', 'x')")).collect();
    let found = collect(&source("all", &format!("{groups}, {};", more.join(","))));
    assert_eq!(found.of("example.org", Kind::Group), [&sales]);
    assert!(found.skips[1].1.ends_with("more than 2000 members"));
}

/// The type `t` is j (JID) or n (everyone), and `action` is a (allow) or d (deny).
#[test]
fn a_default_list_that_only_blocks_is_the_block_list() {
    let found = collect(&source("privacy",
        "insert into privacy_default_list(username, name) values ('anna', 'Blocked'), ('ben', 'Mixed');
        insert into privacy_list(username, name, id) values ('anna', 'Blocked', 1), ('ben', 'Mixed', 2);
        insert into privacy_list_data(id, t, value, action, ord, match_all, match_message) values
        (1, 'j', 'spam.example', 'd', 0, 1, 0), (2, 'n', '', 'd', 10, 0, 1), (2, 'j', 'a@x', 'a', 9, 1, 0);",
    ));
    let jid = "spam.example".to_owned();
    assert_eq!(found.of(ANNA, Kind::Blocked), [&Record::Blocked { jid }]);
    let list = Record::PrivacyList {
        name: "Mixed".into(),
        is_default: true,
        xml: "<list xmlns='jabber:iq:privacy' name='Mixed'><item type='jid' value='a@x' action='allow' order='1'/>\
            <item action='deny' order='2'><message/></item></list>".into(),
    };
    assert_eq!(found.of("ben@example.org", Kind::PrivacyList), [&list]);
    assert_eq!(found.records.len(), 2);
}

/// Affiliations are o (owner), m (member) and n (none); subscriptions are s (subscribed) and p (pending). The two skips are node
/// 2, which belongs to a pubsub service, and the item of the missing node 3.
#[test]
fn a_node_with_an_unreadable_access_model_is_private() {
    let found = collect(&source("pep",
        "insert into pubsub_item(nodeid, itemid, publisher, modification, payload) values
        (1, 'i', 'anna@example.org/x', '001700:000001:000002', '<a xmlns=''urn:a''/>'), (2, 'j', '', '', ''), (3, 'k', '', '', '');
        insert into pubsub_node(host, node, nodeid) values ('anna@example.org', 'urn:a', 1), ('pubsub.example.org', 'news', 2);
        insert into pubsub_node_option(nodeid, name, val) values (1, 'access_model', '{open'), (1, 'item_expire', 'infinity'),
        (1, 'persist_items', 'true');
        insert into pubsub_state(nodeid, jid, affiliation, subscriptions) values (1, 'anna@example.org', 'o', ''),
        (1, 'ben@x', 'm', 's:1'), (1, 'eve@x', 'n', 'p:2');",
    ));
    let [(_, Record::Node(node)), (_, Record::Item(item))] = &found.records[..] else {
        panic!("{found:?}");
    };
    let values: Vec<_> = node.config.values().flatten().collect();
    assert_eq!(values, ["whitelist", "max", "1"]);
    assert_eq!(node.affiliations, [("ben@x".into(), "member".into())]);
    assert_eq!(node.subscribers, ["ben@x"]);
    assert_eq!(item.at, Some(1_700_000_001_000_002));
    let kinds: Vec<Kind> = found.skips.iter().map(|skip| skip.0).collect();
    assert_eq!(kinds, [Kind::Other, Kind::Item]);
}

#[test]
fn rooms_of_old_and_new_versions() {
    let old = r#"{allow_query_users,false},{allow_private_messages,false},{subject,<<"Tea">>},{subject_author,<<"Anna">>},
        {affiliations,[{{<<"anna">>,<<"example.org">>,<<>>},owner}]}"#;
    let new = r#"{allow_query_users,false},{allow_voice_requests,false},{roles,[]},{subscribers,[]},
        {allowpm,none},{subject,[{text,<<"en">>,<<"Tea">>}]},{subject_author,{<<"Anna">>,{jid,<<"anna">>}}},
        {affiliations,[{{<<"anna">>,<<"example.org">>,<<>>},{owner,<<>>}}]}"#;
    let [old, new] = [old, new].map(|options| collect(&source("rooms", &format!(
        r#"insert into muc_room(name, host, opts) values ('bad', 'conference.example.org', '[{{'),
        ('tea', 'conference.example.org', '[{{moderated,true}},{{members_by_default,true}},{{password,<<"unused">>}},{options}]');
        insert into muc_registered(jid, host, nick) values ('anna@example.org', 'conference.example.org', 'Anna');"#
    ))));
    assert_eq!(old.records, new.records);
    let [(_, Record::Room(room)), (_, Record::Affiliation(owner))] = &new.records[..] else {
        panic!("{new:?}");
    };
    for (field, value) in [
        ("allowpm", "none"),
        ("moderatedroom", "0"),
        ("whois", "moderators"),
        ("getmemberlist", "moderator"),
    ] {
        assert_eq!(room.config[&format!("muc#roomconfig_{field}")], [value]);
    }
    assert_eq!(room.config["x-muc#roomconfig_allowqueries"], ["0"]);
    assert!(!room.config.contains_key("muc#roomconfig_roomsecret"));
    let subject = room.subject.as_ref().unwrap();
    assert_eq!(
        (&*subject.text, subject.nick.as_deref()),
        ("Tea", Some("Anna"))
    );
    assert_eq!((&*owner.jid, owner.nick.as_deref()), (ANNA, Some("Anna")));
    assert_eq!(new.skips.len(), 1);
    let warnings = new.warnings.iter();
    let lost = warnings.filter_map(|text| Some(text.split_once("the room option ")?.1));
    assert!(lost.eq(["allow_voice_requests is not imported"]));
}

#[test]
fn limits_for_visitors_become_the_next_stricter_settings() {
    let dump = "insert into muc_room(name, host, opts) values ('tea', 'conference.example.org', '[{members_by_default,false},
        {allow_private_messages_from_visitors,moderators},{allow_visitor_nickchange,false},{allow_visitor_status,false}]');";
    let found = collect(&source("visitors", dump));
    let [(_, Record::Room(room))] = &found.records[..] else {
        panic!("{found:?}");
    };
    assert_eq!(room.config["muc#roomconfig_allowpm"], ["participants"]);
    assert_eq!(room.config["x-muc#roomconfig_canchangenick"], ["0"]);
    assert_eq!(
        room.config["muc#roomconfig_presencebroadcast"],
        ["moderator", "participant"]
    );
    let changes = found
        .warnings
        .iter()
        .filter(|text| text.contains("in the room tea"));
    assert_eq!(changes.count(), 2);
}

#[test]
fn visitors_are_muted_unless_that_is_their_default_role() {
    let people = r#"{affiliations,[{{<<"a">>,<<"x">>,<<>>},{owner,<<>>}},{{<<"m">>,<<"x">>,<<>>},{member,<<>>}}]},
        {roles,[{{<<"v">>,<<"x">>,<<>>},visitor},{{<<"a">>,<<"x">>,<<>>},visitor},{{<<"m">>,<<"x">>,<<>>},visitor},
        {{<<"p">>,<<"x">>,<<>>},participant}]}"#;
    for (option, expected) in [
        (
            "{members_by_default,true}",
            Some(r#"[[],[["m@x","muted"],["v@x","muted"]]]"#),
        ),
        (
            "{members_by_default,false}",
            Some(r#"[[],[["m@x","muted"]]]"#),
        ),
        ("{moderated,false}", None),
    ] {
        let dump = format!(
            "insert into muc_room(name, host, opts) values ('tea', 'conference.x', '[{option},{people}]');"
        );
        let found = collect(&source("mutes", &dump));
        let hats = found.records.iter().find_map(|(_, record)| match record {
            Record::Setting { name, value } if name == "hats" => Some(value.as_str()),
            _ => None,
        });
        assert_eq!(hats, expected, "{option}");
    }
}

#[test]
fn subscribers_come_from_their_table_or_the_options() {
    let found = collect(&source(
        "subscribers",
        r#"insert into muc_room(name, host, opts) values ('tea', 'conference.x',
        '[{affiliations,[{{<<"a">>,<<"x">>,<<>>},owner}]},
        {subscribers,[{{jid,<<"a">>,<<"x">>,<<>>,<<"a">>,<<"x">>,<<>>},<<"A">>,[<<"one">>,<<"two">>]}]}]');
        insert into muc_room_subscribers(room, host, jid, nick, nodes) values
        ('tea', 'conference.x', 'b@x', 'B', '[<<"one">>]'), ('tea', 'conference.x', 'c@x', 'C', '[{');"#,
    ));
    let rows = found.records.iter().filter_map(|(_, record)| match record {
        Record::Affiliation(one) => Some([
            &*one.jid,
            &*one.affiliation,
            one.nick.as_deref()?,
            one.nodes.as_deref()?,
        ]),
        _ => None,
    });
    assert!(rows.eq([
        ["a@x", "owner", "A", "one two"],
        ["b@x", "none", "B", "one"]
    ]));
    assert_eq!(found.skips.len(), 1);
}

#[test]
fn messages_keep_their_ids_and_rooms_hide_the_sender() {
    let found = collect(&source(
        "messages",
        &format!(
            r#"insert into archive(username, timestamp, peer, xml, nick) values
        ('{ROOM}', 1700000000000001, 'ben@x/y', '<message from="ben@x/y" to="{ROOM}"/>', 'Ben'), ('anna', 2, 'ben@x', '<message', '');
        insert into spool(username, xml) values ('anna', '<message from="ben@x/y"><stanza-id xmlns="urn:xmpp:sid:0" by="ben@x" id="1"/>
        <stanza-id xmlns="urn:xmpp:sid:0" by="{ANNA}" id="2"/><delay xmlns="urn:xmpp:delay" from="example.org" stamp="1970-01-01T00:00:03Z"/></message>');"#
        ),
    ));
    let archived = message(&found, ROOM, Kind::Archived);
    assert_eq!(archived.id.as_deref(), Some("1700000000000001"));
    assert_eq!(archived.peer.as_deref(), Some("ben@x/y"));
    assert_eq!(
        archived.xml,
        format!("<message xmlns='jabber:client' from='{ROOM}/Ben'/>")
    );
    let offline = message(&found, ANNA, Kind::Offline);
    assert_eq!((offline.id.as_deref(), offline.at), (Some("2"), 3_000_000));
    assert_eq!(found.skips.len(), 1);
}

/// The example was written by ejabberd's `xml_compress:encode`, and has every code.
#[test]
fn compressed_messages_are_expanded() {
    let stored = include_bytes!("../../../../tests/fuzz/ejabberd-xml/every-code");
    let mut expected = Element::parse(include_str!("ejabberd-every-code.xml").trim()).unwrap();
    let expanded = compressed::expand(stored, ANNA, "ben@x/y").unwrap();
    assert_eq!(Element::parse(expanded).unwrap(), expected);
    assert_eq!(
        compressed::expand(&stored[..stored.len() - 1], ANNA, ""),
        None
    );
    // The version byte, and 1,000 nested `body` elements: 8 opens one, 2 ends its attributes, and 4 closes it.
    let nested = [&[1][..], &[8, 2].repeat(1000), &[4].repeat(1000)].concat();
    assert_eq!(compressed::expand(&nested, ANNA, ""), None);

    let hex: String = stored
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .map(|digit| char::from_digit(digit.into(), 16).unwrap())
        .collect();
    let found = collect(&source(
        "compressed",
        &format!(
            "insert into archive(username, timestamp, peer, xml) values ('anna', 1, 'ben@x/y', 0x{hex});"
        ),
    ));
    expected.retain_children(|child| child.name() != "archived");
    assert_eq!(
        Element::parse(&message(&found, ANNA, Kind::Archived).xml).unwrap(),
        expected
    );
}

#[test]
fn uploads_belong_to_the_account_of_their_directory() {
    let mut source = source(
        "uploads",
        "insert into users(username, password) values ('anna', 'x');",
    );
    let root: PathBuf = source.path.with_file_name("upload");
    // ejabberd names an account's directory after its user name, or after the SHA-1 of its address, as here for Anna.
    let hashed = "0d21b9f610440a3774db33a4019c4ce53b971eea";
    for directory in [hashed, "anna", "nobody"] {
        std::fs::create_dir_all(root.join(directory).join("secret")).unwrap();
        std::fs::write(root.join(directory).join("secret/é.png"), "picture").unwrap();
    }
    std::os::unix::fs::symlink(&source.path, root.join("anna/secret/link")).unwrap();
    source.uploads = Some(root);
    source.upload_url = Some("https://example.org:5443/old/files/".into());
    let found = collect(&source);
    let mut paths: Vec<_> = found
        .of(ANNA, Kind::Upload)
        .iter()
        .filter_map(|upload| upload.key())
        .collect();
    paths.sort();
    let mut expected = [hashed, "anna"].map(|user| format!("/old/files/{user}/secret/é.png"));
    expected.sort();
    assert_eq!(paths, expected);
    for reason in ["belongs to no account", "leaves the directory"] {
        assert!(
            found.skips.iter().any(|skip| skip.1.contains(reason)),
            "{found:?}"
        );
    }
}

#[test]
fn a_skip_names_its_owner() {
    struct Owners(Vec<String>);
    impl Sink for Owners {
        fn record(&mut self, _: Place<'_>, _: &Owner, _: Record) -> Result<(), Error> {
            Ok(())
        }
        fn skip(&mut self, _: Place<'_>, _: &str, _: Kind, reason: &str) -> Result<(), Error> {
            panic!("no owner: {reason}")
        }
        fn skip_of(&mut self, _: Place<'_>, of: &Owner, _: Kind, _: &str) -> Result<(), Error> {
            self.0.push(format!("{}@{}", of.name, of.host));
            Ok(())
        }
        fn warn(&mut self, _: Place<'_>, _: &str) -> Result<(), Error> {
            Ok(())
        }
    }
    let rows = "insert into vcard(username, vcard) values ('anna', '<');
        insert into rosterusers(username, jid, subscription) values ('ben', 'a@x', '?');";
    let mut owners = Owners(Vec::new());
    read(&source("owners", rows), &mut owners).unwrap();
    assert_eq!(owners.0, [ANNA, "ben@example.org"]);
}

#[test]
fn an_upload_is_not_given_to_one_of_several_namesakes() {
    let users = "insert into users(username, server_host, password) values ('anna', 'example.net', 'x'), ('anna', 'example.org', 'y');";
    let mut source = source("namesakes", users);
    let root = source.path.with_file_name("upload");
    std::fs::create_dir_all(root.join("anna/secret")).unwrap();
    std::fs::write(root.join("anna/secret/a.png"), "picture").unwrap();
    source.uploads = Some(root);
    assert_eq!(collect(&source).of(ANNA, Kind::Upload).len(), 1);
    source.host = None;
    assert!(collect(&source).skips[0].1.contains("several accounts"));
}

//! XEP-0227: Tigase's tree, the dialects of ejabberd and Prosody, and input that is refused.

use std::fs;
use std::io::Cursor;
use std::path::{Path, PathBuf};

use eider_import::record::{Account, Hash, Message};
use eider_import::{Collected, Error, Kind, Record, Source, xep0227};

const ANNA: &str = "anna@example.org";

fn read(path: &Path) -> Result<Collected, Error> {
    let mut sink = Collected::default();
    xep0227::read(&Source::new(path, None), &mut sink).map(|()| sink)
}

fn document(in_host: &str) -> String {
    format!(
        "<server-data xmlns='urn:xmpp:pie:0'><host jid='example.org'>\n{in_host}</host></server-data>"
    )
}

fn parse(text: String) -> Result<Collected, Error> {
    let (source, mut sink) = (Source::new("a.xml", None), Collected::default());
    xep0227::read_stream(Box::new(Cursor::new(text)), &source, &mut sink).map(|()| sink)
}

fn anna(content: &str) -> Collected {
    parse(document(&format!("<user name='anna'>{content}</user>"))).unwrap()
}

fn account<'a>(found: &'a Collected, address: &str) -> &'a Account {
    match found.of(address, Kind::Account)[..] {
        [Record::Account(account)] => account,
        ref other => panic!("{other:?}"),
    }
}

fn messages<'a>(found: &'a Collected, address: &str, kind: Kind) -> Vec<&'a Message> {
    let message = |record: &'a Record| match record {
        Record::Archived(message) | Record::Offline(message) => message,
        other => panic!("{other:?}"),
    };
    found.of(address, kind).into_iter().map(message).collect()
}

fn include(href: &str) -> String {
    format!("<include xmlns='http://www.w3.org/2001/XInclude' href='{href}'/>")
}

/// An empty directory, beside which there is the file `outside.xml`.
fn directory(name: &str) -> PathBuf {
    let parent = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join("xep0227")
        .join(name);
    let _ = fs::remove_dir_all(&parent);
    fs::create_dir_all(parent.join("export")).unwrap();
    fs::write(parent.join("outside.xml"), document("")).unwrap();
    parent.join("export")
}

#[test]
fn tigase() {
    let tree = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/tigase");
    let found = read(&tree).unwrap();
    assert_eq!(
        found.records,
        read(&tree.join("server-data.xml")).unwrap().records
    );
    assert!(found.skips.is_empty(), "{:?}", found.skips);
    let (anna, bert) = (account(&found, ANNA), account(&found, "bert@example.org"));
    let hashes: Vec<_> = anna.keys.iter().map(|keys| keys.hash).collect();
    assert_eq!(
        (hashes, anna.disabled),
        (vec![Hash::Sha1, Hash::Sha256], false)
    );
    assert_eq!(
        (bert.password.as_deref(), bert.disabled),
        (Some("berts password"), true)
    );
    let kinds = [
        Kind::Contact,
        Kind::VCard,
        Kind::Private,
        Kind::PrivacyList,
        Kind::Item,
    ];
    assert_eq!(
        kinds.map(|kind| found.of(ANNA, kind).len()),
        [2, 1, 1, 1, 1]
    );
    let [Record::Node(node)] = found.of(ANNA, Kind::Node)[..] else {
        panic!("one node");
    };
    assert_eq!(node.config["pubsub#access_model"], ["presence"]);
    assert_eq!(node.config["pubsub#persist_items"], ["1"]);
    assert!(node.affiliations.is_empty());
    let archive = messages(&found, ANNA, Kind::Archived);
    let peers: Vec<_> = archive
        .iter()
        .map(|one| one.peer.as_deref().unwrap())
        .collect();
    assert_eq!(peers, ["bert@example.org", "bert@example.org/desk"]);
    assert_eq!(archive[0].at, 1_714_557_600_250_000);
    assert!(archive[1].id.as_ref().unwrap().ends_with("6b02") && archive[1].xml.contains('🍜'));
    let room = "team@muc.example.org";
    let [Record::Room(team)] = found.of(room, Kind::Room)[..] else {
        panic!("one room");
    };
    assert_eq!(team.config["muc#roomconfig_membersonly"], ["1"]);
    assert_eq!(team.config["muc#roomconfig_whois"], ["moderators"]);
    assert_eq!(
        team.config["muc#roomconfig_presencebroadcast"],
        ["moderator"]
    );
    assert_eq!(found.of(room, Kind::Affiliation).len(), 2);
    let said = messages(&found, room, Kind::Archived);
    assert_eq!(said[0].peer.as_deref(), Some("anna@example.org/phone"));
    assert!(!said[0].is_anonymous);
}

#[test]
fn the_messages_of_a_fully_anonymous_room_are_marked() {
    let (_, room) = include_str!("../data/tigase/muc.example.org/team.xml")
        .split_once('\n')
        .unwrap();
    let room = room.replace("semianonymous", "fullanonymous");
    let rooms = format!("<muc xmlns='tigase:xep-0227:muc:0'>{room}</muc>");
    let found = parse(document(&rooms)).unwrap();
    assert!(messages(&found, "team@muc.example.org", Kind::Archived)[0].is_anonymous);
}

#[test]
fn ejabberd_encodes_keys_and_salt_twice() {
    // Twenty zero bytes, and "salt".
    let (key, salt) = ("QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBPQ==", "YzJGc2RBPT0=");
    let found = parse(document(&format!(
        "<user name='anna'><scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'><iter-count>4096</iter-count>\
         <salt>{salt}</salt><server-key>{key}</server-key><stored-key>{key}</stored-key></scram-credentials></user>\
         <user name='old' password='scram:{key},{key},{salt},4096'/>"
    )))
    .unwrap();
    for account in [ANNA, "old@example.org"].map(|name| account(&found, name)) {
        assert_eq!(account.password, None);
        assert_eq!(account.keys[0].salt, b"salt");
        assert_eq!(account.keys[0].stored_key, [0; 20]);
    }
}

#[test]
fn stanzas_get_their_namespace_and_offline_messages_their_time() {
    let found = anna(
        "<presence type='subscribe' from='b@x'><status>hi</status></presence><offline-messages><message from='b@x' xml:lang='de'>\
         <body>a&amp;<![CDATA[<]]></body><stanza-id xmlns='urn:xmpp:sid:0' by='Anna@example.org' id='7'/>\
         <delay xmlns='urn:xmpp:delay' stamp='1970-01-01T00:00:02Z'/></message></offline-messages>",
    );
    let xml = "<presence xmlns='jabber:client' type='subscribe' from='b@x'><status>hi</status></presence>";
    let (from, xml) = ("b@x".to_owned(), Some(xml.to_owned()));
    assert_eq!(
        found.of(ANNA, Kind::Request),
        [&Record::Request { from, xml }]
    );
    let expected = Message {
        id: Some("7".into()),
        at: 2_000_000,
        peer: Some("b@x".into()),
        xml: "<message xmlns='jabber:client' from='b@x' xml:lang='de'><body>a&amp;&lt;</body></message>".into(),
        ..Message::default()
    };
    assert_eq!(messages(&found, ANNA, Kind::Offline), [&expected]);
}

#[test]
fn odd_data_is_reported_and_the_rest_is_read() {
    let deep = "<a>".repeat(300) + &"</a>".repeat(300);
    let found = anna(&format!(
        "<what xmlns='urn:x'><a/></what>\n<query xmlns='jabber:iq:private'>{deep}\n{}</query>\
         <query xmlns='jabber:iq:roster'><item/><item jid='b@x'/></query>",
        include("users-own-data.xml")
    ));
    let skips: Vec<_> = found.skips.iter().map(|(_, text)| text.as_str()).collect();
    let expected = [
        "a.xml:2: the element \"what\" in \"urn:x\" is not imported",
        "a.xml:3: it is nested more than 256 deep",
        "a.xml:4: item lacks the attribute jid",
    ];
    assert_eq!(skips, expected);
    let kinds = [Kind::Account, Kind::Private, Kind::Contact];
    assert_eq!(kinds.map(|kind| found.of(ANNA, kind).len()), [1; 3]);
}

#[test]
fn a_message_that_anybody_can_send_does_not_stop_the_import() {
    let many = |count, name| String::from_iter((0..count).map(|n| format!(" {name}{n}='x'")));
    let messages = [
        format!(
            "<message><a xmlns='{}'><b/></a></message>",
            "x".repeat(5_000)
        ),
        format!("<message{}><body/></message>", many(300, "a")),
        "<message><a xmlns='http://www.w3.org/XML/1998/namespace'><b/></a></message>".to_owned(),
        format!("<message{}/>", many(200, "xmlns:p")),
    ];
    let found = anna(&format!(
        "<offline-messages>{}</offline-messages>",
        messages.concat()
    ));
    let skips: Vec<_> = found.skips.iter().map(|(_, text)| text.as_str()).collect();
    let expected = [
        "a.xml:2: a namespace is longer than 4096 bytes",
        "a.xml:2: an element has more than 256 attributes",
        "a.xml:2: the default namespace cannot be bound to 'http://www.w3.org/XML/1998/namespace'",
    ];
    assert_eq!(skips, expected);
    assert_eq!(found.of(ANNA, Kind::Offline).len(), 1);
}

#[test]
fn ejabberd_gives_all_blocked_addresses_one_order() {
    let list = |first: u32, second: u32| {
        format!(
            "<list xmlns='jabber:iq:privacy' name='a'><item value='b@x' type='jid' order='{first}' action='deny'/>\
             <item value='c@x' type='jid' order='{second}' action='deny'/></list>"
        )
    };
    for (given, expected) in [(list(0, 0), list(1, 2)), (list(7, 3), list(7, 3))] {
        let found = anna(&format!("<query xmlns='jabber:iq:privacy'>{given}</query>"));
        let [Record::PrivacyList { xml, .. }] = found.of(ANNA, Kind::PrivacyList)[..] else {
            panic!("one list");
        };
        assert_eq!(*xml, expected);
    }
}

#[test]
fn an_empty_access_model_is_the_default_and_a_missing_one_is_private() {
    let empty = "<field var='pubsub#access_model'/><field var='pubsub#persist_items'/>";
    for (fields, model) in [(empty, "presence"), ("", "whitelist")] {
        let found = anna(&format!(
            "<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><configure node='a'>\
             <x xmlns='jabber:x:data'>{fields}</x></configure></pubsub>"
        ));
        let [Record::Node(node)] = found.of(ANNA, Kind::Node)[..] else {
            panic!("one node");
        };
        assert_eq!(Vec::from_iter(node.config.values()), [&[model]]);
    }
}

#[test]
fn entities_deep_nesting_and_truncated_files_are_refused() {
    let whole = document("<user name='anna'/>");
    for (text, reason) in [
        (
            format!("<!DOCTYPE a [<!ENTITY b 'c'>]>{whole}"),
            "entity definitions",
        ),
        (document("&b;"), "predefined entities"),
        (document("<a></b>"), "expected `</a>`"),
        (document(&"<a>".repeat(1_000)), "nested more than 1000 deep"),
        (
            whole.replace("</server-data>", ""),
            "a.xml:2: the file is truncated",
        ),
        (String::new(), "truncated"),
        ("<Openfire/>".to_owned(), "the root element"),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn includes_stay_in_the_directory_and_do_not_loop() {
    let root = directory("includes");
    let (main, outside) = (root.join("main.xml"), root.join("../outside.xml"));
    let with = |href: &str| {
        fs::write(&main, document(&include(href))).unwrap();
        read(&main).map_err(|error| error.to_string())
    };
    std::os::unix::fs::symlink(&outside, root.join("link.xml")).unwrap();
    for (href, reason) in [
        ("../outside.xml", "leaves the directory"),
        ("%2E%2E/outside.xml", "leaves the directory"),
        ("link.xml", "leaves the directory"),
        (outside.to_str().unwrap(), "not a relative path"),
        ("missing.xml", "main.xml:2: cannot include \"missing.xml\""),
    ] {
        let error = with(href).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
    let looping = format!(
        "<user xmlns='urn:xmpp:pie:0' name='anna'/>{}",
        include("a b.xml")
    );
    fs::write(root.join("a b.xml"), looping).unwrap();
    let found = with("a%20b.xml").unwrap();
    assert_eq!((found.records.len(), found.warnings.len()), (1, 1));
    let error = read(&root).unwrap_err().to_string();
    assert!(error.contains("leaves the directory"), "{error}");
}

#[test]
fn a_directory_of_documents_is_read_unless_it_is_incomplete() {
    let root = directory("documents");
    assert!(read(&root).is_err());
    for name in ["anna", "bert"] {
        let user = document(&format!("<user name='{name}' password='x'/>"));
        fs::write(root.join(format!("{name}@example.org.xml")), user).unwrap();
    }
    assert_eq!(read(&root).unwrap().records.len(), 2);
    fs::write(root.join(xep0227::INCOMPLETE), "").unwrap();
    assert!(read(&root).unwrap_err().to_string().contains("interrupted"));
}

//! Openfire's data. The encrypted password in the sample was written by Openfire's own `Blowfish` class.

use std::path::Path;

use eider_import::record::{Account, Hash, Message};
use eider_import::{Collected, Error, Kind, Record, Source, openfire};

use crate::dump::Scratch;

const SAMPLE: &str = include_str!("../data/openfire.sql");
const JULIET: &str = "juliet@example.org";
const BALL: &str = "ball@conference.example.org";

fn read(path: &Path, host: Option<&str>) -> Result<Collected, Error> {
    let mut found = Collected::default();
    openfire::read(&Source::new(path, host), &mut found)?;
    Ok(found)
}

fn read_text(name: &str, text: &str) -> Collected {
    read(&Scratch::new(name).write("openfire.sql", text), None).unwrap()
}

fn account(found: &Collected, name: &str) -> Account {
    match found.of(&format!("{name}@example.org"), Kind::Account)[..] {
        [Record::Account(account)] => account.clone(),
        ref other => panic!("{other:?}"),
    }
}

fn messages<'a>(found: &'a Collected, owner: &str, kind: Kind) -> Vec<&'a Message> {
    let message = |record: &'a Record| match record {
        Record::Archived(message) | Record::Offline(message) => message,
        other => panic!("{other:?}"),
    };
    found.of(owner, kind).into_iter().map(message).collect()
}

fn keys(found: &Collected, owner: &str, kind: Kind) -> Vec<String> {
    found
        .of(owner, kind)
        .into_iter()
        .filter_map(Record::key)
        .collect()
}

/// In `SAMPLE`, Juliet has an encrypted password, and Romeo only SCRAM keys. Tybalt is locked out permanently, and the nurse's
/// lockout has expired.
#[test]
fn accounts_keep_their_credentials_and_lockouts() {
    let found = read_text("openfire-accounts", SAMPLE);
    assert_eq!(found.skips, []);
    let juliet = account(&found, "juliet");
    assert_eq!(juliet.password.as_deref(), Some("wherefore-ärt-🌹"));
    assert_eq!(juliet.created_at, Some(1_600_000_000_000_000));
    let romeo = account(&found, "romeo").keys;
    assert_eq!(
        (romeo[0].hash, romeo[0].iterations, romeo[0].salt.len()),
        (Hash::Sha1, 4096, 12)
    );
    assert!(account(&found, "tybalt").disabled);
    assert!(!account(&found, "nurse").disabled);
}

/// Users from LDAP have no row in `ofUser`. Benvolio's lockout has expired.
#[test]
fn a_locked_out_user_from_ldap_is_disabled() {
    let rows = "INSERT INTO ofUserFlag (username, name, startTime, endTime) VALUES
        ('paris', 'lockout', NULL, NULL), ('benvolio', 'lockout', NULL, '001500000060000');\n";
    let found = read_text("openfire-ldap-lockout", &format!("{SAMPLE}{rows}"));
    assert!(account(&found, "paris").disabled);
    assert!(found.of("benvolio@example.org", Kind::Account).is_empty());
}

/// The address stands for the group `a`. If it is in LDAP, it has no row in `ofGroup`.
#[test]
fn a_ban_of_a_group_from_ldap_makes_the_room_members_only() {
    let open = SAMPLE.replace("30, 0, 0, 1, 0, 'mask'", "30, 0, 0, 0, 0, 'mask'");
    let empty_group = "INSERT INTO ofGroup (groupName) VALUES ('a');\n";
    for (code, group, members_only, skips) in [
        (40, "", "1", 1),
        (20, "", "0", 1),
        (40, empty_group, "0", 0),
    ] {
        let row = format!(
            "INSERT INTO ofMucAffiliation (roomID, jid, affiliation) VALUES (7, 'c4======@example.org/0', {code});\n"
        );
        let found = read_text("openfire-ldap-group", &format!("{open}{row}{group}"));
        let [Record::Room(room)] = found.of(BALL, Kind::Room)[..] else {
            panic!("no room");
        };
        assert_eq!(
            room.config["muc#roomconfig_membersonly"],
            [members_only],
            "{code} {group}"
        );

        let skipped = found
            .skips
            .iter()
            .filter(|(kind, _)| *kind == Kind::Affiliation);
        assert_eq!(skipped.count(), skips, "{code} {group}");
        let is_given = found
            .warnings
            .iter()
            .any(|text| text.contains("group a in the room ball is given"));
        assert_eq!(is_given, skips == 0, "{code} {group}");
    }
}

#[test]
fn hidden_names_and_email_addresses_are_left_out() {
    let found = read_text(
        "openfire-hidden",
        "INSERT INTO ofProperty (name, propValue) VALUES ('xmpp.domain', 'example.org');
        INSERT INTO ofUser (username, plainPassword, name, email, creationDate) VALUES
          ('juliet', 'a', 'Juliet', 'j@example.net', '0'),
          ('romeo', 'b', 'Romeo', 'r@example.net', '0'),
          ('tybalt', 'c', 'Tybalt', 't@example.net', '0');
        INSERT INTO ofUserProp (username, name, propValue) VALUES
          ('juliet', 'name.visible', 'TRUE'), ('juliet', 'email.visible', 'false'),
          ('romeo', 'name.visible', 'false'), ('romeo', 'console.rows_per_page', '25'),
          ('tybalt', 'name.visible', ''), ('tybalt', 'email.visible', 'no');\n",
    );
    for (user, expected) in [
        ("juliet", r#"{"name":"Juliet","email":null,"#),
        ("romeo", r#"{"name":null,"email":"r@example.net","#),
    ] {
        let settings = found.of(&format!("{user}@example.org"), Kind::Setting);
        let [Record::Setting { value, .. }] = settings[..] else {
            panic!("{settings:?}");
        };
        assert!(value.starts_with(expected), "{value}");
    }
    assert!(found.of("tybalt@example.org", Kind::Setting).is_empty());
    for text in ["ofUser.name", "ofUser.email", "user properties other"] {
        assert!(
            found.warnings.iter().any(|warning| warning.contains(text)),
            "{text}"
        );
    }
}

/// The replaced text is the value of the sample's property `passwordKey`.
#[test]
fn a_wrong_key_yields_no_password_and_is_reported() {
    let found = read_text(
        "openfire-key",
        &SAMPLE.replace("Xy3kP0aLm9QrT2w", "another"),
    );
    assert_eq!(account(&found, "juliet").password, None);
    assert!(found.skips[0].1.contains("juliet has no readable password"));
    assert!(found.warnings[0].contains("passwordKey"));
}

/// Juliet's roster in `SAMPLE` has Romeo (mutual), the friar (her request is pending) and Paris (only his request). One of her
/// two PEP nodes holds private bookmarks, which also become private XML.
#[test]
fn contacts_groups_and_pep_are_read() {
    let found = read_text("openfire-contacts", SAMPLE);
    let [Record::Contact(romeo), Record::Contact(friar)] = found.of(JULIET, Kind::Contact)[..]
    else {
        panic!("a stranger's request is not a contact");
    };
    assert!(romeo.to && romeo.from && !romeo.ask && friar.ask && !friar.to);
    assert_eq!(romeo.groups, ["Verona", "Cœur"]);
    assert_eq!(keys(&found, JULIET, Kind::Request), ["paris@example.net"]);
    assert_eq!(keys(&found, JULIET, Kind::Blocked), ["spam@example.net"]);
    assert_eq!(
        keys(&found, JULIET, Kind::Private),
        ["storage storage:bookmarks"]
    );
    for (kind, count) in [
        (Kind::VCard, 1),
        (Kind::LastActivity, 1),
        (Kind::Node, 2),
        (Kind::Item, 2),
    ] {
        assert_eq!(found.of(JULIET, kind).len(), count, "{kind:?}");
    }
    let group = Record::Group {
        viewers: eider_import::record::Viewers {
            id: "capulets".into(),
            ..Default::default()
        },
        name: "Capulets".into(),
        members: vec!["juliet".into(), "tybalt".into()],
        room: Some(BALL.into()),
    };
    assert_eq!(found.of("example.org", Kind::Group), [&group]);
}

#[test]
fn a_room_keeps_its_configuration_and_affiliations() {
    let found = read_text("openfire-room", SAMPLE);
    let [Record::Room(room)] = found.of(BALL, Kind::Room)[..] else {
        panic!("no room");
    };
    for (field, value) in [
        ("membersonly", "1"),
        ("enablearchiving", "1"),
        ("getmemberlist", "moderator"),
        ("roomsecret", "mask"),
        ("whois", "moderators"),
        ("allowpm", "moderators"),
        ("presencebroadcast", "moderator participant"),
    ] {
        assert_eq!(
            room.config[&format!("muc#roomconfig_{field}")].join(" "),
            value
        );
    }
    assert_eq!(room.config["x-muc#roomconfig_reservednick"], ["0"]);
    let subject = room.subject.as_ref().unwrap();
    assert_eq!(
        (&*subject.text, subject.nick.as_deref()),
        ("Tonight", Some("Jules"))
    );
    let affiliations = found
        .of(BALL, Kind::Affiliation)
        .into_iter()
        .map(|record| match record {
            Record::Affiliation(entry) => format!("{} {}", entry.jid, entry.affiliation),
            other => panic!("{other:?}"),
        });
    // Juliet is also a member through her group, which must not demote her.
    let expected = [
        "juliet@example.org owner",
        "mercutio@example.net outcast",
        "romeo@example.org member",
        "tybalt@example.org member",
        "ball@conference.example.org owner",
    ];
    assert_eq!(affiliations.collect::<Vec<_>>(), expected);
}

#[test]
fn the_ban_of_a_group_warns_that_later_members_are_not_banned() {
    let ban = "'cdgn0tbcclq76===@example.org/0', 40";
    let dump = SAMPLE.replace("'mercutio@example.net', 40", ban);
    let warnings = read_text("openfire-ban", &dump).warnings;
    let text = "later members of the group are not banned";
    assert!(warnings.iter().any(|one| one.contains(text)));
}

/// In `SAMPLE`, message 11 from Romeo is archived and also offline. Only Juliet has a stanza-id for it, `s-1`, so Romeo's copy
/// gets the row's id. In the room, 12 is only in the monitoring plugin's archive, and `s-2` is both there and in the room's log.
#[test]
fn messages_keep_their_ids_and_are_read_once() {
    let found = read_text("openfire-messages", SAMPLE);
    assert_eq!(keys(&found, JULIET, Kind::Archived), ["s-1"]);
    assert_eq!(keys(&found, "romeo@example.org", Kind::Archived), ["11"]);
    let offline = messages(&found, JULIET, Kind::Offline)[0];
    assert_eq!(offline, messages(&found, JULIET, Kind::Archived)[0]);
    assert!(offline.xml.contains("jabber:client") && offline.xml.contains("🌅"));
    // Neither the plugin's copy of a logged message nor the private message is there.
    assert_eq!(keys(&found, BALL, Kind::Archived), ["12", "s-2"]);
    for message in messages(&found, BALL, Kind::Archived) {
        assert_eq!(message.peer.as_deref(), Some("juliet@example.org/balcony"));
        assert!(message.xml.contains(&format!("{BALL}/Jules")) && !message.xml.contains("romeo"));
    }
}

/// The item's payload is the large object 5, which `LOBS` places in block 1 of the `.lobs` file; a block has 32 KiB. A `.log`
/// file that is not empty has changes that the script lacks, which causes a warning.
#[test]
fn version_4_in_the_embedded_database() {
    let scratch = Scratch::new("openfire-script");
    let payload = "<nick xmlns='http://jabber.org/protocol/nick'>Jülie</nick>";
    let script = format!(
        "SET DATABASE UNIQUE NAME HSQLDB0\n\
         CREATE MEMORY TABLE PUBLIC.OFUSER(USERNAME VARCHAR(64),STOREDKEY VARCHAR(32),SERVERKEY VARCHAR(32),SALT VARCHAR(32),ITERATIONS INTEGER,SHOE INTEGER)\n\
         CREATE MEMORY TABLE PUBLIC.OFPRIVATE(USERNAME VARCHAR(64),PRIVATEDATA VARCHAR(99))\n\
         CREATE MEMORY TABLE PUBLIC.OFPUBSUBITEM(SERVICEID VARCHAR(99),NODEID VARCHAR(99),ID VARCHAR(99),PAYLOAD CLOB(1G))\n\
         SET SCHEMA SYSTEM_LOBS\nINSERT INTO LOBS VALUES(1,1,0,5)\nINSERT INTO LOB_IDS VALUES(5,{},1,40)\nSET SCHEMA PUBLIC\n\
         INSERT INTO OFUSER VALUES('juliet','6dlGYMOdZcOPutkcNY8U2g7vK9Y=','D+CSWLOshSulAsxiupA+qs2/fTE=','QSXCR+Q6sek8bf92',4096,38)\n\
         INSERT INTO OFPRIVATE VALUES('juliet','<broken')\nINSERT INTO OFPRIVATE VALUES('juliet','<a xmlns=\"urn:a\"/>')\n\
         INSERT INTO OFPUBSUBITEM VALUES('{JULIET}','nick','1',5)\n",
        payload.chars().count()
    );
    let path = scratch.write("openfire.script", script);
    let mut lobs = vec![0; 32 << 10];
    lobs.extend(payload.encode_utf16().flat_map(u16::to_be_bytes));
    scratch.write("openfire.lobs", lobs);
    scratch.write("openfire.log", "COMMIT\n");
    assert!(matches!(read(&path, None), Err(Error::HostNeeded)));
    let found = read(&path, Some("example.org")).unwrap();
    assert_eq!(account(&found, "juliet").keys.len(), 1);
    assert_eq!(keys(&found, JULIET, Kind::Private), ["a urn:a"]);
    assert!(
        matches!(found.of(JULIET, Kind::Item)[..], [Record::Item(item)] if item.xml.contains("Jülie"))
    );
    assert!(matches!(&found.skips[..], [(Kind::Private, reason)] if reason.contains("script:10:")));
    for warning in ["ofuser.shoe", "no table ofVCard", "Stop Openfire"] {
        assert!(
            found.warnings.iter().any(|text| text.contains(warning)),
            "{warning}"
        );
    }
}

#[test]
fn a_room_has_its_avatar() {
    let row = format!(
        "INSERT INTO ofVCard (username, vcard) VALUES ('{BALL}', '<vCard xmlns=\"vcard-temp\"/>');\n"
    );
    let found = read_text("room-avatar", &format!("{SAMPLE}{row}"));
    let mut cards = found
        .records
        .iter()
        .filter(|(_, record)| record.kind() == Kind::VCard);
    assert!(cards.any(|(owner, _)| owner.is_room && owner.name == "ball"));
}

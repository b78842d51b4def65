//! Tests of `Staging`, the temporary database in which an import collects, merges and checks the records of another server.
//!
//! Each record has a `Kind` and an owner. The host itself has an empty name and owns the shared groups. After `finish`, `owners`
//! lists the importable owners page by page, and a `Cursor` reads one owner's records of a range of kinds in batches. A *skip* is
//! an entry in the report about records that are left out.

use std::path::Path;

use eider_import::record::{Account, Hash, Keys, Message};
use eider_import::staging::{Cursor, Limits, Staging};
use eider_import::{Kind, Owner, Place, Record, Sink, values};

/// Stages these records, each for the named user of `example.org`, as the lines of one file, and finishes the staging.
fn staged(records: Vec<(&str, Record)>) -> Staging {
    let mut staging = Staging::new(None).unwrap();
    for ((name, record), line) in records.into_iter().zip(1..) {
        let place = Place {
            file: Path::new("dump"),
            line,
        };
        staging
            .record(place, &Owner::account(name, "Example.org"), record)
            .unwrap();
    }
    staging.finish().unwrap();
    staging
}

/// An account that has SCRAM keys for these hashes, and no password.
fn account(hashes: &[Hash]) -> Record {
    let keys = |hash: &Hash| Keys {
        hash: *hash,
        salt: vec![1],
        iterations: 1,
        stored_key: vec![2],
        server_key: vec![3],
    };
    Record::Account(Account {
        keys: hashes.iter().map(keys).collect(),
        ..Account::default()
    })
}

fn message(id: &str, at: i64) -> Record {
    Record::Archived(Message {
        id: Some(id.to_owned()),
        at,
        ..Message::default()
    })
}

/// Each skip as `LINE COUNT REASON`. `staged` numbers its records from line 1.
fn skips(staging: &Staging) -> Vec<String> {
    let mut all = Vec::new();
    staging
        .skips(&mut |_, _, note| all.push(format!("{} {} {}", note.line, note.count, note.reason)))
        .unwrap();
    all
}

/// Anna's two records merge into one with two keys, so Bert, who has one, is imported first. This order lets the host stop
/// offering a login mechanism at once if some accounts cannot use it.
#[test]
fn accounts_are_merged_and_those_with_fewest_keys_come_first() {
    let staging = staged(vec![
        ("anna", account(&[Hash::Sha256])),
        ("bert", account(&[Hash::Sha1])),
        ("anna", account(&[Hash::Sha1])),
    ]);
    let lacking = [Hash::Sha1, Hash::Sha256, Hash::Sha512]
        .map(|hash| staging.accounts_without("example.org", hash).unwrap());
    assert_eq!(lacking, [0, 1, 2]);
    let first = staging.owners(None, 1).unwrap();
    let second = staging.owners(first.last(), 5).unwrap();
    assert_eq!((&*first[0].owner.name, second.len()), ("bert", 1));
    let mut cursor = Cursor::new(&second[0], Kind::Account..=Kind::Offline);
    assert_eq!(
        staging.batch(&mut cursor).unwrap().0,
        [account(&[Hash::Sha1, Hash::Sha256])]
    );
}

/// The owner `gone` has no account record, and `a b` is not a valid name. `Anna` is another spelling of `anna`. Of two messages
/// with the same id, the later one wins. That is reported only if they differ, so for line 7 but not for line 5.
#[test]
fn data_without_a_usable_owner_is_reported() {
    let group = |member: &str| Record::Group {
        viewers: Default::default(),
        name: "Team".to_owned(),
        members: vec![member.to_owned()],
        room: None,
    };
    let staging = staged(vec![
        ("gone", message("a", 1)),
        ("gone", message("b", 2)),
        ("a b", account(&[])),
        ("anna", account(&[])),
        ("anna", message("a", 1)),
        ("Anna", message("a", 1)),
        ("anna", message("b", 2)),
        ("anna", message("b", 3)),
        ("", group("Anna")),
        ("", group("gone")),
    ]);
    let skips = skips(&staging);
    assert!(
        skips[0].starts_with("3 1 a b: the name is not valid"),
        "{skips:?}"
    );
    assert_eq!(
        skips[1..],
        [
            "7 1 anna: a later message has the same id",
            "1 2 gone: the data has no such account"
        ]
    );
    // Anna's account and two messages remain, and one group, because the two records of `Team` are merged.
    assert_eq!(staging.records().unwrap(), 4);
    // The host is the last owner. Its group has lost the member who has no account.
    let host = staging.owners(None, 5).unwrap().pop().unwrap();
    let mut cursor = Cursor::new(&host, Kind::Group..=Kind::Group);
    assert_eq!(staging.batch(&mut cursor).unwrap().0, [group("anna")]);
}

/// There are 250 messages at each time from 0 to 9. The limits are exceeded by the larger of two amounts: the 250 messages from
/// before time 1, and the 100 above the count of 2,400. That excess is only counted, and stays in the batches.
///
/// A batch has 1,000 records: the first has the account and the 999 oldest messages. Rejecting the second skips all that were not
/// in the first, which are 1,501.
#[test]
fn batches_follow_time_and_a_refusal_skips_the_rest() {
    let mut records: Vec<_> = (0..2_500)
        .map(|number| ("anna", message(&number.to_string(), 9 - number % 10)))
        .collect();
    records.push(("anna", account(&[])));
    let mut staging = staged(records);
    let limits = Limits {
        messages_since: Some(1),
        messages: Some(2_400),
        ..Limits::default()
    };
    assert_eq!(staging.excess("example.org", limits).unwrap().messages, 250);

    let anna = staging.owners(None, 1).unwrap().remove(0);
    let mut cursor = Cursor::new(&anna, Kind::Account..=Kind::Offline);
    let first = staging.batch(&mut cursor).unwrap().0;
    assert_eq!(
        first[..3],
        [account(&[]), message("9", 0), message("19", 0)]
    );
    assert_eq!(first[999], message("2486", 3));
    assert_eq!(staging.batch(&mut cursor).unwrap().0[0], message("2496", 3));
    assert!(!cursor.is_done());
    staging.reject(&cursor, "removed").unwrap();
    assert_eq!(
        staging.counts()[&("example.org".to_owned(), Kind::Archived)].skipped,
        1_501
    );
}

/// Other servers store a SCRAM key in hexadecimal, in Base64, or in Base64 applied twice. Its length reveals the hash.
#[test]
fn keys_and_numbers_are_read_in_every_form() {
    let key = values::key("e9d94660c39d65c38fbad91c358f14da0eef2bd6");
    assert_eq!(key.as_ref().map(|key| key.0), Some(Hash::Sha1));
    let (once, twice) = (
        "6dlGYMOdZcOPutkcNY8U2g7vK9Y=",
        "NmRsR1lNT2RaY09QdXRrY05ZOFUyZzd2SzlZPQ==",
    );
    assert_eq!([values::key(once), values::key(twice)], [key.clone(), key]);
    assert_eq!([once, twice].map(values::is_encoded_twice), [false, true]);
    assert_eq!(values::key("e9d9"), None);
    let numbers = ["4096.0", "004096", "4.096e3", "4096.5", "inf", ""].map(values::integer);
    assert_eq!(
        numbers,
        [Some(4096), Some(4096), Some(4096), None, None, None]
    );
}

/// A kind is *unread* if some of its data could not be read. A repeated import removes no earlier data of such a kind, because it
/// cannot know what is really gone. `skip_of` marks a kind for one owner, and `skip`, which knows no owner, for the whole host.
/// Unread contacts imply unread subscription requests. A bad offline message without an owner marks nothing.
#[test]
fn unreadable_data_protects_its_owner_or_else_the_host() {
    let mut staging = Staging::new(None).unwrap();
    let (file, host) = (Path::new("dump"), "example.org");
    let place = Place { file, line: 1 };
    staging
        .skip_of(place, &Owner::account("Anna", host), Kind::Contact, "bad")
        .unwrap();
    staging.skip(place, host, Kind::Private, "bad").unwrap();
    staging.skip(place, host, Kind::Offline, "bad").unwrap();
    let unread = |name, host| staging.unread_kinds(&Owner::account(name, host)).unwrap();
    assert_eq!(
        unread("anna", host),
        [Kind::Contact, Kind::Request, Kind::Private]
    );
    assert_eq!(unread("bert", host), [Kind::Private]);
    assert_eq!(unread("anna", "example.com"), []);
}

/// If a host's users are in an account source such as LDAP, the data has no account records for them, so `add_missing_accounts`
/// adds empty ones. It adds none for `bot`, which is named as a local user, for `damaged`, whose own account record is
/// unreadable, or for `bert`, who is on another host.
#[test]
fn users_of_an_account_source_need_no_account() {
    let mut staging = Staging::new(None).unwrap();
    let (file, host) = (Path::new("dump"), "example.org");
    let place = Place { file, line: 1 };
    for (name, host) in [
        ("anna", host),
        ("bot", host),
        ("damaged", host),
        ("bert", "example.com"),
    ] {
        staging
            .record(place, &Owner::account(name, host), message("a", 1))
            .unwrap();
    }
    staging
        .skip_of(
            place,
            &Owner::account("damaged", host),
            Kind::Account,
            "bad",
        )
        .unwrap();
    staging
        .add_missing_accounts(host, &["bot".to_owned()])
        .unwrap();
    staging.add_missing_accounts("example.net", &[]).unwrap();
    staging.finish().unwrap();
    let owners = staging.owners(None, 5).unwrap();
    assert_eq!((owners.len(), &*owners[0].owner.name), (1, "anna"));
    let mut cursor = Cursor::new(&owners[0], Kind::Account..=Kind::Offline);
    assert_eq!(
        staging.batch(&mut cursor).unwrap().0,
        [account(&[]), message("a", 1)]
    );
}

/// A kind is *covered* if the imported files have all data of it. A repeated import removes nothing of an uncovered kind. An
/// unreadable row with no host and the kind `Other` could have been anything, so it leaves every kind uncovered.
#[test]
fn a_row_of_unknown_host_and_kind_prevents_all_removals() {
    let blocked = Record::Blocked {
        jid: "example.net".to_owned(),
    };
    let mut staging = staged(vec![("anna", account(&[])), ("anna", blocked)]);
    let anna = Owner::account("anna", "example.org");
    assert!(
        !staging
            .uncovered_kinds(&anna)
            .unwrap()
            .contains(&Kind::Blocked)
    );
    let file = Path::new("dump");
    staging
        .skip(Place { file, line: 3 }, "", Kind::Other, "bad")
        .unwrap();
    assert_eq!(staging.uncovered_kinds(&anna).unwrap(), Kind::ALL);
}

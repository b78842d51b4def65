//! A data directory that was written by hand from Metronome's source code.

use eider_import::record::Hash;
use eider_import::{Kind, Record};

use crate::prosody::{assert_has, read};

/// The expected values come from `tests/data/metronome`. For each row of the list, the owner must have exactly one record of that
/// kind, whose debug form contains the text.
#[test]
fn every_store() {
    let found = read(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/metronome"));
    assert!(found.skips.is_empty(), "{:?}", found.skips);
    assert!(found.warnings.is_empty(), "{:?}", found.warnings);
    let (romeo, room) = ("romeo@example.org", "garden@rooms.example.org");
    let [Record::Account(account)] = found.of(romeo, Kind::Account)[..] else {
        panic!("{found:?}");
    };
    let hashes: Vec<_> = account.keys.iter().map(|keys| keys.hash).collect();
    assert_eq!(hashes, [Hash::Sha1, Hash::Sha256]);
    for (owner, kind, text) in [
        ("juliet@example.org", Kind::Account, "disabled: true"),
        (romeo, Kind::Contact, "Capulets"),
        (romeo, Kind::Request, "paris@example.net"),
        (romeo, Kind::Blocked, "tybalt@example.net"),
        (romeo, Kind::LastActivity, "1709290000000000"),
        (romeo, Kind::Archived, "id: Some(\"uid-1\")"),
        (romeo, Kind::Archived, "peer: Some(\"juliet@example.org\")"),
        (romeo, Kind::Archived, "<body>Grüße</body><markable"),
        (
            romeo,
            Kind::ArchivePreferences,
            "\"roster\", always: [], never: [\"nurse",
        ),
        (romeo, Kind::Offline, "at: 1709290800000000"),
        (romeo, Kind::Node, "max_items\": [\"max\"]"),
        (romeo, Kind::Item, "protocol/nick'>Romeo</nick>"),
        (romeo, Kind::Upload, "/share/c2xvdA/note.txt"),
        (room, Kind::Room, "enablearchiving\": [\"1\"]"),
        (room, Kind::Room, "\"Tonight\", nick: Some(\"Romeo\")"),
        (room, Kind::Affiliation, "owner"),
        (
            room,
            Kind::Archived,
            "from='garden@rooms.example.org/Romeo'",
        ),
        (
            room,
            Kind::Archived,
            "peer: Some(\"romeo@example.org/orchard\")",
        ),
    ] {
        assert_has(&found, owner, kind, text);
    }
}

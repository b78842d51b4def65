//! Snapshot round trips, and rejection of damaged files.
//!
//! A file is a 10-byte header followed by blocks, each with 13 bytes of framing that begin with the length of its body. Blocks
//! hold tagged *items*, the parts of the state. Checksums protect the blocks. The *state hash*, which is in the first item,
//! protects the contents, so that a file with valid checksums and wrong items is refused too.
//!
//! `World` generates seeded random entries: `entry` only returns the next one, and `step` also applies it to `world.state`.

use super::blocks::{Blocks, MAGIC, Source};
use super::*;
use crate::entry::EntryBody;
use crate::fuzz;
use crate::simulation::seed_count;
use crate::state::test_random::Random;
use crate::state::test_world::{World, small_limits};

fn encoded_state(state: &State, meta: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let written = write(state, meta, &mut bytes).expect("writing to a Vec");
    assert_eq!(written.bytes, bytes.len() as u64);
    bytes
}

fn load(bytes: &[u8], limits: Limits) -> Result<Loaded, Error> {
    read(&mut &bytes[..], limits)
}

#[test]
fn a_restored_state_behaves_like_the_original() {
    for seed in 0..seed_count(25) {
        let mut world = World::new(seed, small_limits());
        let mut followers: Vec<State> = Vec::new();
        for at in 0..400 {
            let (index, body, applied) = world.step();
            for follower in &mut followers {
                assert_eq!(follower.apply(index, &body), Ok(applied.clone()));
                assert_eq!(follower.hash(), world.state.hash());
            }
            if at % 80 == 0 {
                let bytes = encoded_state(&world.state, b"meta");
                let loaded = load(&bytes, small_limits()).expect("as written");
                assert_eq!(loaded.meta, b"meta");
                assert_eq!(loaded.bytes, bytes.len() as u64);
                assert_eq!(loaded.state.head(), world.state.head());
                assert!(loaded.state.members() == world.state.members());
                assert!(loaded.state.windows().eq(world.state.windows()));
                assert_eq!(
                    encoded_state(&loaded.state, b"meta"),
                    bytes,
                    "the encoding is not canonical"
                );
                followers.push(loaded.state);
            }
        }
    }
}

/// A snapshot of many blocks is read back, but not by a build that is too old for it, or with its blocks out of order.
#[test]
fn many_blocks() {
    // The *cluster format* is a version number in the state, separate from the file's format. The default limits allow only
    // format 1. With these limits, the random entries below raise it to 2.
    let limits = Limits {
        format_known: 2,
        ..Limits::default()
    };
    let mut state = State::new(limits);
    let mut random = Random::new(2);
    let mut world = World::new(2, limits);
    for _ in 0..200 {
        let (index, body) = world.entry();
        state.apply(index, &body).expect("in order");
    }
    // Add about 3 MB of values. Only a live run's writes are applied, so they are made in the name of the first run that has a
    // window. `sequence` serves as both the write's number and the entry's index, and starts above all that are in use.
    let runs: Vec<_> = state.windows().map(|(run, _)| run).collect();
    for sequence in 10_000..10_100u64 {
        use crate::entry::{Action, Expect, Op, Proposal, Write};
        let write = Write {
            key: random.bytes(30).into(),
            expect: Expect::Any,
            action: Action::Put {
                value: vec![1; random.below(60_000) as usize].into(),
                owner: None,
            },
        };
        let id = crate::ids::ProposalId {
            incarnation: runs[0],
            sequence,
        };
        let proposals = vec![Proposal {
            id,
            lowest_unanswered: 1,
            op: Op::Write(write),
        }];
        let command = None;
        let body = EntryBody { proposals, command };
        state.apply(sequence, &body).expect("in order");
    }
    let meta = vec![9; META_BYTES];
    let bytes = encoded_state(&state, &meta);
    assert!(bytes.len() > 8 * SNAPSHOT_BLOCK_BYTES);
    let loaded = load(&bytes, limits).expect("as written");
    assert_eq!(loaded.state.head(), state.head());
    // A build that knows only cluster format 1 refuses the snapshot, and names the format as the reason.
    let refused = load(&bytes, Limits::default());
    let older = Error::ClusterFormat { found: 2, known: 1 };
    assert_eq!(
        refused.map(|_| ()).map_err(|error| error.to_string()),
        Err(older.to_string())
    );
    // Swap the first two blocks. Each still has a valid checksum, but carries the wrong number for its place.
    let length = |at: usize| {
        let field = bytes[at..at + 4].try_into().expect("four bytes");
        13 + u32::from_le_bytes(field) as usize
    };
    let first = 10;
    let second = first + length(first);
    let third = second + length(second);
    let (one, two) = (&bytes[first..second], &bytes[second..third]);
    let swapped = [&bytes[..first], two, one, &bytes[third..]].concat();
    let what = "a block out of order";
    let refused = load(&swapped, limits);
    assert!(matches!(refused, Err(Error::Damaged { what: found, at: 10 }) if found == what));
    let over = write(&state, &vec![9; META_BYTES + 1], &mut Vec::new());
    assert!(matches!(over, Err(Error::Content(_))));
}

#[test]
fn every_bit_flip_and_every_cut_is_refused() {
    let mut world = World::new(11, small_limits());
    for _ in 0..40 {
        world.step();
    }
    let bytes = encoded_state(&world.state, b"m");
    assert!(world.state.map().len() > 3 && bytes.len() < 8000);
    for bit in 0..bytes.len() * 8 {
        let mut damaged = bytes.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(load(&damaged, small_limits()).is_err(), "bit {bit}");
    }
    for cut in 0..bytes.len() {
        assert!(load(&bytes[..cut], small_limits()).is_err(), "cut at {cut}");
    }
    let longer = [&bytes[..], &[0]].concat();
    assert!(load(&longer, small_limits()).is_err());
    assert!(load(&[&bytes[..], &bytes[..]].concat(), small_limits()).is_err());
}

/// Encodes `items` with valid checksums, as a faulty writer would.
fn forged(items: &[(u8, Vec<u8>)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut blocks = Blocks::begin(&mut bytes).expect("writing to a Vec");
    for (tag, content) in items {
        blocks.item(*tag, content).expect("writing to a Vec");
    }
    blocks.finish().expect("writing to a Vec");
    bytes
}

/// The items of a snapshot.
fn items(bytes: &[u8]) -> Vec<(u8, Vec<u8>)> {
    let mut from = bytes;
    // `next` fills `block` and returns `None`, until it reaches the final block, which holds the hash of the file.
    let mut source = Source::begin(&mut from).expect("valid data");
    let (mut items, mut block) = (Vec::new(), Vec::new());
    while source.next(&mut block).expect("valid data").is_none() {
        let mut reader = Reader::new(&block);
        while !reader.is_empty() {
            let tag = reader.u8("tag").expect("valid data");
            let content = reader.bytes(ITEM_BYTES, "content").expect("valid data");
            items.push((tag, content.to_vec()));
        }
    }
    items
}

/// The items of a small state that has all kinds of them: the state's summary (`HEAD`), the caller's metadata, a member, a
/// removed member (`TOMBSTONE`), a window and a result in it, keys with their values (`CHUNK` for the first of a group, `RECORD`
/// for the others), and a dead run that still owns keys (`ORPHAN`).
fn all_kinds() -> Vec<(u8, Vec<u8>)> {
    let all = [
        HEAD, META, MEMBER, TOMBSTONE, WINDOW, RESULT, CHUNK, RECORD, ORPHAN,
    ];
    // Try several seeds, because a long history ends with all members removed.
    for seed in 11..60 {
        let mut world = World::new(seed, small_limits());
        for _ in 0..2000 {
            world.step();
            let bytes = encoded_state(&world.state, b"m");
            let whole = items(&bytes);
            // A dead run's keys are removed in several steps. Once that has begun, its item has the last removed key after the
            // run's id, which takes a byte or two. Require such an item, so that this field is tested too.
            let is_partly_cleaned =
                |(tag, content): &(u8, Vec<u8>)| *tag == ORPHAN && content.len() > 3;
            let has = |kind: &u8| whole.iter().any(|(tag, _)| tag == kind);
            if all.iter().all(has) && whole.iter().any(is_partly_cleaned) {
                assert_eq!(forged(&whole), bytes);
                return whole;
            }
        }
    }
    panic!("no seed produced all kinds of items");
}

#[test]
fn inconsistent_content_is_refused() {
    let whole = all_kinds();
    for at in 0..whole.len() {
        let mut without_item = whole.clone();
        let (tag, _) = without_item.remove(at);
        assert!(
            load(&forged(&without_item), small_limits()).is_err(),
            "without item {at}, kind {tag}"
        );
        let mut duplicated = whole.clone();
        duplicated.insert(at, duplicated[at].clone());
        assert!(
            load(&forged(&duplicated), small_limits()).is_err(),
            "twice item {at}, kind {tag}"
        );
        let mut reordered = whole.clone();
        let moved = reordered.remove(at);
        reordered.push(moved);
        let same = reordered == whole;
        assert!(
            same || load(&forged(&reordered), small_limits()).is_err(),
            "item {at} last"
        );
    }
    // Any change of an item's content is seen: by its own checks, or by the state hash.
    for at in 0..whole.len() {
        for byte in 0..whole[at].1.len() {
            // The state hash covers neither the metadata nor the index of the last applied entry, which is in bytes 8 to 15 of
            // the head. Only the file's checksums protect them.
            if whole[at].0 == META || whole[at].0 == HEAD && (8..16).contains(&byte) {
                continue;
            }
            let mut changed = whole.clone();
            changed[at].1[byte] ^= 1;
            assert!(
                load(&forged(&changed), small_limits()).is_err(),
                "item {at} byte {byte}"
            );
        }
    }
}

/// The checksums reject every modified file.
#[test]
fn fuzz_snapshot_file() {
    let mut world = World::new(3, small_limits());
    for _ in 0..60 {
        world.step();
    }
    let whole = encoded_state(&world.state, b"m");
    fuzz::run(
        "snapshot_file",
        std::slice::from_ref(&whole),
        fuzz::SHORT_RUN,
        |input| {
            assert!(load(input, small_limits()).is_err() || input == whole);
        },
    );
}

/// Fuzzes items behind valid checksums. An accepted state must have a canonical encoding, and accept the next entry.
#[test]
fn fuzz_snapshot_items() {
    let mut example = Vec::new();
    for (tag, content) in all_kinds() {
        let mut to = codec::Writer::with_buffer(example, usize::MAX);
        to.u8(tag);
        to.bytes(&content);
        example = to.finish("items").expect("no limit");
    }
    fuzz::run("snapshot_items", &[example], fuzz::SHORT_RUN, |input| {
        let (mut from, mut items) = (Reader::new(input), Vec::new());
        while let Ok(tag) = from.u8("tag") {
            let Ok(content) = from.bytes(ITEM_BYTES, "content") else {
                break;
            };
            items.push((tag, content.to_vec()));
        }
        let bytes = forged(&items);
        let Ok(mut loaded) = load(&bytes, small_limits()) else {
            return;
        };
        assert_eq!(encoded_state(&loaded.state, &loaded.meta), bytes);
        let next = loaded.state.head().applied.checked_add(1);
        if let Some(next) = next {
            let applied = loaded.state.apply(next, &EntryBody::default());
            applied.expect("it is next");
        }
    });
}

#[test]
fn oversized_blocks_and_newer_formats_are_refused() {
    // A block that claims four gigabytes is refused before anything is allocated for it.
    let mut giant = MAGIC.to_vec();
    giant.extend(SNAPSHOT_FORMAT.to_le_bytes());
    giant.extend([0xff; 9]);
    let refused = load(&giant, small_limits());
    assert!(matches!(
        refused,
        Err(Error::Damaged {
            what: "a block over its limit",
            at: 10
        })
    ));
    // A header with the file format 2, in little-endian order.
    let newer = [&MAGIC[..], &[2, 0]].concat();
    assert!(matches!(
        load(&newer, small_limits()),
        Err(Error::Format { found: 2 })
    ));
}

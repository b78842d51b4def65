//! Fuzzes recovery with damaged files, and with damaged records in frames whose checksums are valid.
//!
//! The body of a `Batch` frame is a list of records, such as votes and entries. A frame's checksum covers the segment's nonce.
//! Each batch also has a sequence number and a *chain* value, a hash that links it to the previous batch.
//!
//! Random damage to a file hardly ever gets past these checks. `fuzz_log_records` therefore mutates only the bodies, and builds
//! valid frames around them, so that the damage reaches the code that reads records.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::frame::{self, Chain, Kind};
use super::segment::{FIRST_ID, FRAMES_AT, Header, path};
use super::{Entry, Error, Log, LogId, Settings, Vote};
use crate::codec::{Reader, Writer};
use crate::disk::{Disk, Open, SimDisk, read_exact_at};
use crate::fuzz;
use crate::random::Seeded;
use crate::spawner::Inline;

const DIR: &str = "log";
const SEGMENT_BYTES: usize = 16 << 10;

fn settings() -> Settings {
    let mut settings = Settings::new(DIR, 7);
    settings.segment_bytes = SEGMENT_BYTES as u64;
    settings.frame_bytes = 2 << 10;
    settings.tail_cache_bytes = 500;
    settings
}

fn disk() -> SimDisk {
    SimDisk::new(Arc::new(Seeded::new(1, "disk")))
}

fn open(disk: &SimDisk) -> Result<(Log, Inline), Error> {
    let jobs = Inline::default();
    let random = Arc::new(Seeded::new(1, "log"));
    let log = Log::open(settings(), Arc::new(disk.clone()), random, &jobs)?;
    Ok((log, jobs))
}

fn entry(term: u64, index: u64) -> Entry {
    let node = 7;
    let body = Bytes::from(vec![index as u8; 30 + 5 * index as usize]);
    let id = LogId { term, node, index };
    Entry { id, body }
}

/// The first segment of a log that holds entries, a vote, a truncation and a committed id. Entries 0 to 11 are written in term 1,
/// and then 10 and 11 are discarded and written again in term 2.
fn example() -> Vec<u8> {
    let disk = disk();
    let (log, jobs) = open(&disk).expect("begun");
    let (node, committed) = (7, true);
    for index in 0..12 {
        let append = log.append(vec![entry(1, index)], Box::new(drop));
        append.expect("next");
        jobs.run();
    }
    let vote = Vote {
        term: 2,
        node,
        committed,
    };
    log.save_vote(vote, Box::new(drop)).expect("open");
    log.truncate(10, Box::new(drop)).expect("not purged");
    log.save_committed(Some(entry(1, 8).id));
    log.append(vec![entry(2, 10), entry(2, 11)], Box::new(drop))
        .expect("next");
    jobs.run();
    drop((log, jobs));
    let file = disk.open(&path(Path::new(DIR), FIRST_ID), Open::Read);
    let mut bytes = vec![0; SEGMENT_BYTES];
    read_exact_at(&*file.expect("it exists"), &mut bytes, 0).expect("read");
    bytes
}

/// A disk whose log is this one segment.
fn disk_with_segment(bytes: &[u8]) -> SimDisk {
    let disk = disk();
    let dir = Path::new(DIR);
    disk.create_dir(dir).expect("made");
    let mut file = disk.open(&path(dir, FIRST_ID), Open::Create).expect("new");
    file.write_at(bytes, 0).expect("written");
    file.sync_data().expect("synced");
    disk.sync_dir(dir).expect("synced");
    disk
}

/// The log's bounds, its vote, its last committed entry, and all its entries.
type Contents = (super::LogState, Option<Vote>, Option<LogId>, Vec<Entry>);

/// Returns a log's contents, checking that all its entries are readable.
fn contents(log: &Log) -> Contents {
    let state = log.log_state();
    let next = |id: Option<LogId>| id.map_or(0, |id| id.index.saturating_add(1));
    let (mut from, to) = (next(state.purged), next(state.last));
    let mut all = Vec::new();
    while from < to {
        let read = log.read(from..to, 1 << 20).expect("readable");
        assert!(!read.is_empty(), "nothing from {from} to {to}");
        for entry in &read {
            assert_eq!(entry.id.index, from);
            from += 1;
        }
        all.extend(read);
    }
    (state, log.vote(), log.committed(), all)
}

/// Returns `None` if the log is refused. Otherwise checks that it is readable, and unchanged when reopened.
fn open_twice(bytes: &[u8]) -> Option<Contents> {
    let disk = disk_with_segment(bytes);
    let (log, jobs) = open(&disk).ok()?;
    let first = contents(&log);
    jobs.run();
    drop((log, jobs));
    let (log, _jobs) = open(&disk).expect("it opens a second time");
    assert_eq!(contents(&log), first);
    Some(first)
}

/// File damage never changes an entry.
#[test]
fn fuzz_log_file() {
    let whole = example();
    // Leave out the unused zeros at the end of the segment, so that the mutations hit its contents. The extra bytes keep the
    // padding of the last frame, whose size is a multiple of 8.
    let used = whole.iter().rposition(|byte| *byte != 0).expect("frames") + 8;
    let good = open_twice(&whole).expect("good");
    let examples = [whole[..used].to_vec()];
    fuzz::run("log_file", &examples, fuzz::SHORT_RUN / 4, |input| {
        let mut bytes = input.to_vec();
        bytes.resize(SEGMENT_BYTES, 0);
        let Some((_, _, _, entries)) = open_twice(&bytes) else {
            return;
        };
        for entry in entries {
            // If the damage cuts off the truncation, the entries of term 1 that it discarded are still there.
            let earlier = self::entry(1, entry.id.index);
            assert!(good.3.contains(&entry) || entry == earlier, "{entry:?}");
        }
    });
}

/// The length-prefixed bodies of a file's batches, for the fuzzer to mutate. The other kind of frame, the seal, only shows that
/// the earlier frames were synced, and is left out.
fn bodies(whole: &[u8], nonce: &[u8; 16]) -> Vec<u8> {
    let mut to = Writer::new(SEGMENT_BYTES);
    let mut at = FRAMES_AT as usize;
    while let Some(frame) = frame::decode(&whole[at..], nonce) {
        at += frame.bytes;
        if frame.kind == Kind::Batch {
            to.bytes(frame.body);
        }
    }
    to.finish("bodies").expect("shorter than before")
}

/// The reverse of `bodies`: a segment with a valid frame for each body. It ends before a body that is malformed or does not fit,
/// or that is empty and the last one.
fn forged(header: &Header, bodies: &[u8]) -> Vec<u8> {
    let mut bytes = header.encode();
    bytes.resize(FRAMES_AT as usize, 0);
    let (mut from, mut chain, mut sequence) = (Reader::new(bodies), Chain::default(), 1);
    while let Ok(body) = from.bytes(SEGMENT_BYTES, "body") {
        let mut more = Vec::new();
        chain = frame::encode(
            &mut more,
            &header.nonce,
            Kind::Batch,
            sequence,
            &chain,
            &[body],
        );
        if from.is_empty() && body.is_empty() || bytes.len() + more.len() > SEGMENT_BYTES {
            break;
        }
        bytes.extend(more);
        sequence += 1;
    }
    bytes.resize(SEGMENT_BYTES, 0);
    bytes
}

/// Invalid records with valid checksums are either rejected or read safely.
#[test]
fn fuzz_log_records() {
    let whole = example();
    let disk = disk_with_segment(&whole);
    let header = Header::read(&disk, &settings(), FIRST_ID).expect("good");
    let bodies = bodies(&whole, &header.nonce);
    assert_eq!(
        open_twice(&forged(&header, &bodies)),
        open_twice(&whole),
        "rebuilding the frames must not change the log"
    );
    assert!(open_twice(&whole).is_some_and(|(.., entries)| entries.len() == 12));
    fuzz::run("log_records", &[bodies], fuzz::SHORT_RUN / 4, |input| {
        open_twice(&forged(&header, input));
    });
}

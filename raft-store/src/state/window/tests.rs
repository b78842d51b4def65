//! Tests which proposal results a window keeps, and its hash.
//!
//! Sequence numbers below a window's floor are stale: their results are forgotten.
//!
//! `raise` lifts the floor explicitly. `insert` lifts it as far as two limits require: the window spans at most `window_results`
//! sequence numbers, and its results cover at most `window_writes` writes. The result of a batch covers up to `batch_writes`.

use super::*;
use crate::state::test_random::Random;
use std::collections::BTreeMap;

const RUN: Incarnation = Incarnation(7);

fn written(revision: u64) -> Outcome {
    Outcome::Write(WriteOutcome::Written(Revision(revision)))
}

fn batch(revision: u64, writes: usize) -> Outcome {
    let outcome = WriteOutcome::Written(Revision(revision));
    Outcome::Batch(vec![outcome; writes].into())
}

/// A new window built from the same results. Its hash must equal the one that `window` has updated with each change.
fn rebuilt(window: &Window, limits: &Limits) -> Window {
    let mut other = Window::new(window.member, window.floor);
    for (sequence, outcome) in window.results() {
        other.insert(RUN, sequence, outcome.clone(), limits);
    }
    other
}

#[test]
fn a_window_keeps_the_results_from_its_floor_on() {
    for seed in 0..40 {
        let mut random = Random::new(seed);
        let limits = Limits {
            window_results: 1 + random.below(20) as usize,
            window_writes: 5 + random.below(20) as usize,
            ..Limits::format_1()
        };
        let mut window = Window::new(MemberId(1), 1);
        // The model is a plain map that applies the same limits. Some of the random numbers are below the floor.
        let (mut model, mut floor) = (BTreeMap::new(), 1);
        for at in 0..400 {
            let sequence = (floor + random.below(30)).saturating_sub(5);
            if random.below(4) == 0 {
                window.raise(RUN, sequence);
                floor = floor.max(sequence);
            } else {
                let known = match model.get(&sequence) {
                    _ if sequence < floor => Known::Stale,
                    Some(outcome) => Known::Stored(outcome),
                    None => Known::New,
                };
                assert_eq!(window.known(sequence), known);
                if known == Known::New {
                    let outcome = batch(at, random.below(6) as usize);
                    window.insert(RUN, sequence, outcome.clone(), &limits);
                    model.insert(sequence, outcome);
                    let results = limits.window_results as u64;
                    floor = floor.max((sequence + 1).saturating_sub(results));
                }
            }
            model = model.split_off(&floor);
            while model.values().map(Outcome::writes).sum::<usize>() > limits.window_writes {
                model.remove(&floor);
                floor += 1;
            }
            assert_eq!(window.floor(), floor);
            let results = window.results().map(|(at, outcome)| (at, outcome.clone()));
            assert!(results.eq(model.clone()));
            assert!(window.results.len() <= limits.window_results);
            let other = rebuilt(&window, &limits);
            assert_eq!(other, window);
            assert_eq!(
                other.hash(RUN),
                window.hash(RUN),
                "the incremental hash differs"
            );
        }
    }
}

#[test]
fn far_jumps_are_cheap_and_right() {
    let mut window = Window::new(MemberId(1), 1);
    let limits = Limits::format_1();
    window.insert(RUN, 5, written(1), &limits);
    window.insert(RUN, u64::MAX - 1, written(2), &limits);
    assert_eq!(window.known(5), Known::Stale);
    assert_eq!(window.known(u64::MAX - 1), Known::Stored(&written(2)));
    // `results` has an entry for each number from the floor on, even without a result. The jump must not allocate more of them
    // than `window_results`, which is 4,096.
    assert_eq!(window.results.len(), 4096);
    window.raise(RUN, u64::MAX);
    assert_eq!(window.known(u64::MAX - 1), Known::Stale);
    assert_eq!(window.known(u64::MAX), Known::New);
    let empty = Window::new(MemberId(1), u64::MAX);
    assert_eq!(window, empty);
    window.insert(RUN, u64::MAX, written(3), &limits);
    assert!(window.results().eq([(u64::MAX, &written(3))]));
}

/// Every batch has the maximum size, and `raise` is never called, so only `window_writes` limits the window's memory.
#[test]
fn results_of_large_batches_are_few() {
    let limits = Limits::format_1();
    let mut window = Window::new(MemberId(1), 1);
    for sequence in 1..=limits.window_results as u64 {
        window.insert(RUN, sequence, batch(sequence, limits.batch_writes), &limits);
    }
    let kept = limits.window_writes / limits.batch_writes;
    assert_eq!(window.results().count(), kept);
    // `window_writes` limits the memory only as long as the result of each write stays this small.
    assert_eq!(size_of::<WriteOutcome>(), 16);
    // A late result that does not fit is dropped at once, and its sequence number becomes stale. `nearly_full` lacks the batch at
    // its floor, and has one single write instead. When that batch arrives, the window is one write over the limit. It drops its
    // lowest result, which is the batch itself.
    let delayed_sequence = window.floor();
    let mut nearly_full = Window::new(MemberId(1), delayed_sequence);
    for (sequence, outcome) in window.results().skip(1) {
        nearly_full.insert(RUN, sequence, outcome.clone(), &limits);
    }
    nearly_full.insert(
        RUN,
        delayed_sequence + limits.window_results as u64 / 2,
        written(1),
        &limits,
    );
    nearly_full.insert(
        RUN,
        delayed_sequence,
        batch(1, limits.batch_writes),
        &limits,
    );
    assert_eq!(nearly_full.known(delayed_sequence), Known::Stale);
    assert_eq!(
        nearly_full.writes(),
        limits.window_writes - limits.batch_writes + 1
    );
}

#[test]
fn outcomes_round_trip() {
    let all = [
        WriteOutcome::Written(Revision(u64::MAX)),
        WriteOutcome::Conflict(None),
        WriteOutcome::Conflict(Some(Revision(3))),
        WriteOutcome::Refused(WriteRefusal::KeyBytes),
        WriteOutcome::Refused(WriteRefusal::ValueBytes),
        WriteOutcome::Refused(WriteRefusal::StoreBytes),
        WriteOutcome::Refused(WriteRefusal::OwnerDead),
    ];
    let mut outcomes = vec![Outcome::Nop, Outcome::TooLarge, Outcome::Batch(all.into())];
    outcomes.extend(all.map(Outcome::Write));
    outcomes.push(Outcome::Batch([all[0]; 512].into()));
    for outcome in outcomes {
        let mut to = Writer::new(OUTCOME_BYTES);
        outcome.encode(&mut to);
        let bytes = to.finish("outcome").expect("within its limit");
        let mut from = Reader::new(&bytes);
        assert_eq!(Outcome::decode(&mut from), Ok(outcome));
        assert_eq!(from.finish("outcome"), Ok(()));
        for cut in 0..bytes.len() {
            assert!(Outcome::decode(&mut Reader::new(&bytes[..cut])).is_err());
        }
    }
    // 4 is not a kind of outcome. 2 means a single write, but 7 is not a result of one.
    for unknown in [[4, 0], [2, 7]] {
        assert!(Outcome::decode(&mut Reader::new(&unknown)).is_err());
    }
}

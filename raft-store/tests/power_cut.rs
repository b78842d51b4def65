//! After power cuts, kills and disk errors, the log contains everything that it reported as durable, and nothing that was never
//! written.
//!
//! A test makes a sequence of calls, and applies each to a `Model` too, which is the expected content of the log. After the power
//! cut, the log must equal the model after some prefix of the calls that includes all acknowledged ones.
//!
//! The commit index is checked separately, because saving it causes no write of its own: it reaches the disk with the next call.
//! The log must therefore come back with the index that was current at the last acknowledged call, or with a later one.
//!
//! A *seal* marks the last frame as complete. Writes are queued until the test runs `jobs`.

#[path = "support/model.rs"]
mod model;
mod support;

use model::{Call, Model, call_log};
use raft_store::disk::{Fault, Keep, SimDisk};
use raft_store::log::{LogId, Settings};
use raft_store::random::{Random, Seeded};
use raft_store::simulation::seed_count;
use std::time::Duration;
use support::{Member, Outcome, disk, entry, id, is_durable, small, vote};

/// Calls made so far in the life of one log, over all its restarts.
struct History {
    /// The expected state after each number of calls.
    states: Vec<Model>,
    /// The outcomes of the calls since the last start.
    outcomes: Vec<Outcome>,
    /// The index in `states` of the state with which the log was last opened. All calls up to there count as acknowledged.
    calls_before_start: usize,
    /// The saved commit indexes, in order.
    saved_commits: Vec<Option<LogId>>,
    /// For each of `states`, the index in `saved_commits` of the commit index that was current when its call was made.
    commit_positions: Vec<usize>,
}

impl History {
    fn new() -> Self {
        Self {
            states: vec![Model::default()],
            outcomes: Vec::new(),
            calls_before_start: 0,
            saved_commits: vec![None],
            commit_positions: vec![0],
        }
    }

    fn latest(&self) -> &Model {
        self.states.last().expect("the first one is always there")
    }

    /// Makes a call. Returns `false` if the log has failed and refuses it.
    fn call(&mut self, member: &Member, call: &Call) -> bool {
        let Ok(outcome) = call_log(&member.log, call) else {
            return false;
        };
        let mut next = self.latest().clone();
        next.apply(call);
        self.push(next);
        self.outcomes.push(outcome);
        true
    }

    fn push(&mut self, state: Model) {
        self.states.push(state);
        self.commit_positions.push(self.saved_commits.len() - 1);
    }

    /// The number of calls up to the last acknowledged one.
    fn acknowledged_calls(&self) -> usize {
        let answered = self.outcomes.iter().rposition(is_durable);
        self.calls_before_start + answered.map_or(0, |last| last + 1)
    }

    fn settings(&self) -> Settings {
        let mut settings = small();
        settings.must_exist = true;
        settings.published = self.latest().published;
        settings
    }

    /// Returns the place of the log's commit index in `saved_commits`. Fails if it is not there, or is older than the one that
    /// was current at the last acknowledged call.
    fn find_saved_commit(&self, member: &Member) -> Result<usize, String> {
        let oldest = self.commit_positions[self.acknowledged_calls()];
        let committed = member.log.committed();
        let newer = (oldest..self.saved_commits.len()).rev();
        let mut matching =
            newer.filter(|commit_position| self.saved_commits[*commit_position] == committed);
        matching
            .next()
            .ok_or_else(|| format!("committed {committed:?}"))
    }

    /// Opens the log on `disk`, and returns it with the number of calls that survived: the longest prefix whose model matches.
    fn open_and_check(&self, disk: &SimDisk) -> Result<(Member, usize), String> {
        let acknowledged_calls = self.acknowledged_calls();
        let settings = self.settings();
        let published = settings.published;
        let member = Member::open(disk, settings).map_err(|error| error.to_string())?;
        let mut reason = String::new();
        for surviving_calls in (acknowledged_calls..self.states.len()).rev() {
            let mut state = self.states[surviving_calls].clone();
            state.open_with_snapshot(published);
            match state.compare(&member.log) {
                Ok(()) => {
                    return self
                        .find_saved_commit(&member)
                        .map(|_| (member, surviving_calls));
                }
                Err(what) => reason = what,
            }
        }
        Err(format!(
            "after {acknowledged_calls} answered of {} calls: {reason}",
            self.states.len() - 1
        ))
    }

    /// Continues the history from the first `surviving_calls` calls, and forgets the calls and commit indexes that were lost.
    /// Opening the log counts as one more call, because it applies the published snapshot even if the call for that was lost.
    fn restarted(&mut self, member: &Member, surviving_calls: usize) {
        let commit_position = self.find_saved_commit(member).expect("it was checked");
        let published = self.latest().published;
        self.states.truncate(surviving_calls + 1);
        self.saved_commits.truncate(commit_position + 1);
        self.commit_positions.truncate(surviving_calls + 1);
        self.commit_positions
            .iter_mut()
            .for_each(|position| *position = commit_position.min(*position));
        let mut reopened = self.latest().clone();
        reopened.open_with_snapshot(published);
        self.push(reopened);
        self.outcomes.clear();
        self.calls_before_start = self.states.len() - 1;
    }
}

fn append_call(model: &Model, term: u64, count: u64, bytes: usize) -> Call {
    let next = model.next();
    let entries = (next..next + count).map(|index| entry(term, index, bytes));
    Call::Append(entries.collect())
}

/// The calls of the exhaustive test: every kind, over a few segments.
fn script() -> Vec<Call> {
    let mut model = Model::default();
    let mut calls = Vec::new();
    let mut add = |model: &mut Model, call: Call| {
        model.apply(&call);
        calls.push(call);
    };
    add(&mut model, Call::Vote(vote(1)));
    for count in [1, 3, 2, 3] {
        let call = append_call(&model, 1, count, 250);
        add(&mut model, call);
    }
    add(&mut model, Call::Vote(vote(2)));
    for count in [3, 3] {
        let call = append_call(&model, 2, count, 250);
        add(&mut model, call);
    }
    add(&mut model, Call::Truncate(11));
    for count in [1, 3, 3, 3] {
        let call = append_call(&model, 3, count, 250);
        add(&mut model, call);
    }
    add(&mut model, Call::Snapshot(id(1, 8)));
    let call = append_call(&model, 3, 2, 250);
    add(&mut model, call);
    add(&mut model, Call::Snapshot(id(5, 40)));
    add(&mut model, Call::Vote(vote(5)));
    let call = append_call(&model, 5, 3, 250);
    add(&mut model, call);
    calls
}

/// Runs the script; two calls at a time are queued before the jobs run.
fn run_script(disk: &SimDisk) -> Option<(Member, History)> {
    let mut history = History::new();
    let member = Member::open(disk, small()).ok()?;
    for calls in script().chunks(2) {
        let accepted = calls.iter().all(|call| history.call(&member, call));
        member.jobs.run();
        if !accepted {
            break;
        }
    }
    Some((member, history))
}

/// The combinations of states in which a power cut can leave the unsynced writes, whose lengths are given. Each write is lost,
/// complete, or torn at one of a few places: near its start, in the middle, near its end, or at a multiple of 512 bytes. Of a
/// torn write, either the part before the cut survives (`First`) or the part after it (`AllBut`).
fn combinations(unsynced: &[usize]) -> Vec<Vec<Keep>> {
    let mut combinations: Vec<Vec<Keep>> = vec![Vec::new()];
    for length in unsynced {
        let mut keeps = vec![Keep::Nothing, Keep::Whole];
        let cuts = [8, 40, length / 2, length.saturating_sub(8), length & !511];
        for cut in cuts.into_iter().filter(|cut| (1..*length).contains(cut)) {
            keeps.extend([Keep::First(cut), Keep::AllBut(cut)]);
        }
        combinations = combinations
            .iter()
            .flat_map(|combination| {
                keeps
                    .iter()
                    .map(|keep| combination.iter().copied().chain([*keep]).collect())
            })
            .collect();
    }
    combinations
}

#[test]
fn power_cut_at_every_write() {
    let whole = disk(1);
    let (member, history) = run_script(&whole).expect("nothing fails");
    assert_eq!(
        history.acknowledged_calls(),
        script().len(),
        "all were answered"
    );
    let operations = member.disk.operations();
    let mut cuts = 0;
    for operation in 0..=operations {
        let disk = disk(1);
        disk.fail_at(operation, Fault::PowerCut);
        let Some((member, history)) = run_script(&disk) else {
            continue; // Before there was a log.
        };
        member.jobs.kill();
        let unsynced = disk.unsynced();
        // One frame or preallocation write, plus the seals of full segments.
        assert!(unsynced.len() <= 5, "{unsynced:?}");
        // Changes to file names can be unsynced too. The first `names_kept` of them survive.
        for names_kept in 0..=disk.unsynced_names() {
            for combination in combinations(&unsynced) {
                let disk_after_cut =
                    disk.after_power_cut(names_kept, &|change| combination[change]);
                let checked = history.open_and_check(&disk_after_cut);
                let (member, surviving_calls) = checked.unwrap_or_else(|what| {
                    panic!("operation {operation}, {names_kept}, {combination:?}: {what}")
                });
                check_accepts_appends(member, history.states[surviving_calls].clone(), &history);
                cuts += 1;
            }
        }
    }
    assert!(cuts > 1000, "{cuts} cuts");
}

/// Checks that a recovered log accepts new entries and stores them durably.
fn check_accepts_appends(member: Member, mut model: Model, history: &History) {
    let settings = history.settings();
    model.open_with_snapshot(settings.published);
    let call = append_call(&model, 9, 2, 100);
    let outcome = call_log(&member.log, &call).expect("the log accepts an append");
    member.jobs.run();
    assert!(is_durable(&outcome));
    model.apply(&call);
    member.jobs.kill();
    // This second cut loses all unsynced data, so the entries are found only if they were synced.
    let disk_after_cut = member.disk.after_power_cut(9, &|_| Keep::Nothing);
    let recovered = Member::open(&disk_after_cut, settings).expect("it opens");
    model
        .compare(&recovered.log)
        .expect("the log matches the model");
}

/// Runs a seeded sequence of calls, kills, power cuts and disk failures. Returns the number of
/// restarts, or an error that describes lost or invented data.
fn run_seed(seed: u64, steps: usize, sync_off: bool) -> Result<usize, String> {
    let random = Seeded::new(seed, "life");
    let disk = disk(seed);
    let mut history = History::new();
    let mut member = Member::open(&disk, small()).map_err(|error| error.to_string())?;
    if sync_off {
        disk.switch_sync_off();
    }
    if seed.is_multiple_of(2) {
        disk.set_sync_time(Duration::from_micros(100), Duration::from_millis(400));
    }
    let mut restarts = 0;
    for _ in 0..steps {
        if random.below(12) > 0 {
            let call = random_call(&random, history.latest());
            let _ = history.call(&member, &call);
            maybe_save_committed(&random, &member, &mut history);
            if random.below(3) > 0 {
                run_jobs(&random, &member);
            }
            continue;
        }
        if random.below(3) == 0 {
            let faults = [
                Fault::FailedSync,
                Fault::ShortWrite,
                Fault::Refused,
                Fault::PowerCut,
            ];
            let fault = faults[random.below(4) as usize];
            disk.fail_at(disk.operations() + random.below(6), fault);
            continue;
        }
        member.jobs.kill();
        drop(member);
        match random.below(3) {
            0 => disk.kill(),
            _ => disk.power_cut(),
        }
        disk.cancel_faults();
        let (opened, surviving_calls) = history.open_and_check(&disk)?;
        history.restarted(&opened, surviving_calls);
        member = opened;
        restarts += 1;
    }
    Ok(restarts)
}

/// Runs the log's jobs, either to completion or for a few steps.
fn run_jobs(random: &Seeded, member: &Member) {
    if random.below(4) > 0 {
        member.jobs.run();
        return;
    }
    for _ in 0..random.below(5) {
        member.jobs.step_once();
    }
}

fn maybe_save_committed(random: &Seeded, member: &Member, history: &mut History) {
    let next = history.latest().next();
    if next > 0 && random.below(4) == 0 {
        let chosen = history.latest().entries.get(&random.below(next));
        let committed = chosen.map(|entry| entry.id);
        history.saved_commits.push(committed);
        member.log.save_committed(committed);
    }
}

/// Draws a call that is valid in this state. `floor` is the first index that no snapshot covers. A snapshot usually ends at an
/// existing entry, and now and then beyond the log's end, like one that a lagging member receives.
fn random_call(random: &Seeded, model: &Model) -> Call {
    let term = model.vote.map_or(1, |vote| vote.term);
    let floor = model.published.map_or(0, |id| id.index + 1);
    let next = model.next();
    match random.below(20) {
        0..2 => Call::Vote(vote(term + 1)),
        2..4 if next > floor => Call::Truncate(floor + random.below(next - floor)),
        4..7 if next > floor => {
            let index = floor + random.below(next - floor);
            Call::Snapshot(model.entries[&index].id)
        }
        7 if random.below(4) == 0 => Call::Snapshot(id(term, next + random.below(30))),
        _ => {
            let count = 1 + random.below(4);
            append_call(model, term, count, random.below(200) as usize)
        }
    }
}

/// `SEEDS` overrides the number of seeds.
#[test]
fn random_lives() {
    let seeds = std::env::var("SEEDS").ok();
    let seeds: u64 = seeds.map_or(seed_count(300), |seeds| {
        seeds.parse().expect("SEEDS is a number")
    });
    let restarts: usize = (0..seeds)
        .map(|seed| run_seed(seed, 250, false).unwrap_or_else(|what| panic!("seed {seed}: {what}")))
        .sum();
    assert!(restarts as u64 > 6 * seeds, "{restarts} restarts");
}

/// Checks the test itself: nearly every seed detects a disk that only pretends to sync.
#[test]
fn without_syncs_it_is_noticed() {
    let detected = (0..50).filter(|seed| run_seed(*seed, 250, true).is_err());
    let detected = detected.count();
    assert!(detected >= 48, "{detected} of 50");
}

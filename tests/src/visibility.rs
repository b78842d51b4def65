//! The model test of who may see what (`docs/reference/who-sees-what.md`).
//!
//! A *life* is a random sequence of steps by six people on two hosts and a remote server. Each message and profile field gets a
//! unique text, its *value*. A *route* is a way of reading such values, for example a push notification or an export. After each
//! step, the test reads by the routes that the step can affect, and the model says for each reader and value whether it must, may
//! or must not appear.
//!
//! A failing life is *shrunk*: it is replayed with fewer steps for as long as it fails in the same way, and is then printed as a
//! story. Two failures count as the same if they have the same *sort*, which is the description of what is wrong, without names.
//!
//! `model.rs`, `rules.rs`, `past.rs`, `grants.rs` and `list.rs` are the specification, and share no code with the server.
//! `steps.rs` lists what people can do, and `routes.rs` how they can read. Lives share their servers, and use fresh names.

mod answers;
mod cast;
mod checks;
mod grants;
mod life;
mod list;
mod logins;
mod model;
mod past;
mod receivers;
mod routes;
mod rules;
mod site;
mod steps;
mod tally;
mod themes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::builder::PossibleValuesParser;
use futures_util::future::{join_all, try_join_all};
use raft_store::random::{Random as _, Seeded, SystemRandom};
use serde_json::{Value, json};

// The modules share one vocabulary, and import it from here.
use self::model::Verdict::{May, Must, MustNot};
use self::{
    cast::*, checks::*, grants::*, life::*, list::*, logins::*, model::*, past::*, receivers::*,
    routes::*, site::*, steps::*, tally::*, themes::*,
};
use crate::harness::Answer;
use crate::scripts::{client::Client, xml::Node};

/// How long a value that must appear may take. Only a failing life waits this long.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The same while a failure is shrunk, where a mistake only spoils the story.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(2);
/// Shrinking stops after this time, with the shortest story so far.
const SHRINK_TIME: Duration = Duration::from_secs(240);

/// Plays random lives against Eider, and checks who sees what. `EIDER_BINARY` selects another binary.
#[derive(clap::Parser)]
#[command(name = "visibility")]
pub struct Options {
    /// The seed of the first life; the next life has the next number. By default, a random one.
    #[arg(long)]
    seed: Option<u64>,
    /// The number of lives.
    #[arg(long, default_value_t = 10)]
    lives: u64,
    /// Start new lives for this many minutes, instead of a fixed number.
    #[arg(long, conflicts_with = "lives")]
    minutes: Option<u64>,
    /// The number of random steps in a life. The limit keeps each archive within one page.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u8).range(1..=150))]
    steps: u8,
    /// Run a cluster of this many members on PostgreSQL, instead of one server on SQLite.
    #[arg(long)]
    members: Option<u8>,
    /// Take only these kinds of step, separated by commas.
    #[arg(long, value_delimiter = ',', value_parser = kind_names())]
    only: Vec<String>,
    /// Leave out these kinds of step, so that a known fault does not hide others.
    #[arg(long, value_delimiter = ',', value_parser = kind_names(), hide_possible_values = true)]
    without: Vec<String>,
    /// Ignore faults on these routes or of these kinds of grant, for example Export or ApiToken.
    #[arg(long, value_delimiter = ',')]
    without_routes: Vec<String>,
    /// Read by every route after each step, not only by those that the step can affect.
    #[arg(long)]
    every_route: bool,
    /// Continue after a failure. Only the first failure of each sort is shrunk.
    #[arg(long)]
    keep_going: bool,
    /// Print a failing life as it is.
    #[arg(long)]
    no_shrink: bool,
    /// Also print the story of a life that passes.
    #[arg(long)]
    stories: bool,
}

fn kind_names() -> PossibleValuesParser {
    PossibleValuesParser::new(KINDS.iter().map(|kind| kind.name))
}

impl Options {
    fn allows(&self, kind: &Kind) -> bool {
        let is_in = |names: &[String]| names.iter().any(|name| name == kind.name);
        (self.only.is_empty() || is_in(&self.only)) && !is_in(&self.without)
    }
}

/// A life that has failed.
struct Failure {
    steps: Vec<Step>,
    story: String,
    /// The [`Violation::sort`], or `None` for an error of the test itself.
    sort: Option<String>,
}

/// Runs the test, and prints each failure as a story.
pub async fn run(options: Options) -> Result<()> {
    let first = options.seed.unwrap_or_else(|| SystemRandom.below(1 << 40));
    let mut site = Site::start(options.members).await?;
    site.unchecked_routes.clone_from(&options.without_routes);
    let began = Instant::now();
    let mut sorts = BTreeSet::new();
    let mut failed = Vec::new();
    let lives = options.minutes.map_or(options.lives, |_| u64::MAX);
    let minutes = options.minutes.unwrap_or(u64::MAX);
    for seed in first..first.saturating_add(lives) {
        let mut life = Life::begin(&site, TIMEOUT).await?;
        let outcome = live(&mut life, seed, &options).await;
        let seconds = began.elapsed().as_secs();
        let steps = life.steps.len();
        let reads = life.reads;
        let heading = format!("{seconds:>4} s: seed {seed}, {steps} steps, {reads} reads");
        if options.stories && outcome.is_ok() {
            println!("{INTRODUCTION}{}\n", life.story);
        }
        if let Some(mut failure) = conclude(life, outcome).await? {
            println!("{heading}: {}", failure.sort.as_deref().unwrap_or("error"));
            failed.push(seed);
            if failure.sort.is_some() && !options.no_shrink && sorts.insert(failure.sort.clone()) {
                failure = shrink(&site, failure).await?;
            }
            println!("{}\n", failure.story);
        } else {
            println!("{heading}: passed");
        }
        if began.elapsed().as_secs() / 60 >= minutes || !(failed.is_empty() || options.keep_going) {
            break;
        }
    }
    site.tally.lock().print();

    let advice = "repeat one with --lives 1 --seed SEED";
    ensure!(failed.is_empty(), "the seeds {failed:?} failed; {advice}");
    Ok(())
}

/// Draws and takes the steps of one life.
async fn live(life: &mut Life<'_>, seed: u64, options: &Options) -> Result<()> {
    let random = Seeded::new(seed, "visibility");
    life.reads_everything = options.every_route;
    // Every life begins by creating a room on each host.
    for step in opening(&random) {
        life.take(step).await?;
    }
    take_allowed(life, first_deletion(&random), options).await?;
    for phase in phases(seed, options) {
        play(life, &phase, &random, options).await?;
    }
    // A life ends with a message to each room, and with everybody logging in to fetch offline messages.
    take_allowed(life, closing(&random), options).await?;
    life.check_end().await
}

async fn take_allowed(
    life: &mut Life<'_>,
    steps: impl IntoIterator<Item = Step>,
    options: &Options,
) -> Result<()> {
    for step in steps {
        if options.allows(step.kind) {
            life.take(step).await?;
        }
    }
    Ok(())
}

/// Draws and takes the steps of one phase. Follow-ups count towards its length.
async fn play(
    life: &mut Life<'_>,
    phase: &Phase,
    random: &Seeded,
    options: &Options,
) -> Result<()> {
    ensure!(!phase.kinds.is_empty(), "the options leave no kind of step");
    let length = usize::from(options.steps).div_ceil(PHASES);
    let start = life.steps.len();

    // The draws are limited, because a phase can run out of possible steps.
    for _ in 0..length * 10 {
        let kind = phase.kinds[random.below(phase.kinds.len() as u64) as usize];
        try_kind(life, kind, phase.room, random, options).await?;
        if life.steps.len() >= start + length {
            break;
        }
    }

    // Add the kinds of the theme that chance has left out.
    for name in phase.theme.split(' ') {
        let is_taken = life.steps.iter().any(|step| step.kind.name == name);
        if !is_taken && let Some(kind) = phase.kinds.iter().find(|kind| kind.name == name) {
            try_kind(life, kind, phase.room, random, options).await?;
        }
    }
    Ok(())
}

/// Takes one step of a kind, preferably in `room`. Most draws make no sense, such as leaving a room that one is not in.
async fn try_kind(
    life: &mut Life<'_>,
    kind: &'static Kind,
    room: RoomId,
    random: &Seeded,
    options: &Options,
) -> Result<()> {
    let start = life.steps.len();
    for attempt in 0..20 {
        let mut step = Step::draw(kind, random);
        if attempt < 15 {
            step.room = room;
        }

        // Preparations that lead nowhere must not fill the life.
        if life.steps.len() < start + 4 {
            let steps = preparations(step, &life.model, random);
            take_allowed(life, steps, options).await?;
        }
        if life.take(step).await? {
            return take_allowed(life, follow_ups(step, random), options).await;
        }
    }
    Ok(())
}

/// Writes the story of a failure, and cleans up.
async fn conclude(life: Life<'_>, outcome: Result<()>) -> Result<Option<Failure>> {
    let failure = outcome.err().map(|error| Failure {
        steps: life.steps.clone(),
        story: format!("{INTRODUCTION}{}\nThen: {error:#}", life.story),
        sort: error.downcast().ok().map(|found: Violation| found.sort),
    });
    let story = failure.as_ref().map_or("", |failure| &failure.story);
    life.clean_up().await.context(story.to_owned())?;
    Ok(failure)
}

/// Removes ever shorter runs of steps while the life still fails in the same way (delta debugging).
///
/// A property-testing library would also simplify each step's arguments, with thousands of replays. Here a replay takes
/// seconds, and steps that have lost their precondition are skipped, so a few dozen replays leave a short story.
async fn shrink(site: &Site, mut best: Failure) -> Result<Failure> {
    let began = Instant::now();
    let mut length = best.steps.len().div_ceil(2);
    let sort = best.sort.clone().unwrap_or_default();
    // A sort ends with the name of its route, if it has one. These routes are slow, so a replay runs `check_end`, which
    // reads them completely, only if the failure was on one of them.
    let needs_end = ["Push", "Hook", "Export", "Download"]
        .iter()
        .any(|route| sort.ends_with(route));
    while length > 0 {
        let mut end = best.steps.len();
        let before = best.steps.len();
        while end > 0 && began.elapsed() < SHRINK_TIME {
            let start = end.saturating_sub(length);
            let fewer = [&best.steps[..start], &best.steps[end..]].concat();
            let mut life = Life::begin(site, REPLAY_TIMEOUT).await?;
            let outcome = replay(&mut life, fewer, needs_end).await;
            let failure = conclude(life, outcome).await?;
            best = failure.filter(|new| new.sort == best.sort).unwrap_or(best);
            end = start.min(best.steps.len());
        }
        // Removing one step can make another one needless.
        if length > 1 || best.steps.len() == before {
            length /= 2;
        }
    }
    Ok(best)
}

async fn replay(life: &mut Life<'_>, steps: Vec<Step>, needs_end: bool) -> Result<()> {
    for step in steps {
        life.take(step).await?;
    }
    match needs_end {
        true => life.check_end().await,
        false => life.read(Topic::All).await,
    }
}

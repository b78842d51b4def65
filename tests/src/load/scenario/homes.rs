//! Measures the cost of traffic between a cluster's members, and how throughput scales with their number.
//!
//! Every client connects to its home; the scenario `hop` measures clients that connect to another member.
//! Accounts are hashed to homes, so a cluster gets several times as many accounts as are needed, and the test picks those
//! that have the homes it wants.
//!
//! For chat and for a room, the report gets two rows. In the baseline, `one home`, the people who talk to each other share a
//! home. In the row `eider`, they have different homes. Presence has only the second row. These costs are measured without and
//! with *mirrors*, the copies of sessions on other members that let clients resume after a failover.

pub mod crowds;
pub mod nodes;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};

use super::chat::{Chat, Pace};
use super::{Run, failed, fanout, presence, room};
use crate::load::client::{Features, login_each};
use crate::load::connection::Connection;
use crate::load::measure::{Meter, Subject, Workers, measure_for};
use crate::load::report::Row;
use crate::load::server::{Archive, Members, Plan, ROOMS, Rosters};
use crate::load::shares::Shares;

/// The label of the baseline's rows.
const ONE_HOME: &str = "one home";
/// The cluster sizes whose throughput is measured.
const CLUSTER_SIZES: [u8; 3] = [1, 3, 6];
/// The fraction of a core that each member may use.
const CORE_SHARE: f64 = 0.08;
/// Chatting pairs per member, so that the load on each member is the same at every size.
const PAIRS: usize = 36;
/// Messages in flight per pair.
const WINDOW: u32 = 8;
/// Occupants of the room.
const OCCUPANTS: usize = 200;
/// How often each of the two rooms is measured in `alternate`.
const TURNS: u32 = 9;
/// Contacts of the account that changes its status.
const CONTACTS: u32 = 300;
const LOGIN_TIMEOUT: Duration = Duration::from_secs(300);

fn row_name(what: &str, mirrors: bool) -> String {
    format!(
        "{what} between homes, {}",
        if mirrors { "mirrors" } else { "no mirrors" }
    )
}

/// The name of the throughput row for this number of CPU-limited members.
fn throughput_row_name(members: u8, within_homes: bool) -> String {
    let who = if within_homes {
        "within homes"
    } else {
        "of anybody"
    };
    format!("archived chat {who}, {members} members with {CORE_SHARE} of a core each")
}

/// Measures the costs without and with mirrors, and then the throughput of CPU-limited members.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for mirrors in [false, true] {
        if let Err(error) = costs(run, mirrors).await {
            failed("homes", "eider", &error);
        }
    }
    for members in CLUSTER_SIZES {
        if let Err(error) = measure_throughput(run, members).await {
            failed("limited members", "eider", &error);
        }
    }
    Ok(())
}

/// A cluster with a pool of unused accounts.
struct Homes {
    members: Members,
    /// The unused accounts of each home.
    unused: Vec<Vec<u32>>,
}

impl Homes {
    async fn start(run: &Run<'_>, plan: &Plan, count: u8, mirrors: bool) -> Result<Homes> {
        let members = Members::start_balanced(run.site, plan, count, mirrors).await?;
        let unused = members.accounts_by_home(plan.accounts).await?;
        Ok(Homes { members, unused })
    }

    /// Logs in the last unused account of each given home, whose index is taken modulo the number of members. Returns the JIDs
    /// and connections.
    async fn log_in(
        &mut self,
        homes: impl Iterator<Item = usize>,
    ) -> Result<Vec<(String, Connection)>> {
        let mut wanted = Vec::new();
        for home in homes {
            let home = home % self.unused.len();
            wanted.push((home, self.unused[home].pop().context("too few accounts")?));
        }
        self.log_in_all(&wanted).await
    }

    async fn log_in_all(&self, wanted: &[(usize, u32)]) -> Result<Vec<(String, Connection)>> {
        let at = |&(home, account): &(usize, u32)| (self.members.clients_at(home), account);
        let accounts: Vec<_> = wanted.iter().map(at).collect();
        login_each(&accounts, Features::ALL, LOGIN_TIMEOUT).await
    }

    /// Measures chat after a warm-up. `homes` has the home of each person, and two consecutive people are a pair.
    async fn chat(
        &mut self,
        run: &Run<'_>,
        homes: impl Iterator<Item = usize>,
        pace: Pace,
        row: Row,
    ) -> Result<Row> {
        let mut chat = Chat::between(self.log_in(homes).await?, pace)?;
        let mut subject = Subject::Members(&self.members);
        let (warm_up, time) = run.options.timing();
        chat.measure_for(&mut subject, warm_up, Row::default())
            .await?;
        let before = self.members.bytes_between_homes().await?;
        let row = chat.measure_for(&mut subject, time, row).await?;
        self.note_bytes_per_operation(row, before, time).await
    }

    /// Prepares broadcasts from the first client to the others. They run only while they are
    /// measured.
    fn broadcast(
        self,
        clients: Vec<Connection>,
        broadcast: fanout::Broadcast,
    ) -> Result<Broadcasting> {
        let (meter, mut workers) = (Arc::<Meter>::default(), Workers::new());
        meter.set_paused(true);
        fanout::begin(&mut workers, &meter, clients, broadcast)?;
        Ok(Broadcasting {
            workers,
            meter,
            homes: self,
        })
    }

    /// Adds to a row's note how many bytes the members sent each other per operation. `before` is their total at the start of the
    /// measurement, and `time` its length.
    async fn note_bytes_per_operation(&self, row: Row, before: f64, time: Duration) -> Result<Row> {
        let bytes = self.members.bytes_between_homes().await? - before;
        let done = row.per_second.unwrap_or_default() * time.as_secs_f64();
        let note = format!(
            "{} {:.0} bytes between homes",
            row.note,
            bytes / done.max(1.0)
        );
        Ok(row.note(note.trim()))
    }
}

/// A cluster in which one client broadcasts to many.
struct Broadcasting {
    workers: Workers,
    meter: Arc<Meter>,
    homes: Homes,
}

impl Broadcasting {
    /// Measures for `time` after a warm-up.
    async fn measure(&mut self, (warm_up, time): (Duration, Duration), row: Row) -> Result<Row> {
        let (members, meter) = (&self.homes.members, &self.meter);
        let (mut subject, workers) = (Subject::Members(members), &mut self.workers);
        meter.set_paused(false);
        measure_for(&mut subject, warm_up, meter, workers, Row::default()).await?;
        let before = members.bytes_between_homes().await?;
        let row = measure_for(&mut subject, time, meter, workers, row).await?;
        meter.set_paused(true);
        self.homes.note_bytes_per_operation(row, before, time).await
    }
}

fn connections(clients: Vec<(String, Connection)>) -> Vec<Connection> {
    clients
        .into_iter()
        .map(|(_, connection)| connection)
        .collect()
}

/// Adds the rows of messages, a room and presence.
async fn costs(run: &mut Run<'_>, mirrors: bool) -> Result<()> {
    let people = 2 * run.options.pairs as usize;
    let plan = Plan {
        archive: Archive::On,
        ..Plan::accounts(8 * people as u32 + 8 * OCCUPANTS as u32)
    };
    let mut homes = Homes::start(run, &plan, 3, mirrors).await?;
    // First as fast as the cluster allows, with a fixed number of messages in flight, and then at 1,000 messages per second.
    for pace in [Pace::Closed(run.options.window), Pace::Rate(1_000)] {
        let what = row_name(&format!("archived chat, {},", pace.name()), mirrors);
        // `run_length` consecutive people get the same home. With 2, the two people of a pair share one, and with 1 they do not.
        for (who, run_length) in [(ONE_HOME, 2), ("eider", 1)] {
            let places = (0..people).map(|person| person / run_length);
            let row = homes.chat(run, places, pace, Row::new(&what, who)).await?;
            run.report.add(row);
        }
    }
    let plan = Plan {
        accounts: 4 * OCCUPANTS as u32,
        ..plan
    };
    // Two clusters now run side by side. In the new one, the room's occupants are spread over all members. In the one that was
    // used for chat, they are all at the room's home.
    let spread = fill_room(Homes::start(run, &plan, 3, mirrors).await?, 1).await?;
    let rooms = [fill_room(homes, 0).await?, spread];
    let what = row_name("delivery in a room of 200", mirrors);
    for row in alternate(run, rooms, &what).await? {
        run.report.add(row);
    }
    let row = Row::new(row_name("presence delivery", mirrors), "eider");
    let row = presence_delivery(run, CONTACTS, mirrors, row).await?;
    run.report.add(row);
    Ok(())
}

/// Measures the room on one home and the spread room in turns, because a shared machine's speed varies. Each turn gives the ratio
/// of their CPU times per delivery. Returns the two rows of the turn with the median ratio, and notes the ratios' range.
async fn alternate(run: &Run<'_>, mut both: [Broadcasting; 2], what: &str) -> Result<[Row; 2]> {
    let (warm_up, time) = run.options.timing();
    let mut turns = Vec::new();
    let timing = (warm_up / TURNS, time * 2 / TURNS);
    for _ in 0..TURNS {
        let one_home = both[0].measure(timing, Row::new(what, ONE_HOME)).await?;
        turns.push([
            one_home,
            both[1].measure(timing, Row::new(what, "eider")).await?,
        ]);
    }
    let ratio = |[one_home, spread]: &[Row; 2]| {
        spread.server_us.unwrap_or_default() / one_home.server_us.unwrap_or_default()
    };
    turns.sort_by(|a, b| ratio(a).total_cmp(&ratio(b)));
    let (least, most) = (ratio(&turns[0]), ratio(&turns[turns.len() - 1]));
    let [one_home, spread] = turns.swap_remove(turns.len() / 2);
    let note = format!(
        "{}; {TURNS} turns from {least:.2} to {most:.2} times",
        spread.note
    );
    Ok([one_home, spread.note(note)])
}

/// Fills a room. The first occupant shares the room's home, and each next one's home is `step`
/// members further.
async fn fill_room(mut homes: Homes, step: usize) -> Result<Broadcasting> {
    let home = homes.members.homes_of(&[format!("r0@{ROOMS}")]).await?[0];
    let clients = homes
        .log_in((0..OCCUPANTS).map(|occupant| home + occupant * step))
        .await?;
    let (clients, _) = room::enter(connections(clients), 0, &room::ROLES, OCCUPANTS as u32).await?;
    homes.broadcast(clients, room::BROADCAST)
}

/// One account broadcasts presence to its contacts on all members.
async fn presence_delivery(run: &Run<'_>, contacts: u32, mirrors: bool, row: Row) -> Result<Row> {
    let plan = Plan {
        rosters: Rosters::Star,
        ..Plan::accounts(contacts + 1)
    };
    let homes = Homes::start(run, &plan, 3, mirrors).await?;
    let by_home = homes.unused.iter().enumerate();
    let mut all: Vec<_> = by_home
        .flat_map(|(home, accounts)| accounts.iter().map(move |account| (home, *account)))
        .collect();
    // The first client broadcasts. That must be account 0, which `Rosters::Star` makes a contact of all others.
    all.sort_by_key(|(_, account)| *account);
    let clients = connections(homes.log_in_all(&all).await?);
    let mut broadcasting = homes.broadcast(clients, presence::BROADCAST)?;
    broadcasting.measure(run.options.timing(), row).await
}

/// Measures the throughput of `count` members, each limited to a fraction of a core.
async fn measure_throughput(run: &mut Run<'_>, count: u8) -> Result<()> {
    let members = usize::from(count);
    let people = 2 * PAIRS * members;
    let plan = Plan {
        archive: Archive::On,
        ..Plan::accounts(4 * people as u32)
    };
    let mut homes = Homes::start(run, &plan, count, false).await?;
    let _shares = Shares::limit(homes.members.processes(), CORE_SHARE)?;
    // Person `2 * n` sends to the next person. With `m` members, their homes are `n % m` and `n / m % m`, so each home sends
    // equally often to every home, including itself.
    let any_home = move |person: usize| {
        if person.is_multiple_of(2) {
            person / 2
        } else {
            person / 2 / members
        }
    };
    for within_homes in [true, false] {
        let places = (0..people).map(|person| {
            if within_homes {
                person / 2
            } else {
                any_home(person)
            }
        });
        let row = Row::new(throughput_row_name(count, within_homes), "eider");
        let row = homes.chat(run, places, Pace::Closed(WINDOW), row).await?;
        run.report.add(row);
    }
    Ok(())
}

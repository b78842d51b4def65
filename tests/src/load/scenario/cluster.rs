//! Measures the recommended deployment: three members on PostgreSQL behind a load balancer, with the archive on. It is compared
//! with an ejabberd cluster, with another build of Eider, and with a baseline.
//!
//! A `Row` is one line of the report: the results of one server under one load. The load is either pairs of clients, of which one
//! sends to the other, or a single room.
//!
//! The *baseline* estimates the cost of the same work without an XMPP server, in two separate measurements. A TLS relay only
//! copies the clients' bytes, and a helper process inserts archive rows directly into PostgreSQL. The helper uses the *batch*
//! size, the average number of messages per commit, that Eider has just reached under the same load.

pub mod deployment;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};

use self::deployment::{Counters, Deployment, Place};
use super::chat::{Chat, Pace};
use super::fanout::{self, Broadcast};
use super::{Run, failed, room};
use crate::load::baseline::echo::Echo;
use crate::load::baseline::insert;
use crate::load::client::{Features, login_each};
use crate::load::connection::{Connection, connect};
use crate::load::measure::{Meter, Subject, Workers, measure_for};
use crate::load::report::Row;
use crate::load::server::Kind;

const OCCUPANTS: u32 = 400;
const RELAY: &str = "bare relay";
/// The relay and the inserts together.
const BASELINE: &str = "bare baseline";

/// Which rows are measured.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Options of the scenario cluster")]
pub struct ClusterOptions {
    /// The rows: messages per second, `saturation` or `room`.
    #[arg(long, value_delimiter = ',', value_parser = Load::parse, default_value = "200,1000,saturation,room")]
    rows: Vec<Load>,
    /// Whether the clients use stream management.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "off,on")]
    stream_management: Vec<StreamManagement>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum StreamManagement {
    Off,
    On,
}

/// What the clients do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Load {
    /// The pairs send this total number of messages per second, evenly spaced.
    Rate(u32),
    /// Each pair sends its next message when the last has arrived.
    Saturation,
    /// One occupant sends its next message when all have received the last, or with `--window` an earlier one.
    Room,
}

impl Load {
    fn parse(text: &str) -> Result<Self, String> {
        match (text, text.parse::<u32>()) {
            ("saturation", _) => Ok(Self::Saturation),
            ("room", _) => Ok(Self::Room),
            (_, Ok(rate @ 1..)) => Ok(Self::Rate(rate)),
            _ => Err("expected messages per second, `saturation` or `room`".to_owned()),
        }
    }

    /// The pace of the pairs; `None` for the room.
    fn pace(self, run: &Run<'_>) -> Option<Pace> {
        match self {
            Self::Rate(rate) => Some(Pace::Rate(rate)),
            Self::Saturation => Some(Pace::Closed(run.options.window)),
            Self::Room => None,
        }
    }

    /// The deliveries of each message.
    fn deliveries(self) -> u32 {
        match self {
            Self::Room => OCCUPANTS - 1,
            _ => 1,
        }
    }

    fn name(self, management: StreamManagement) -> String {
        let what = match self {
            Self::Rate(rate) => format!("{rate} msg/s"),
            Self::Saturation => "saturation".to_owned(),
            Self::Room => format!("room of {OCCUPANTS}"),
        };
        match management {
            StreamManagement::Off => format!("cluster, {what}"),
            StreamManagement::On => format!("cluster, {what}, stream management"),
        }
    }
}

/// Each chosen row on a fresh cluster of each server, and then its baseline.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let options = run.options.cluster.clone();
    for &management in &options.stream_management {
        for &load in &options.rows {
            let (name, mut batch) = (load.name(management), None);
            for kind in run.options.kinds() {
                match run_row(run, kind, load, management).await {
                    Ok(row) => {
                        if kind == Kind::Eider {
                            batch = row.batch;
                        }
                        run.report.add(row);
                    }
                    Err(error) => failed(&name, kind.name(), &error),
                }
            }
            if let Some(batch) = batch.filter(|_| !run.options.without_baseline)
                && let Err(error) = baseline(run, &name, load, batch).await
            {
                failed(&name, BASELINE, &error);
            }
        }
    }
    Ok(())
}

/// Clients that are sending.
enum Traffic {
    Chat(Chat),
    Room(Arc<Meter>, Workers),
}

impl Traffic {
    async fn begin(
        clients: Vec<(String, Connection)>,
        pace: Option<Pace>,
        window: u32,
    ) -> Result<Self> {
        if let Some(pace) = pace {
            return Ok(Self::Chat(Chat::between(clients, pace)?));
        }
        let connections = clients.into_iter().map(|(_, one)| one).collect();
        let (inside, _) = room::enter(connections, 0, &room::ROLES, OCCUPANTS).await?;
        Self::room(inside, window)
    }

    fn room(occupants: Vec<Connection>, window: u32) -> Result<Self> {
        let (meter, mut workers) = (Arc::<Meter>::default(), Workers::new());
        let broadcast = Broadcast {
            window,
            ..room::BROADCAST
        };
        fanout::begin(&mut workers, &meter, occupants, broadcast)?;
        Ok(Self::Room(meter, workers))
    }

    async fn measure_for(
        &mut self,
        mut subject: Subject<'_>,
        time: Duration,
        row: Row,
    ) -> Result<Row> {
        match self {
            Self::Chat(chat) => chat.measure_for(&mut subject, time, row).await,
            Self::Room(meter, workers) => {
                measure_for(&mut subject, time, meter, workers, row).await
            }
        }
    }
}

/// Measures one load on a fresh cluster of one kind of server, after a warm-up whose results are discarded.
async fn run_row(
    run: &Run<'_>,
    kind: Kind,
    load: Load,
    management: StreamManagement,
) -> Result<Row> {
    // A client's *place* is the member that it connects to, and the member that is its account's home. With `at_home`, every
    // client connects to its home, so that no connection is forwarded.
    let mut places = match load {
        Load::Room => deployment::occupants(OCCUPANTS),
        _ => deployment::pairs(run.options.pairs),
    };
    if run.options.at_home {
        places = places.into_iter().map(Place::at_home).collect();
    }
    let (mut cluster, accounts) = Deployment::start(run.site, kind, &places).await?;
    let enable = Features {
        management: management == StreamManagement::On,
        carbons: true,
    };
    let mut clients = login_each(&accounts, enable, room::SETUP_TIMEOUT).await?;
    for (_, connection) in &mut clients {
        // Phones and browsers request an acknowledgement for each message, to show that it was sent.
        connection.stanzas_per_request = 1;
    }
    let mut traffic = Traffic::begin(clients, load.pace(run), run.options.window).await?;
    let (warm_up, time) = run.options.timing();
    traffic
        .measure_for(cluster.subject(), warm_up, Row::default())
        .await?;
    let (processes, database) = (cluster.processes(), cluster.database(run.site)?);
    eprintln!("measuring processes {processes} on {database}");
    let before = cluster.counters(run.site).await?;
    let row = Row::new(load.name(management), kind.name());
    let row = traffic.measure_for(cluster.subject(), time, row).await?;
    let after = cluster.counters(run.site).await?;
    with_counters(row, &before, &after, load.deliveries())
}

/// Adds to a row the bytes between members per delivery, the bytes of PostgreSQL's write-ahead log (WAL) per message, and the
/// messages per commit. `deliveries` is the number of recipients of each message.
fn with_counters(row: Row, before: &Counters, after: &Counters, deliveries: u32) -> Result<Row> {
    let rate = row.per_second.filter(|rate| *rate > 0.0);
    let delivered = rate.context("nothing was delivered")? * (after.at - before.at).as_secs_f64();
    let (messages, commits) = (
        delivered / f64::from(deliveries),
        after.commits - before.commits,
    );
    anyhow::ensure!(commits > 0.0, "nothing was archived");
    let wal = (after.wal_bytes - before.wal_bytes) / messages;
    let note = format!("{wal:.0} B of WAL per message {}", row.note);
    let bytes = (after.bytes - before.bytes) / delivered;
    Ok(Row {
        batch: Some(messages / commits),
        ..row.value(bytes, "B between members;").note(note.trim())
    })
}

/// The same clients and pace, through a relay that only copies bytes.
async fn relayed(run: &Run<'_>, name: &str, pace: Option<Pace>) -> Result<Row> {
    // The relay copies bytes within groups of `group` connections: each pair, or the whole room. There are `count` clients.
    let (group, count) = match pace {
        Some(_) => (2, 2 * run.options.pairs),
        None => (OCCUPANTS, OCCUPANTS),
    };
    let (relay, endpoint) = Echo::start_relay(run.site, group).await?;
    let mut clients = Vec::new();
    for index in 0..count {
        let jid = format!("u{index}@{}", endpoint.host);
        clients.push((jid, connect(&endpoint, index).await?));
    }
    let mut traffic = match pace {
        Some(pace) => Traffic::Chat(Chat::between(clients, pace)?),
        None => Traffic::room(
            clients.into_iter().map(|(_, one)| one).collect(),
            run.options.window,
        )?,
    };
    let (warm_up, time) = run.options.timing();
    traffic
        .measure_for(Subject::Echo(&relay), warm_up, Row::default())
        .await?;
    let row = Row::new(name, RELAY).note("one tokio-rustls process, no XML, no acknowledgements");
    traffic.measure_for(Subject::Echo(&relay), time, row).await
}

/// Adds the rows of the relay, of the inserts with `batch` messages per commit, and of both together.
async fn baseline(run: &mut Run<'_>, name: &str, load: Load, batch: f64) -> Result<()> {
    let pace = load.pace(run);
    let relayed = relayed(run, name, pace).await?;
    // Without a fixed rate, the helper gets 0, and inserts as fast as it can.
    let rate = pace.and_then(|pace| pace.rate()).unwrap_or(0);
    let inserted = insert::measure(run.site, name, batch, run.options.seconds, rate).await?;
    // The relay's CPU time is per delivery, but that of the inserts is per message. A room stores a message once for all its
    // deliveries, so the time of the inserts is divided before the two are added.
    let per_delivery = |us: Option<f64>| us.map(|us| us / f64::from(load.deliveries()));
    let both = Row {
        server_us: relayed
            .server_us
            .zip(per_delivery(inserted.server_us))
            .map(|(a, b)| a + b),
        database_us: per_delivery(inserted.database_us),
        ..Row::new(name, BASELINE).note("the relay and the inserts together")
    };
    for row in [relayed, inserted, both] {
        run.report.add(row);
    }
    Ok(())
}

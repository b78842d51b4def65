//! Stops, crashes, adds and pins, one disturbance at a time.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::try_join_all;
use raft_store::random::{Random as _, Seeded};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};

use super::{Site, group, model};
use crate::harness::Cluster;
use crate::harness::postgres::Postgres;
use crate::load::server::HOST;
use crate::loss::run::Options;
use crate::loss::{members, scale};

/// The members that are there all the time. One more joins now and then.
const MEMBERS: usize = 3;
/// The time between two disturbances, in which sessions get new mirrors. A crash before that would be a second failure.
const CALM: Duration = Duration::from_secs(3);
/// The rooms and accounts that are pinned together, and how often that is repeated.
const PINS: u64 = 4;
const PIN_ROUNDS: u32 = 4;

/// What happens to the cluster while the groups take their steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Disturbance {
    /// A member stops cleanly, and starts again.
    Stop,
    /// A member is killed, and starts again.
    Kill,
    /// A member is frozen until the others have taken over.
    Freeze,
    /// A member joins, and is removed again.
    Join,
    /// Rooms and accounts are pinned to other members, and unpinned.
    Pin,
    /// Pins are removed while their slots move.
    CancelledPin,
}

pub struct Disturber {
    pub cluster: Cluster,
    kinds: Vec<Disturbance>,
    group_count: u32,
    random: Seeded,
}

impl Disturber {
    pub fn start(options: &Options) -> Result<Disturber> {
        let database = Postgres::start(&["fsync=off", "max_connections=300"])?;
        // Groups change their rooms far more often than people do.
        let config = members::config(options, HOST)
            .replace("rooms = {", "rooms = { changes_per_minute = 10000");
        let disturber = Disturber {
            cluster: Cluster::plan(Arc::new(database), MEMBERS as u8 + 1, &config)?,
            kinds: options.disturbances.clone(),
            group_count: options.group_count,
            random: options.random("disturbances"),
        };

        let first: Vec<usize> = (0..MEMBERS).collect();
        first.iter().for_each(|member| disturber.reseed(*member));
        disturber.cluster.run(&first)?;
        disturber.await_recovery()?;
        Ok(disturber)
    }

    /// Gives a member's next process other pause points.
    fn reseed(&self, member: usize) {
        let seed = ("EIDER_PAUSE_SEED", self.random.u64().to_string());
        self.cluster.members[member].environment(vec![seed]);
    }

    fn await_recovery(&self) -> Result<()> {
        self.cluster.await_keeper()?;
        self.cluster.await_balanced()?;
        self.cluster.wait_until_fault_tolerant()
    }

    /// Goes through all kinds in a random order until `time` is up, but at least once. Returns the number of disturbances.
    pub async fn run(&self, site: &Site, time: Duration) -> Result<usize> {
        let began = Instant::now();
        let mut count = 0;
        let mut round = Vec::new();
        sleep(CALM).await;

        while count < self.kinds.len() || began.elapsed() < time {
            if round.is_empty() {
                round.clone_from(&self.kinds);
            }
            let kind = round.swap_remove(self.random.below(round.len() as u64) as usize);
            let member = self.random.below(MEMBERS as u64) as usize;
            println!("{} {kind:?}, member {member}", site.timeline.stamp());

            let disturbed = self.disturb(site, kind, member).await;
            disturbed.with_context(|| format!("{kind:?}, member {member}"))?;
            block_in_place(|| self.await_recovery())?;
            site.timeline.end_outage(self.cluster.running());
            count += 1;
            sleep(CALM).await;
        }
        Ok(count)
    }

    async fn disturb(&self, site: &Site, kind: Disturbance, member: usize) -> Result<()> {
        let cluster = &self.cluster;
        let timeline = &site.timeline;
        self.reseed(member);
        match kind {
            Disturbance::Stop => {
                timeline.begin_outage(member, false);
                block_in_place(|| members::restart(cluster, member))
            }
            Disturbance::Kill => {
                timeline.begin_outage(member, true);
                block_in_place(|| members::kill_and_restart(cluster, &[member]))
            }
            Disturbance::Freeze => {
                let keeper = block_in_place(|| cluster.await_keeper())?;
                timeline.begin_outage(keeper, true);
                block_in_place(|| members::freeze(cluster, keeper))
            }
            Disturbance::Join => {
                self.reseed(MEMBERS);
                block_in_place(|| cluster.run(&[MEMBERS]).and_then(|()| self.await_recovery()))?;
                timeline.begin_outage(MEMBERS, false);
                scale::retire(cluster, MEMBERS).await
            }
            Disturbance::Pin => self.pin(site, member, 2_000..4_000).await,
            Disturbance::CancelledPin => self.pin(site, member, 0..400).await,
        }
    }

    /// Pins rooms and accounts to a member, each for some of these milliseconds.
    async fn pin(&self, site: &Site, member: usize, millis: std::ops::Range<u64>) -> Result<()> {
        let id = self.cluster.id_of(member).await?;
        let server = &self.cluster.members[member];
        let pin = async |name: String| {
            let time = millis.start + self.random.below(millis.end - millis.start);
            let pin = ["cluster", "pin", &name, &id].map(str::to_owned);
            server.command(&pin, "").await?;
            sleep(Duration::from_millis(time)).await;
            let unpin = ["cluster", "unpin", &name].map(str::to_owned);
            server.command(&unpin, "").await
        };

        for _ in 0..PIN_ROUNDS {
            let first = self.random.below(self.group_count.into());
            let names = (first..first + PINS).map(|number| {
                let group = number as u32 % self.group_count;
                let account = self.random.below(2 * u64::from(model::ACCOUNTS)) as u32;
                if account < model::ACCOUNTS {
                    site.endpoints[0].jid(group * model::ACCOUNTS + account)
                } else {
                    group::room(group)
                }
            });
            try_join_all(names.map(pin)).await?;
        }
        Ok(())
    }
}

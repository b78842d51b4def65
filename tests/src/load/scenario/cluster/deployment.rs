//! Three members of Eider or three nodes of ejabberd, and the clients that a load balancer sends to them.

use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};

use crate::load::client::{Clients, localpart};
use crate::load::measure::Subject;
use crate::load::postgres::query_number;
use crate::load::process;
use crate::load::scram::PASSWORD;
use crate::load::server::{Archive, Engine, Kind, Members, Nodes, Plan, ROOMS, Site};

/// The numbers (0 to 2) of the member that a client connects to (`socket`), and of its account's home. ejabberd has no homes.
#[derive(Clone, Copy)]
pub struct Place {
    pub socket: usize,
    pub home: usize,
}

impl Place {
    /// The place of the same client after a redirect.
    pub fn at_home(self) -> Place {
        Place {
            socket: self.home,
            ..self
        }
    }
}

/// The places of senders and recipients, in turns.
///
/// A load balancer and the hash of the name choose among 81 combinations for a pair. A random sample of 50 would change the
/// costs from run to run. Steps of 19 take an even sample: any two of the four places differ for 33 of 50 pairs.
pub fn pairs(count: u32) -> Vec<Place> {
    let of_pair = |pair: usize| {
        // The four lowest digits of `pair * 19` in base 3.
        let [a, b, c, d] = [1, 3, 9, 27].map(|unit| pair * 19 / unit % 3);
        [Place { socket: a, home: c }, Place { socket: b, home: d }]
    };
    (0..count as usize).flat_map(of_pair).collect()
}

/// The places of a room's occupants: all nine combinations in turn. The first occupant, who speaks, has the most common
/// case: its socket, its home and the room's home are on different members.
pub fn occupants(count: u32) -> Vec<Place> {
    let place = |occupant: usize| Place {
        socket: (occupant + 1) % 3,
        home: (occupant / 3 + 2) % 3,
    };
    (0..count as usize).map(place).collect()
}

/// A running cluster.
pub enum Deployment {
    Eider(Box<Members>),
    Ejabberd(Nodes),
}

/// What a cluster has done so far.
pub struct Counters {
    pub at: Instant,
    /// TCP payload between the members, including TLS, heartbeats and forwarded client connections.
    pub bytes: f64,
    /// Transactions that wrote to the database.
    pub commits: f64,
    pub wal_bytes: f64,
}

impl Deployment {
    /// Starts a cluster with an account for each place. Also returns these accounts, each with its endpoint.
    pub async fn start(
        site: &Site,
        kind: Kind,
        places: &[Place],
    ) -> Result<(Self, Vec<(Clients, u32)>)> {
        let plan = Plan {
            archive: Archive::On,
            engine: Engine::Postgres,
            ..Plan::accounts(u32::try_from(places.len())?)
        };
        let binary = match kind {
            Kind::Eider => &site.eider,
            Kind::Other => &site.other,
            Kind::Prosody => bail!("Prosody has no clustering"),
            Kind::Ejabberd => {
                let nodes = Nodes::start(site, &plan, 3).await?;
                let clients = places
                    .iter()
                    .map(|place| nodes.servers[place.socket].clients());
                let accounts: Vec<_> = clients.zip(0..).collect();
                return Ok((Self::Ejabberd(nodes), accounts));
            }
        };
        let members = Members::of_binary(site, &plan, binary)?;
        // Places are counted from the room's home, so that its speaker is placed alike in every run.
        let room_home = members.homes_of(&[format!("r0@{ROOMS}")]).await?[0];
        let mut unused = members.accounts_by_home(2 * plan.accounts + 100).await?;
        let mut accounts = Vec::new();
        for place in places {
            let account = unused[(room_home + place.home) % 3].pop();
            let account = account.context("a member is the home of too few accounts")?;
            accounts.push((members.clients_at((room_home + place.socket) % 3), account));
        }
        let names: Vec<_> = accounts
            .iter()
            .map(|(_, account)| localpart(*account))
            .collect();
        members.cluster.members[0]
            .add_accounts(&names, PASSWORD)
            .await?;
        Ok((Self::Eider(Box::new(members)), accounts))
    }

    pub fn subject(&mut self) -> Subject<'_> {
        match self {
            Self::Eider(members) => Subject::Members(members),
            Self::Ejabberd(nodes) => Subject::Nodes(nodes),
        }
    }

    /// The process ids of the members, separated by commas as `perf record -p` wants them.
    pub fn processes(&self) -> String {
        let ids: Vec<u32> = match self {
            Self::Eider(members) => members.processes().collect(),
            Self::Ejabberd(nodes) => nodes.servers.iter().filter_map(|node| node.pid()).collect(),
        };
        ids.iter().map(u32::to_string).collect::<Vec<_>>().join(",")
    }

    /// The URL of its database.
    pub fn database(&self, site: &Site) -> Result<String> {
        Ok(match self {
            Self::Eider(members) => members.cluster.dsn.clone(),
            Self::Ejabberd(_) => site.postgres()?.url(Kind::Ejabberd.name()),
        })
    }

    pub async fn counters(&self, site: &Site) -> Result<Counters> {
        let port = match self {
            Self::Eider(members) => {
                ensure!(members.self_exits() == 0, "a member has lost its lease");
                members.cluster.port
            }
            Self::Ejabberd(nodes) => nodes.port,
        };
        let url = self.database(site)?;
        let commits = "SELECT txid_snapshot_xmax(txid_current_snapshot())";
        let wal_bytes = "SELECT (pg_current_wal_lsn() - '0/0')::bigint";
        Ok(Counters {
            at: Instant::now(),
            commits: query_number(&url, commits).await? as f64,
            wal_bytes: query_number(&url, wal_bytes).await? as f64,
            bytes: process::bytes_through(port)? as f64,
        })
    }
}

//! The system under test: one server, a cluster or a bare relay.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use anyhow::{Result, bail, ensure};

use super::TalkOptions;
use super::counters::{self, Counters};
use crate::load::baseline::echo::Echo;
use crate::load::client::Clients;
use crate::load::measure::Subject;
use crate::load::postgres::query_number;
use crate::load::process;
use crate::load::receivers::Receivers;
use crate::load::scenario::day::Setup;
use crate::load::server::{Archive, Engine, Kind, Members, Nodes, Plan, Rosters, Server, Site};

enum Servers {
    Single(Box<Server>),
    Members(Box<Members>),
    Nodes(Nodes),
    Relay(Echo),
}

/// Running servers. Dropping this value stops them.
pub struct Target {
    servers: Servers,
    /// The URL of a database on the PostgreSQL server that has the archive.
    postgres: Option<String>,
    /// Eider's webhook and app server, in the variant with groups.
    pub receivers: Option<Receivers>,
}

/// What the receivers have counted so far.
pub struct Calls {
    events: u64,
    pushes: u64,
}

impl Calls {
    pub fn describe_since(&self, before: &Calls) -> String {
        let events = self.events - before.events;
        let pushes = self.pushes - before.pushes;
        format!("{events} hook events, {pushes} push notifications")
    }
}

impl Target {
    /// Starts servers that already have the accounts and their rosters.
    pub async fn start(
        site: &Site,
        kind: Kind,
        setup: Setup,
        options: &TalkOptions,
    ) -> Result<Self> {
        let plan = Plan {
            rosters: Rosters::Five,
            archive: Archive::On,
            engine: match setup {
                Setup::Sqlite => Engine::Sqlite,
                Setup::Postgres | Setup::Cluster => Engine::Postgres,
            },
            ..Plan::accounts(options.people)
        };
        let mut receivers = None;
        if options.talk_groups && !kind.is_rival() {
            receivers = Some(Receivers::start().await?);
        }
        let servers = match (setup, kind) {
            (Setup::Cluster, Kind::Prosody) => bail!("Prosody has no clustering"),
            (Setup::Cluster, Kind::Ejabberd) => Servers::Nodes(Nodes::start(site, &plan, 3).await?),
            (Setup::Cluster, _) => {
                let binary = match kind {
                    Kind::Other => &site.other,
                    _ => &site.eider,
                };
                let is_spread = !options.without_spread;
                let members =
                    Members::with_accounts(site, &plan, binary, receivers.as_ref(), is_spread);
                Servers::Members(Box::new(members.await?))
            }
            _ => {
                let mut server = Server::start(kind, site, &plan).await?;
                if let Some(receivers) = &receivers {
                    let sections = receivers.sections(Ipv4Addr::LOCALHOST);
                    server.configure(&sections).await?;
                }
                Servers::Single(Box::new(server))
            }
        };
        if let Some(receivers) = &mut receivers {
            // This is also the address of a cluster's first member.
            receivers.connect(Ipv4Addr::LOCALHOST).await?;
        }

        let postgres = match &servers {
            Servers::Members(members) => Some(members.cluster.database.url("postgres")),
            _ if setup == Setup::Sqlite => None,
            _ => Some(site.postgres()?.url("postgres")),
        };
        Ok(Self {
            servers,
            postgres,
            receivers,
        })
    }

    pub fn relay(relay: Echo) -> Self {
        Self {
            servers: Servers::Relay(relay),
            postgres: None,
            receivers: None,
        }
    }

    /// For logging in at each server.
    pub fn clients(&self) -> Vec<Clients> {
        match &self.servers {
            Servers::Single(server) => vec![server.clients()],
            Servers::Members(members) => {
                let all = 0..members.cluster.members.len();
                all.map(|member| members.clients_at(member)).collect()
            }
            Servers::Nodes(nodes) => nodes.servers.iter().map(Server::clients).collect(),
            Servers::Relay(_) => Vec::new(),
        }
    }

    pub fn subject(&mut self) -> Subject<'_> {
        match &mut self.servers {
            Servers::Single(server) => Subject::Server(server),
            Servers::Members(members) => Subject::Members(members),
            Servers::Nodes(nodes) => Subject::Nodes(nodes),
            Servers::Relay(relay) => Subject::Echo(relay),
        }
    }

    /// The members, if this is a cluster of Eider.
    pub fn members(&self) -> Option<&Members> {
        match &self.servers {
            Servers::Members(members) => Some(members),
            _ => None,
        }
    }

    /// The counters of a cluster of Eider. Other targets have none.
    pub fn counters(&self) -> Result<Counters> {
        self.members().map_or(Ok(Vec::new()), counters::read)
    }

    /// The bytes on the clients' open connections and in PostgreSQL, for the targets that are compared with rivals.
    pub async fn bytes(&self) -> Result<Counters> {
        let Some(url) = &self.postgres else {
            return Ok(Vec::new());
        };

        let ports: BTreeSet<u16> = self
            .clients()
            .iter()
            .map(|one| one.endpoint.address.port())
            .collect();
        let carried = ports
            .into_iter()
            .map(process::bytes_through)
            .sum::<Result<u64>>()?;
        let stored = query_number(
            url,
            "SELECT sum(pg_database_size(oid))::bigint FROM pg_database",
        )
        .await?;
        Ok(vec![
            ("client bytes", carried as f64),
            ("database bytes", stored as f64),
        ])
    }

    /// Fails if a member has exited. After a failover, Eider checks the sessions' messages for duplicates again, which would
    /// distort the measurement.
    pub fn check(&self) -> Result<()> {
        if let Some(members) = self.members() {
            ensure!(members.self_exits() == 0, "a member has lost its lease");
        }
        Ok(())
    }

    pub fn calls(&self) -> Option<Calls> {
        self.receivers.as_ref().map(|receivers| Calls {
            events: receivers.events(),
            pushes: receivers.pushes(),
        })
    }
}

//! Messages in a members-only room whose members are mostly absent and have no push. Any member of such a room may have to be
//! woken by any message (XEP-0357), so this shows what the feature costs those who do not use it.

use std::ops::Range;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};

use super::room::{self, PATIENCE, ROLES, TALK};
use super::{Run, failed, fanout};
use crate::load::client::{Clients, Wishes};
use crate::load::connection::Connection;
use crate::load::measure::{Meter, Subject, Workers, window};
use crate::load::report::Row;
use crate::load::server::{Archive, Engine, Kind, Plan, ROOMS, Server};

/// The members who are in the room.
const PRESENT: u32 = 20;
/// The members who are added by one request.
const MEMBERS_PER_REQUEST: usize = 100;

/// Measures each Eider binary without an archive, and with one on each chosen engine.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let members = run.options.members;
    ensure!(members >= PRESENT, "--members must be at least {PRESENT}");
    let archived = run.options.engine.iter();
    let archived = archived.map(|engine| (Archive::On, *engine));
    for (archive, engine) in [(Archive::Off, Engine::Sqlite)].into_iter().chain(archived) {
        let plan = Plan {
            archive,
            engine,
            ..Plan::accounts(members)
        };
        let mut name = format!("delivery, {members} members");
        if archive == Archive::On {
            name = format!("{name}, archived, {}", engine.name());
        }
        for kind in run.options.kinds() {
            if kind.is_rival() {
                continue;
            }
            match deliveries(run, kind, &plan, Row::new(&name, kind.name())).await {
                Ok(row) => run.report.add(row),
                Err(error) => failed(&name, kind.name(), &error),
            }
        }
    }
    Ok(())
}

async fn deliveries(run: &Run<'_>, kind: Kind, plan: &Plan, row: Row) -> Result<Row> {
    let mut server = Server::start(kind, run.site, plan).await?;
    let (clients, address) = (server.clients(), format!("r0@{ROOMS}"));
    let connections = clients.login_all(0..PRESENT, 16, Wishes::ALL, PATIENCE);
    let mut connections = connections.await?;
    let owner = connections.first_mut().context("no owner")?;
    room::make(owner, &address, &ROLES).await?;
    restrict(owner, &address, &clients, 1..plan.accounts).await?;
    let (connections, _) = room::gather(connections, &address, PRESENT).await?;
    let (meter, mut workers) = (Arc::<Meter>::default(), Workers::new());
    fanout::begin(&mut workers, &meter, connections, TALK)?;
    let row = row.note(format!("{} deliveries per message", PRESENT - 1));
    let mut subject = Subject::Server(&mut server);
    window(&mut subject, run.options.timing(), &meter, workers, row).await
}

/// Makes these accounts members, and then admits only members. In the other order, each would get an invitation.
pub async fn restrict(
    owner: &mut Connection,
    address: &str,
    clients: &Clients,
    accounts: Range<u32>,
) -> Result<()> {
    let item = |account| {
        format!(
            "<item affiliation='member' jid='{}'/>",
            clients.jid(account)
        )
    };
    let items: Vec<String> = accounts.map(item).collect();
    for some in items.chunks(MEMBERS_PER_REQUEST) {
        let request = format!(
            "<iq type='set' id='add' to='{address}'><query xmlns='http://jabber.org/protocol/muc#admin'>{}</query></iq>",
            some.concat()
        );
        owner.ask(&request).await?;
    }
    let field = "<field var='muc#roomconfig_membersonly'><value>1</value></field>";
    room::configure(owner, address, field).await
}

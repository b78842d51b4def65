//! Measures large cases on three members: a room, a roster, offline messages, mirrors and session records.
//!
//! Each case starts its own cluster, and returns one row of the report. The `true` for `Homes::start` and `presence_delivery`
//! enables mirrors. `log_in_all` takes pairs of a member and an account's number, and connects each account to that member.
//! `log_in` takes only members, and connects to each an unused account whose home it is.
//!
//! A *session record* is the database row of a session that users on other servers or members can see. After a crash, it shows
//! who must be sent unavailable presence.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use tokio::task::{JoinSet, block_in_place};

use super::super::idle::pump;
use super::super::{Run, failed, room};
use super::{Homes, connections, presence_delivery};
use crate::load::connection::Connection;
use crate::load::process;
use crate::load::report::Row;
use crate::load::scanner::attribute;
use crate::load::server::{Archive, HOST, Plan};
use crate::load::stats::per_op_us;

/// The row for the memory of an idle session's mirror.
const MIRROR: &str = "memory per mirror of an idle session";
/// The row for the memory of a session record, on the member that has the most.
const RECORD: &str = "memory per session record, after a death";
const RECORDS: u32 = 500_000;
/// The time for the successors to load the session records.
const LOAD_TIME: Duration = Duration::from_secs(15);
/// The number of offline users. Each of the `SENDERS` writes to each of them.
const OFFLINE: u32 = 2_000;
const SENDERS: u32 = 50;
/// The messages in flight per sender.
const WINDOW: usize = 100;

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let contacts = run.options.contacts;
    let name = format!("presence delivery between homes, roster of {contacts}");
    let rows = [
        large_room(run).await,
        presence_delivery(run, contacts, true, Row::new(name, "eider")).await,
        offline(run).await,
        mirrors(run).await,
        records(run).await,
    ];
    for row in rows {
        match row {
            Ok(row) => run.report.add(row),
            Err(error) => failed("crowds", "eider", &error),
        }
    }
    Ok(())
}

/// Measures the delivery of one occupant's messages to all others.
async fn large_room(run: &Run<'_>) -> Result<Row> {
    let occupants = run.options.occupants;
    let plan = Plan {
        archive: Archive::On,
        ..Plan::accounts(occupants)
    };
    let homes = Homes::start(run, &plan, 3, true).await?;
    // Spread the connections as a load balancer would.
    let everywhere: Vec<_> = (0..occupants)
        .map(|account| (account as usize % 3, account))
        .collect();
    let clients = connections(homes.log_in_all(&everywhere).await?);
    // Room number 0 broadcasts only the presence of moderators (`ROLES[..1]`), so each client waits to see just one occupant.
    let (clients, _) = room::enter(clients, 0, &room::ROLES[..1], 1).await?;
    let row = Row::new(
        room::delivery_row_name(occupants, ", sockets everywhere"),
        "eider",
    );
    let mut broadcasting = homes.broadcast(clients, room::BROADCAST)?;
    broadcasting.measure(run.options.timing(), row).await
}

/// Measures the storing of messages for offline users. These are the first `OFFLINE` accounts, and the others send.
async fn offline(run: &Run<'_>) -> Result<Row> {
    let plan = Plan {
        archive: Archive::On,
        ..Plan::accounts(OFFLINE + SENDERS)
    };
    let homes = Homes::start(run, &plan, 3, true).await?;
    let senders = (OFFLINE..plan.accounts).map(|account| (account as usize % 3, account));
    let senders = connections(homes.log_in_all(&senders.collect::<Vec<_>>()).await?);
    let (members, clients) = (&homes.members, homes.members.clients_at(0));
    let to: Vec<String> = (0..OFFLINE).map(|account| clients.jid(account)).collect();
    let (began, before, resident) = (Instant::now(), members.cpu(), members.resident_kib());
    try_join_all(senders.into_iter().map(|sender| send_to_each(sender, &to))).await?;
    let (time, after, count) = (began.elapsed(), members.cpu(), u64::from(OFFLINE * SENDERS));
    let grown_mib = members.resident_kib().saturating_sub(resident) / 1024;
    let row = Row::new(format!("{count} messages to who is offline"), "eider");
    Ok(Row {
        server_us: Some(per_op_us(after.server - before.server, count)),
        database_us: Some(per_op_us(after.database - before.database, count)),
        per_second: Some(count as f64 / time.as_secs_f64()),
        ..row.note(format!(
            "none refused; all members have grown by {grown_mib} MiB"
        ))
    })
}

/// Sends a message to each recipient, and waits until the server has handled all.
async fn send_to_each(mut sender: Connection, to: &[String]) -> Result<()> {
    for chunk in to.chunks(WINDOW) {
        for jid in chunk {
            sender.push_stanza(&format!(
                "<message to='{jid}' type='chat' id='m'><body>Shall we meet at the harbour?</body></message>"
            ));
        }
        // The server handles a client's stanzas in order, so the pong confirms the messages. An error before it is a refusal.
        sender.push_stanza("<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
        let is_answer =
            |stanza: &[u8]| matches!(attribute(stanza, "type"), Some("result" | "error"));
        let answer = sender.wait_for(is_answer).await?;
        let is_pong = attribute(&answer, "type") == Some("result");
        ensure!(is_pong, "{}", String::from_utf8_lossy(&answer));
    }
    Ok(())
}

/// Measures the memory of a mirror. All sessions are on member 0, so the others grow only by their mirrors. The clients arrive in
/// two halves, and only the growth during the second counts, because the first also causes one-time allocations.
async fn mirrors(run: &Run<'_>) -> Result<Row> {
    let (mut pumps, half) = (JoinSet::new(), run.options.idle_clients as usize / 2);
    // Only about a third of the accounts have member 0 as their home, so three times as many are needed, and a margin.
    let plan = Plan::accounts(run.options.idle_clients * 7 / 2);
    let mut homes = Homes::start(run, &plan, 3, true).await?;
    // After each half: the memory of the sessions' home, and that of the other members together.
    let mut samples_kib = Vec::new();
    for _ in 0..2 {
        for connection in connections(homes.log_in(std::iter::repeat_n(0, half)).await?) {
            // `pump` reads and acknowledges, as an idle client does.
            pumps.spawn(pump(connection));
        }
        tokio::time::sleep(Duration::from_secs(run.options.idle_seconds.into())).await;
        let by_member: Vec<u64> = homes
            .members
            .processes()
            .map(process::resident_kib)
            .collect();
        samples_kib.push([by_member[0], by_member[1..].iter().sum()]);
    }
    let [per_session, per_mirror] =
        [0, 1].map(|at| (samples_kib[1][at] as f64 - samples_kib[0][at] as f64) / half as f64);
    ensure!(
        per_mirror > 0.0,
        "the mirrors use no measurable memory: too few idle clients"
    );
    let note = format!("the session itself takes {:.1}", per_session);
    Ok(Row::new(MIRROR, "eider")
        .value(per_mirror, "KiB")
        .note(note))
}

/// Inserts session records and kills a member. Its successors load that member's records, and keep them for a while in case the
/// clients return.
async fn records(run: &Run<'_>) -> Result<Row> {
    let homes = Homes::start(run, &Plan::accounts(1), 3, true).await?;
    let (members, cluster) = (&homes.members, &homes.members.cluster);
    let (_, name) = cluster.dsn.rsplit_once('/').context("no database")?;
    let sql = |sql: &str| block_in_place(|| cluster.database.sql(name, sql));
    // The columns are the account's id, the resource, the bare JID and the recipients of directed presence.
    sql(&format!(
        "INSERT INTO session_record SELECT n, 'Conversations.' || left(md5(n::text), 10), 'somebody' || n || '@{HOST}', '' \
         FROM generate_series(1, {RECORDS}) n"
    ))?;
    let stored = sql(&format!(
        "SELECT pg_total_relation_size('session_record') / {RECORDS}"
    ))?;
    // The memory of the two members that survive.
    let resident = || {
        members
            .processes()
            .take(2)
            .map(process::resident_kib)
            .collect::<Vec<_>>()
    };
    let before = resident();
    cluster.members[2].kill();
    tokio::time::sleep(LOAD_TIME).await;
    let grown = resident()
        .into_iter()
        .zip(before)
        .map(|(now, then)| now.saturating_sub(then));
    let bytes = grown.max().unwrap_or_default() as f64 * 1024.0 / f64::from(RECORDS);
    let note = format!("of {RECORDS}; each takes {} in the database", stored.trim());
    Ok(Row::new(RECORD, "eider").value(bytes, "B").note(note))
}

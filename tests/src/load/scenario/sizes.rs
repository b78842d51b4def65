//! Checks that a cluster of three members scales to many sessions, occupants or rooms. Each scenario is a series of *phases*,
//! such as a failover, and runs twice: at a tenth of the size, and at the full size. No phase should need more CPU time per
//! operation at the full size. The scenarios are in the submodules, and this file has the parts that they share.

mod clients;
mod occupants;
mod rooms;
mod sessions;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::Run;
use crate::load::client::Clients;
use crate::load::report::{Report, Row};
use crate::load::server::{Archive, HOST, Members, Plan, Rosters};
use crate::load::stats::per_op_us;
use crate::load::transport::TransportKind;

/// Ends the name of a row that compares the CPU time per operation of the two sizes.
pub const RATIO: &str = "CPU each against a tenth";

/// How long the members may need to take over sessions and mirror them.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The quantity that a scenario scales up.
#[derive(Debug, Clone, Copy)]
pub enum Subject {
    Sessions,
    /// Occupants of one room.
    Occupants,
    Rooms,
}

/// Runs a tenth of the size and then all of it, each on a new cluster, and compares their phases.
pub async fn measure(run: &mut Run<'_>, subject: Subject) -> Result<()> {
    let (size, unit) = match subject {
        Subject::Sessions => (200_000, "sessions"),
        Subject::Occupants => (20_000, "occupants"),
        Subject::Rooms => (1_000_000, "rooms"),
    };
    let size = run.options.size.unwrap_or(size);
    let limit = Duration::from_secs(run.options.size_seconds.into());
    let mut both = Vec::new();
    for size in [size / 10, size] {
        let label = format!("{size} {unit}");
        let phases = timeout(limit, run_size(run, subject, size, &label)).await;
        let phases = phases.with_context(|| format!("{label}: not done after {limit:?}"))?;
        both.push(phases.context(label)?);
    }
    for (tenth, full) in both[0].iter().zip(&both[1]) {
        let note = format!(
            "{:.1}x the operations: {:.1}x the time, {:.1}x the CPU, {:.1}x the memory",
            full.operations as f64 / tenth.operations as f64,
            full.time.div_duration_f64(tenth.time),
            full.cpu.div_duration_f64(tenth.cpu),
            full.resident_kib as f64 / tenth.resident_kib as f64,
        );
        let cpu_each = |phase: &Phase| per_op_us(phase.cpu, phase.operations);
        let row = Row::new(format!("{size} {unit}, {}: {RATIO}", full.name), "eider");
        let row = row.value(cpu_each(full) / cpu_each(tenth), "times");
        run.report.add(row.note(note));
    }
    Ok(())
}

/// Runs the scenario at one size on a new cluster, and returns the cost of its phases.
async fn run_size(
    run: &mut Run<'_>,
    subject: Subject,
    size: u32,
    label: &str,
) -> Result<Vec<Phase>> {
    // Start with only `u0` and `u1`, who are each other's contacts. `add_accounts` copies them.
    let plan = Plan {
        rosters: Rosters::Groups(1),
        archive: Archive::On,
        ..Plan::accounts(2)
    };
    // Three members, with mirrors enabled.
    let members = Members::start_balanced(run.site, &plan, 3, true).await?;
    // Disconnected sessions must stay resumable for the whole run, and a room holds only 5,000 occupants by default.
    let limits = format!(
        "[stream_management]\nresume_seconds = 3600\n[[hosts]]\nname = '{HOST}'\nrooms.occupants = {size}\n"
    );
    for member in &members.cluster.members {
        member.change_config(&limits)?;
        member.command(&["reload".to_owned()], "").await?;
    }
    let mut trial = Trial {
        members: &members,
        report: &mut *run.report,
        label,
        phases: Vec::new(),
    };
    match subject {
        Subject::Sessions => sessions::run(&mut trial, size).await?,
        Subject::Occupants => occupants::run(&mut trial, size).await?,
        Subject::Rooms => rooms::run(&mut trial, size).await?,
    }
    let exits = members.self_exits();
    anyhow::ensure!(exits == 0, "members exited by themselves {exits} times");
    Ok(trial.phases)
}

/// What one phase has cost.
struct Phase {
    name: &'static str,
    operations: u64,
    time: Duration,
    /// The CPU time of the members and the database together.
    cpu: Duration,
    /// The resident memory of the members at the end of the phase.
    resident_kib: u64,
}

/// One size on its cluster.
struct Trial<'a> {
    members: &'a Members,
    report: &'a mut Report,
    label: &'a str,
    phases: Vec<Phase>,
}

impl Trial<'_> {
    /// Measures `work` as one phase, and adds its row to the report. `operations` is the number by which its cost is divided, and
    /// `note` says in words what that number counts.
    async fn phase<T>(
        &mut self,
        (name, note): (&'static str, &str),
        operations: u32,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let (before, begun) = (self.members.cpu(), Instant::now());
        let outcome = work.await.context(name)?;
        let (time, after) = (begun.elapsed(), self.members.cpu());
        let server = after.server.saturating_sub(before.server);
        let database = after.database.saturating_sub(before.database);
        let phase = Phase {
            name,
            operations: operations.into(),
            time,
            cpu: server + database,
            resident_kib: self.members.resident_kib(),
        };
        let note = format!(
            "{operations} {note}; {:.1} s of CPU; members {} MiB",
            phase.cpu.as_secs_f64(),
            phase.resident_kib / 1024
        );
        let row = Row::new(format!("{}, {name}", self.label), "eider");
        self.report.add(Row {
            server_us: Some(per_op_us(server, phase.operations)),
            database_us: Some(per_op_us(database, phase.operations)),
            per_second: Some(f64::from(operations) / time.as_secs_f64()),
            ..row.value(time.as_secs_f64(), "s").note(note)
        });
        self.phases.push(phase);
        Ok(outcome)
    }

    /// Kills a member, and waits until the others have all these sessions and their mirrors.
    async fn kill(&mut self, member: usize, sessions: u32) -> Result<()> {
        let members = self.members;
        settled(members, sessions).await?;
        block_in_place(|| members.cluster.members[member].kill());
        let title = (
            "failover",
            "sessions, until all are served and mirrored again",
        );
        self.phase(title, sessions, settled(members, sessions))
            .await
    }
}

/// Runs a statement that inserts rows in bulk, and then does what autovacuum and the checkpointer would do during a measurement.
fn fill(members: &Members, insert: &str) -> Result<()> {
    let cluster = &members.cluster;
    let (_, name) = cluster.dsn.rsplit_once('/').context("no database")?;
    // This skips the checks of foreign keys, which would take most of the time.
    let insert = format!("SET session_replication_role = replica; {insert}");
    let vacuum = "VACUUM ANALYZE account, roster, archive_owner, room, room_affiliation";
    for sql in [insert.as_str(), vacuum, "CHECKPOINT"] {
        block_in_place(|| cluster.database.sql(name, sql))?;
    }
    Ok(())
}

/// Copies the account `u0` until there are at least `count` accounts. They form pairs, `u2` with `u3` and so on, and each has the
/// other of its pair as its only contact.
fn add_accounts(members: &Members, count: u32) -> Result<()> {
    // The last number must be odd, so that the last pair is complete.
    let last = count | 1;
    // `#` is PostgreSQL's XOR, so `n # 1` is the number of the other account in the pair.
    let insert = format!(
        "WITH made AS (INSERT INTO account (host, localpart, created_at, credentials, roster_version)
                       SELECT host, 'u' || n, created_at, credentials, roster_version
                       FROM account, generate_series(2, {last}) n WHERE localpart = 'u0' RETURNING id, localpart),
         owners AS (INSERT INTO archive_owner (owner) SELECT id FROM made)
         INSERT INTO roster (account, jid, subscription, version)
         SELECT id, 'u' || (substr(localpart, 2)::int # 1) || '@{HOST}', subscription, version
         FROM made, (SELECT subscription, version FROM roster LIMIT 1) original"
    );
    fill(members, &insert)
}

/// Clients for direct TLS at one of the running members, as a load balancer would choose it for this account.
fn clients_of(members: &Members, account: u32) -> Clients {
    let running = members.cluster.running();
    clients_at(members, running[account as usize % running.len()])
}

fn clients_at(members: &Members, member: usize) -> Clients {
    let mut clients = members.clients_at(member);
    let port = members.cluster.members[member].direct_port;
    clients.endpoint.transport_kind = TransportKind::DirectTls;
    clients.endpoint.address.set_port(port);
    clients
}

/// Waits until the running members have this number of sessions, and as many mirrors.
async fn settled(members: &Members, sessions: u32) -> Result<()> {
    let begun = Instant::now();
    loop {
        let mut counts = [0; 2];
        for member in members.cluster.running() {
            let metrics = members.cluster.members[member].metrics().await?;
            // The space after the first name keeps it from matching longer names, such as `eider_sessions_started`.
            let names = ["eider_sessions ", "eider_cluster_mirrors"];
            for (count, name) in counts.iter_mut().zip(names) {
                let line = metrics.lines().find(|line| line.starts_with(name));
                let value = line.and_then(|line| line.rsplit(' ').next());
                *count += value.unwrap_or("0").parse::<u32>()?;
            }
        }
        if counts == [sessions; 2] {
            return Ok(());
        }
        let [served, mirrored] = counts;
        anyhow::ensure!(
            begun.elapsed() < SETTLE_TIMEOUT,
            "of {sessions} sessions, {served} are served and {mirrored} mirrored"
        );
        sleep(POLL_INTERVAL).await;
    }
}

//! Many small hosts on three members, whose users chat within their host and in its room: what `keep_together` saves.
//!
//! With that option, one member is the home of all of a host's accounts and rooms. Without it, they are spread over the members.

use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::{Run, failed, room};
use crate::load::client::{Features, login_each};
use crate::load::connection::Connection;
use crate::load::measure::{Meter, Recorder, Subject, Workers, measure_for};
use crate::load::pacer::Pacer;
use crate::load::process::bytes_through;
use crate::load::report::Row;
use crate::load::scanner::{contains, is_error, text_after};
use crate::load::server::{Archive, Members, Plan};

const USERS: u32 = 50;
const MEMBERS: usize = 3;
/// The ratio of chat messages to room messages, each of which is delivered to all users of its
/// host.
const ROOM_DIVISOR: u64 = 20;
const TEXT: &str = "Shall we meet at the harbour at seven, or is that too late for you?";
const PHASES: [&str; 2] = ["chat", "room message"];

/// A phase's row, and the bytes between members per message.
type Measured = (Row, f64);

/// Measures the hosts spread and kept together, each on a new cluster, and adds the savings.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let mut both = Vec::new();
    for is_together in [false, true] {
        match measure_variant(run, is_together).await {
            Ok(phases) => both.push(phases),
            Err(error) => failed("tenants", "eider", &error),
        }
    }
    let [spread, together] = both.as_slice() else {
        return Ok(());
    };
    for ((spread, bytes_spread), (together, bytes_together)) in spread.iter().zip(together) {
        run.report.add(spread.clone());
        run.report.add(together.clone());
        for (what, before, after) in [
            ("members' CPU", spread.server_us, together.server_us),
            ("all CPU", spread.cpu_us(), together.cpu_us()),
            ("bytes", Some(*bytes_spread), Some(*bytes_together)),
        ] {
            let share = after.zip(before).map(|(after, before)| after / before);
            let saved = 100.0 * (1.0 - share.context("nothing was measured")?);
            let row = Row::new(&spread.scenario, format!("saved {what}"));
            run.report.add(row.value(saved, "%"));
        }
    }
    Ok(())
}

async fn measure_variant(run: &Run<'_>, is_together: bool) -> Result<Vec<Measured>> {
    // Leak the names, because `Plan::host` is a `&'static str`.
    let name = |number| -> &'static str { format!("tenant{number}.test").leak() };
    let hosts: Vec<_> = (0..run.options.tenants).map(name).collect();
    let plan = Plan {
        archive: Archive::On,
        ..Plan::accounts(USERS)
    };
    let options = format!(r#"{{"keep_together":{is_together}}}"#);
    let members = Members::with_hosts(run.site, &plan, &hosts, &options).await?;
    let at_home = run.options.at_home;
    let entering = stream::iter(&hosts).map(|host| enter(&members, host, at_home));
    let connections: Vec<_> = entering.buffered(2).try_collect().await?;

    let (users, rate) = (hosts.len() * USERS as usize, run.options.rate[0]);
    let pacer = Pacer::new(users, rate.into(), false);
    let in_room = Arc::new(AtomicBool::new(false));
    let (meter, mut workers) = (Arc::<Meter>::default(), Workers::new());
    for (number, connections) in connections.into_iter().enumerate() {
        for (index, connection) in (0..).zip(connections) {
            let user = User {
                connection,
                host: hosts[number],
                index,
                slot: index as usize * hosts.len() + number,
                pacer: pacer.clone(),
                in_room: Arc::clone(&in_room),
            };
            workers.spawn(user.run(meter.recorder()));
        }
    }
    let _schedule = pacer.run();

    let (port, (warm_up, time)) = (members.cluster.port, run.options.timing());
    // Every user has sent and received a message before the first window.
    let mut warm_up = warm_up + Duration::from_secs_f64(users as f64 / f64::from(rate));
    let (mut subject, mut phases) = (Subject::Members(&members), Vec::new());
    for phase in PHASES {
        let place = if at_home { ", at home" } else { "" };
        let name = format!("{} hosts of {USERS}{place}: {phase}", hosts.len());
        let row = Row::new(name, if is_together { "together" } else { "spread" });
        measure_for(&mut subject, warm_up, &meter, &mut workers, row.clone()).await?;
        let before = bytes_through(port)?;
        let row = measure_for(&mut subject, time, &meter, &mut workers, row).await?;
        let messages = row.per_second.unwrap_or_default() * time.as_secs_f64();
        let bytes = bytes_through(port)?.saturating_sub(before) as f64 / messages.max(1.0);
        phases.push((row.value(bytes, "bytes between members"), bytes));
        in_room.store(true, Ordering::Relaxed);
        warm_up = run.options.warm_up_time();
    }
    workers.shutdown().await;
    Ok(phases)
}

/// Logs in the users of a host, at their homes or at each member in turn, and has them enter its room.
async fn enter(members: &Members, host: &str, at_home: bool) -> Result<Vec<Connection>> {
    let clients_at = |member: usize| {
        let mut clients = members.clients_at(member);
        host.clone_into(&mut clients.endpoint.host);
        clients
    };
    let names: Vec<_> = (0..USERS).map(|user| clients_at(0).jid(user)).collect();
    let places = match at_home {
        true => members.homes_of(&names).await?,
        false => (0..names.len()).map(|user| user % MEMBERS).collect(),
    };
    let accounts: Vec<_> = places.into_iter().map(clients_at).zip(0..USERS).collect();
    let users = login_each(&accounts, Features::ALL, room::SETUP_TIMEOUT).await?;
    let mut connections: Vec<_> = users.into_iter().map(|(_, one)| one).collect();
    // The presence of all occupants would take longer than the measurement, and is no part of it.
    let address = format!("team@conference.{host}");
    room::create(&mut connections[0], &address, &room::ROLES[..1]).await?;
    Ok(room::join_all(connections, &address, 1).await?.0)
}

struct User {
    connection: Connection,
    host: &'static str,
    index: u32,
    /// Its index in the pacer, which gives the users their turns to send, one after the other. It is not a cluster's slot.
    slot: usize,
    pacer: Pacer,
    in_room: Arc<AtomicBool>,
}

impl User {
    /// Sends by the schedule. A chat message counts when it arrives, and a room message when its sender gets it back.
    async fn run(mut self, recorder: Recorder) -> Result<Infallible> {
        let own_occupant = format!("{}/{}", self.room(), self.index);
        // With the closing quote, so that nick 1 does not match nick 10.
        let own_occupant = [format!("{own_occupant}'"), format!("{own_occupant}\"")];
        let mut turns = 0;
        loop {
            while turns < self.pacer.slots[self.slot].due() {
                self.send(turns);
                turns += 1;
            }
            poll_fn(|context| match self.connection.poll_progress(context) {
                Poll::Pending if self.pacer.slots[self.slot].poll_due(context) > turns => {
                    Poll::Ready(Ok(()))
                }
                progress => progress,
            })
            .await?;
            let (pacer, mut bounced) = (&self.pacer, None);
            self.connection.drain(|stanza| {
                let body = text_after(stanza, "<body");
                let due = body.and_then(|body| body.split(' ').next()?.parse::<u64>().ok());
                if is_error(stanza) {
                    bounced = Some(String::from_utf8_lossy(stanza).into_owned());
                } else if let Some(due) = due
                    && (!contains(stanza, "groupchat")
                        || own_occupant.iter().any(|jid| contains(stanza, jid)))
                {
                    recorder.record(pacer.now().saturating_sub(due));
                }
            })?;
            if let Some(bounced) = bounced {
                bail!("a message came back: {bounced}");
            }
        }
    }

    fn room(&self) -> String {
        format!("team@conference.{}", self.host)
    }

    fn send(&mut self, turn: u64) {
        let (to, kind) = match self.in_room.load(Ordering::Relaxed) {
            false => (format!("u{}@{}", self.index ^ 1, self.host), "chat"),
            // Only one turn in `ROOM_DIVISOR` sends. Adding the index spreads those turns over all hosts.
            true if (turn + self.slot as u64 + u64::from(self.index))
                .is_multiple_of(ROOM_DIVISOR) =>
            {
                (self.room(), "groupchat")
            }
            true => return,
        };
        let due = self.pacer.due_at(self.slot, turn);
        self.connection.push_stanza(&format!(
            "<message to='{to}' type='{kind}' id='m{turn}'><body>{due} {TEXT}</body></message>"
        ));
    }
}

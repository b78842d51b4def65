//! Chat between pairs: the sender's next message goes when the last has arrived (closed loop), or by
//! a schedule (fixed rate).

use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use anyhow::{Result, bail};

use super::{Run, failed};
use crate::load::client::{Clients, Features};
use crate::load::connection::Connection;
use crate::load::measure::{Meter, Recorder, Subject, Workers, measure_for, window};
use crate::load::pacer::{Pacer, Schedule};
use crate::load::report::Row;
use crate::load::scanner::{is_error, text_after};
use crate::load::server::{Archive, Kind, Plan, Server};

/// The message text. In the body it follows the scheduled send time.
const TEXT: &str = "Shall we meet at the harbour at seven, or is that too late for you?";

const LOGIN_TIMEOUT: Duration = Duration::from_secs(120);

/// How messages are sent.
#[derive(Debug, Clone, Copy)]
pub enum Pace {
    /// A fixed number of messages in flight per pair.
    Closed(u32),
    /// A total rate per second, with the pairs sending in turn.
    Rate(u32),
    /// A total rate per second, with all pairs sending simultaneously.
    InStep(u32),
}

impl Pace {
    /// For the name of a row.
    pub fn name(self) -> String {
        match self {
            Self::Closed(1) => "closed loop".to_owned(),
            Self::Closed(n) => format!("closed loop of {n}"),
            Self::Rate(rate) => format!("{rate} msg/s"),
            Self::InStep(rate) => format!("{rate} msg/s, all at once"),
        }
    }

    /// Messages per second, if the rate is fixed.
    pub fn rate(self) -> Option<u32> {
        match self {
            Self::Closed(_) => None,
            Self::Rate(rate) | Self::InStep(rate) => Some(rate),
        }
    }
}

/// Measures each chosen server without an archive, and Eider also with offline storage.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let rates = run
        .options
        .rate
        .iter()
        .flat_map(|r| [Pace::Rate(*r), Pace::InStep(*r)]);
    let paces: Vec<Pace> = std::iter::once(Pace::Closed(run.options.window))
        .chain(rates)
        .collect();
    for pace in paces {
        for kind in run.options.kinds() {
            for archive in [Archive::Off, Archive::DebtsOnly] {
                if archive == Archive::DebtsOnly && kind != Kind::Eider {
                    continue;
                }
                let plan = Plan {
                    archive,
                    ..Plan::accounts(2 * run.options.pairs)
                };
                let (server, note) = match (kind, archive) {
                    (Kind::Eider, Archive::DebtsOnly) => {
                        ("eider, debts", "archive off, debts kept")
                    }
                    (Kind::Eider, _) => ("eider", "archive and offline storage off: no debts"),
                    _ => (kind.name(), "no archive"),
                };
                let row = Row::new(format!("chat, {}", pace.name()), server).note(note);
                match chat_row(run, kind, &plan, pace, row).await {
                    Ok(row) => run.report.add(row),
                    Err(error) => failed("chat", server, &error),
                }
            }
        }
    }
    Ok(())
}

/// One row of chat.
async fn chat_row(run: &Run<'_>, kind: Kind, plan: &Plan, pace: Pace, row: Row) -> Result<Row> {
    let mut server = Server::start(kind, run.site, plan).await?;
    let clients = server.clients();
    let connections = clients
        .login_all(0..plan.accounts, 8, Features::ALL, LOGIN_TIMEOUT)
        .await?;
    let mut subject = Subject::Server(&mut server);
    let chat = Chat::begin(&clients, connections, pace)?;
    chat.row(&mut subject, run.options.timing(), row).await
}

/// The running chats between pairs of clients.
pub struct Chat {
    pace: Pace,
    meter: Arc<Meter>,
    workers: Workers,
    _schedule: Option<Schedule>,
}

impl Chat {
    /// Starts chats between consecutive pairs of accounts over these connections.
    pub fn begin(clients: &Clients, connections: Vec<Connection>, pace: Pace) -> Result<Self> {
        let jids = (0..).map(|account| clients.jid(account));
        Self::between(jids.zip(connections).collect(), pace)
    }

    /// Starts chats between consecutive pairs of these connections, each given with its JID.
    pub fn between(connections: Vec<(String, Connection)>, pace: Pace) -> Result<Self> {
        let meter = Arc::<Meter>::default();
        let pairs = connections.len() / 2;
        let rate = f64::from(pace.rate().unwrap_or(1));
        let pacer = Pacer::new(pairs, rate, matches!(pace, Pace::InStep(_)));
        let mut workers = Workers::new();
        let mut connections = connections.into_iter();
        for slot in 0..pairs {
            let (Some((_, from)), Some((recipient_jid, to))) =
                (connections.next(), connections.next())
            else {
                bail!("no pair")
            };
            let pair = Pair {
                from,
                to,
                recipient_jid,
                pace,
                pacer: pacer.clone(),
                slot,
                sent: 0,
                arrived: 0,
            };
            workers.spawn(pair.run(meter.recorder()));
        }
        Ok(Self {
            pace,
            meter,
            workers,
            _schedule: pace.rate().map(|_| pacer.run()),
        })
    }

    /// Measures for `time`, and leaves the chat running.
    pub async fn measure_for(
        &mut self,
        subject: &mut Subject<'_>,
        time: Duration,
        row: Row,
    ) -> Result<Row> {
        let row = measure_for(subject, time, &self.meter, &mut self.workers, row).await?;
        Ok(mark_if_slow(row, self.pace))
    }

    /// Measures a window after a warm-up, and ends the chat.
    pub async fn row(
        self,
        subject: &mut Subject<'_>,
        timing: (Duration, Duration),
        row: Row,
    ) -> Result<Row> {
        let row = window(subject, timing, &self.meter, self.workers, row).await?;
        Ok(mark_if_slow(row, self.pace))
    }
}

/// Marks a row whose rate was not reached, because its latencies grow with the length of the
/// window.
fn mark_if_slow(row: Row, pace: Pace) -> Row {
    let reached = row.per_second.unwrap_or_default();
    match pace.rate() {
        Some(rate) if reached < 0.95 * f64::from(rate) => {
            let note = format!("{} THE RATE WAS NOT REACHED", row.note);
            row.note(note.trim())
        }
        _ => row,
    }
}

/// A sender and its recipient. Each body starts with the time at which it was due, which gives the latency on arrival.
struct Pair {
    from: Connection,
    to: Connection,
    recipient_jid: String,
    pace: Pace,
    pacer: Pacer,
    slot: usize,
    sent: u64,
    arrived: u64,
}

impl Pair {
    async fn run(mut self, recorder: Recorder) -> Result<Infallible> {
        loop {
            self.send();
            self.wait_for_work().await?;
            let (pacer, mut bounced) = (&self.pacer, None);
            let arrived = &mut self.arrived;
            self.to.drain(|stanza| {
                let due =
                    text_after(stanza, "<body").and_then(|b| b.split(' ').next()?.parse().ok());
                if let Some(due) = due {
                    *arrived += 1;
                    recorder.record(pacer.now().saturating_sub(due));
                }
            })?;
            self.from.drain(|stanza| {
                if is_error(stanza) {
                    bounced = Some(String::from_utf8_lossy(stanza).into_owned());
                }
            })?;
            if let Some(bounced) = bounced {
                bail!("a message came back: {bounced}");
            }
        }
    }

    /// Queues every message whose time has come.
    fn send(&mut self) {
        let target_sent = match self.pace {
            Pace::Closed(window) => self.arrived + u64::from(window),
            _ => self.pacer.slots[self.slot].due(),
        };
        while self.sent < target_sent {
            let due = match self.pace {
                Pace::Closed(_) => self.pacer.now(),
                _ => self.pacer.due_at(self.slot, self.sent),
            };
            let stanza = format!(
                "<message to='{}' type='chat' id='m{}'><body>{due} {TEXT}</body></message>",
                self.recipient_jid, self.sent
            );
            self.from.push_stanza(&stanza);
            self.sent += 1;
        }
    }

    /// Waits until data has arrived or a message is due.
    async fn wait_for_work(&mut self) -> Result<()> {
        poll_fn(|context| {
            let mut is_ready = false;
            for connection in [&mut self.from, &mut self.to] {
                if let Poll::Ready(outcome) = connection.poll_progress(context) {
                    outcome?;
                    is_ready = true;
                }
            }
            let due = self.pacer.slots[self.slot].poll_due(context);
            is_ready |= self.pace.rate().is_some() && due > self.sent;
            if is_ready {
                Poll::Ready(Ok(()))
            } else {
                Poll::Pending
            }
        })
        .await
    }
}

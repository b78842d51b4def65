//! Pairs of connected users who chat while the crowd logs in.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::load::client::{Features, shown};
use crate::load::connection::Connection;
use crate::load::report::Row;
use crate::load::scanner::{attribute, is_error};
use crate::load::server::Distant;
use crate::load::stats::Latencies;

pub const ACCOUNTS: u32 = 10;
/// From the arrival of a pair's message to its next one.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Default)]
struct Tally {
    latencies: Latencies,
    sent: u32,
    errors: u32,
    first_error: Option<String>,
    is_finished: bool,
}

impl Tally {
    fn note(&mut self, outcome: Result<Duration>) {
        self.sent += 1;

        match outcome {
            Ok(latency) => self.latencies.add(latency.as_nanos() as u64),
            Err(error) => {
                self.errors += 1;
                self.first_error.get_or_insert_with(|| format!("{error:#}"));
            }
        }
    }
}

struct Pair {
    writer: Connection,
    reader: Connection,
    to: String,
    deadline: Duration,
}

impl Pair {
    async fn run(mut self, tally: Arc<Mutex<Tally>>) {
        let mut number = 0_u64;

        while !tally.lock().is_finished {
            number += 1;
            let outcome = self.exchange(&format!("chat-{number}")).await;
            tally.lock().note(outcome);

            sleep(PAUSE).await;
        }
    }

    /// Sends one message, and returns the time until it has arrived.
    async fn exchange(&mut self, id: &str) -> Result<Duration> {
        let began = Instant::now();
        self.writer.push_stanza(&format!(
            "<message type='chat' to='{}' id='{id}'><body>Hello</body><origin-id xmlns='urn:xmpp:sid:0' id='{id}'/></message>",
            self.to
        ));

        let has_id = |stanza: &[u8]| attribute(stanza, "id") == Some(id);
        let is_refusal = |stanza: &[u8]| has_id(stanza) && is_error(stanza);
        tokio::select! {
            arrived = self.reader.wait_for(has_id) => arrived.map(|_| began.elapsed()),
            refusal = self.writer.wait_for(is_refusal) => bail!("{}", shown(&refusal?)),
            () = sleep(self.deadline) => bail!("a message has missed the deadline"),
        }
    }
}

/// The pairs stop when this value is dropped.
pub struct Chat {
    tally: Arc<Mutex<Tally>>,
    pairs: JoinSet<()>,
}

impl Chat {
    /// Uses the [`ACCOUNTS`] accounts from `first` on.
    pub async fn start(target: &Distant, first: u32, deadline: Duration) -> Result<Self> {
        let tally = Arc::new(Mutex::new(Tally::default()));
        let mut pairs = JoinSet::new();

        for writer in (first..first + ACCOUNTS).step_by(2) {
            let reader = writer + 1;
            let pair = Pair {
                writer: target.clients(writer).login(writer, Features::ALL).await?,
                reader: target.clients(reader).login(reader, Features::ALL).await?,
                to: target.clients(reader).jid(reader),
                deadline,
            };
            pairs.spawn(pair.run(tally.clone()));
        }

        Ok(Self { tally, pairs })
    }

    pub fn reset(&self) {
        *self.tally.lock() = Tally::default();
    }

    /// Waits for the messages that are under way, and fills in the figures since the last reset.
    pub async fn finish(self, row: Row) -> Row {
        self.tally.lock().is_finished = true;
        self.pairs.join_all().await;

        let mut tally = std::mem::take(&mut *self.tally.lock());
        let error = tally.first_error.as_deref().unwrap_or("no errors");
        let note = format!("of {} messages; {error}", tally.sent);

        Row {
            p50_ms: tally.latencies.percentile_ms(50.0),
            p99_ms: tally.latencies.percentile_ms(99.0),
            ..row.value(f64::from(tally.errors), "failed").note(note)
        }
    }
}

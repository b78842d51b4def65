//! One client sends a stanza to many, and sends the next once all have received an earlier one.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Instant;

use anyhow::{Context, Result, anyhow};
use futures_util::task::AtomicWaker;

use crate::load::connection::Connection;
use crate::load::measure::{Meter, Recorder, Workers};
use crate::load::scanner::is_error;

/// The stanzas that are broadcast.
#[derive(Clone, Copy)]
pub struct Broadcast {
    /// The stanza of each round.
    pub stanza_for: fn(u64) -> String,
    /// Recognises such a stanza at a recipient.
    pub is_delivery: fn(&[u8]) -> bool,
    /// The stanzas that are in flight at once.
    pub window: u32,
}

/// Starts broadcasts from the first client to the others. Each delivery is one operation, and the
/// latency is the time until the last recipient has it.
pub fn begin(
    workers: &mut Workers,
    meter: &Arc<Meter>,
    connections: Vec<Connection>,
    broadcast: Broadcast,
) -> Result<()> {
    begin_with(
        workers,
        meter,
        connections,
        broadcast.stanza_for,
        broadcast.is_delivery,
        broadcast.window,
    )
}

/// Like [`begin`], for stanzas that depend on more than the round.
pub fn begin_with(
    workers: &mut Workers,
    meter: &Arc<Meter>,
    connections: Vec<Connection>,
    stanza_for: impl Fn(u64) -> String + Send + 'static,
    is_delivery: fn(&[u8]) -> bool,
    window: u32,
) -> Result<()> {
    let progress = Arc::new(Progress::default());
    let mut connections = connections.into_iter();
    let sender = connections.next().context("no sender")?;
    let recipients = connections.len() as u64;
    workers.spawn(send_rounds(
        sender,
        progress.clone(),
        recipients,
        window,
        stanza_for,
        meter.recorder(),
    ));
    for recipient in connections {
        workers.spawn(receive(
            recipient,
            progress.clone(),
            is_delivery,
            meter.recorder(),
        ));
    }
    Ok(())
}

#[derive(Default)]
struct Progress {
    delivered: AtomicU64,
    waker: AtomicWaker,
}

async fn send_rounds(
    mut sender: Connection,
    progress: Arc<Progress>,
    recipients: u64,
    window: u32,
    stanza_for: impl Fn(u64) -> String,
    recorder: Recorder,
) -> Result<Infallible> {
    let (mut round, mut in_flight) = (0, VecDeque::new());
    loop {
        while in_flight.len() < window as usize {
            sender.push_stanza(&stanza_for(round + 1 + in_flight.len() as u64));
            in_flight.push_back(Instant::now());
        }
        round += 1;
        let begun = in_flight.pop_front().context("the window is 0")?;
        poll_fn(|context| {
            progress.waker.register(context.waker());
            while let Poll::Ready(outcome) = sender.poll_progress(context) {
                outcome?;
                let mut refused = None;
                sender.drain(|stanza| {
                    if is_error(stanza) {
                        refused = Some(String::from_utf8_lossy(stanza).into_owned());
                    }
                })?;
                if let Some(refused) = refused {
                    return Poll::Ready(Err(anyhow!("refused: {refused}")));
                }
            }
            if progress.delivered.load(Ordering::Acquire) < round * recipients {
                return Poll::Pending;
            }
            Poll::Ready(Ok(()))
        })
        .await?;
        recorder.latency(u64::try_from(begun.elapsed().as_nanos())?);
    }
}

async fn receive(
    mut recipient: Connection,
    progress: Arc<Progress>,
    is_delivery: fn(&[u8]) -> bool,
    recorder: Recorder,
) -> Result<Infallible> {
    loop {
        let mut delivered = 0;
        recipient.drain(|stanza| delivered += u64::from(is_delivery(stanza)))?;
        if delivered > 0 {
            recorder.count(delivered);
            progress.delivered.fetch_add(delivered, Ordering::AcqRel);
            progress.waker.wake();
        }
        poll_fn(|context| recipient.poll_progress(context)).await?;
    }
}

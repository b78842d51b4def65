//! The webhook of the loss test, in which clients send numbered messages while the server is killed and restarted.
//!
//! The server calls the webhook twice for a message. As a *filter*, it is asked whether the message is allowed, and always
//! agrees. Later it is notified with an event, which the server stores with the message and repeats under the same id until it is
//! accepted. The accepted events must match each archive, without gaps or duplicates and in order.
//!
//! The test identifies accounts and rooms by number. A `Message` is the sender, recipient and sequence number that a body
//! encodes.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use eider_storage::{AccountId, RoomFound, Storage, Timestamp};
use parking_lot::Mutex;
use raft_store::random::Random as _;
use serde_json::Value;
use tokio::task::JoinSet;

use super::record::Message;
use super::run::Options;
use super::verdict::{Observations, Verdict, archived};
use crate::harness::{WEBHOOK_SECRET, Webhook};

const NAME: &str = "loss";
const OPTIONS: &str =
    "events = ['message', 'room_message']\nfilters = ['message']\non_failure = 'refuse'";
/// One notification in this many is refused, so that the server has to repeat it.
const REFUSE_EACH: u64 = 100;
/// At the end, the server has this long to send the next outstanding event.
const NEXT_EVENT_TIMEOUT: Duration = Duration::from_secs(60);

/// The events that the receiver has accepted, without their repetitions.
#[derive(Default, Clone)]
struct Accepted {
    ids: HashSet<String>,
    /// The messages for each account and room, by its number, in the order of their first acceptance.
    messages: HashMap<u32, Vec<Message>>,
    repetitions: usize,
}

impl Accepted {
    fn note(&mut self, event: &Value) {
        if !self.ids.insert(event["id"].to_string()) {
            self.repetitions += 1;
        } else if let Some(message) = event["data"]["body"].as_str().and_then(Message::parse) {
            self.messages
                .entry(message.recipient)
                .or_default()
                .push(message);
        }
    }

    /// How many of these messages have no event yet.
    fn count_missing(&self, expected: &[Message]) -> usize {
        let got: HashSet<&Message> = self.messages.values().flatten().collect();
        expected.iter().filter(|one| !got.contains(one)).count()
    }
}

/// The running receiver.
pub struct Hooks {
    /// The configuration that makes the server call it.
    pub section: String,
    accepted: Arc<Mutex<Accepted>>,
    _task: JoinSet<()>,
}

impl Hooks {
    /// Starts it, if the options ask for it.
    pub async fn start(options: &Options) -> Result<Option<Hooks>> {
        if !options.hooks {
            return Ok(None);
        }
        let mut webhook = Webhook::start().await?;
        let (section, random) = (webhook.section(NAME, OPTIONS), options.random("hook"));
        let (accepted, mut task) = (Arc::<Mutex<Accepted>>::default(), JoinSet::new());
        let noted = accepted.clone();
        task.spawn(async move {
            loop {
                // An error only means that no call has come for a while.
                let Ok(call) = webhook.call().await else {
                    continue;
                };
                // A call that neither branch answers is dropped, which refuses it with the status 500.
                if call.event["type"] == "filter.message" {
                    call.answer(200, r#"{"allow":true}"#);
                } else if call.verify(WEBHOOK_SECRET).is_ok() && random.below(REFUSE_EACH) > 0 {
                    noted.lock().note(&call.answer(200, ""));
                }
            }
        });
        Ok(Some(Hooks {
            section,
            accepted,
            _task: task,
        }))
    }

    /// Waits while the running server sends the events of acknowledged messages.
    pub async fn wait(&self, observations: &Observations) {
        let expected = acknowledged(observations);
        let (mut missing, mut last_progress) = (usize::MAX, Instant::now());
        while missing > 0 && last_progress.elapsed() < NEXT_EVENT_TIMEOUT {
            tokio::time::sleep(Duration::from_millis(200)).await;
            let still_missing = self.accepted.lock().count_missing(&expected);
            if still_missing < missing {
                (missing, last_progress) = (still_missing, Instant::now());
            }
        }
    }

    /// Compares the events with what the killed server has stored, and adds the differences to the verdict. `Verdict::report`
    /// records a description and returns 1, so that it can be added to a count.
    pub async fn judge(
        &self,
        verdict: &mut Verdict,
        observations: &Observations,
        storage: &dyn Storage,
    ) -> Result<()> {
        let mut accepted = self.accepted.lock().clone();
        let (events, repetitions) = (accepted.ids.len(), accepted.repetitions);
        println!(
            "    the hook accepted {events} events, and {repetitions} repetitions with the same id"
        );
        let missing = accepted.count_missing(&acknowledged(observations));
        if missing > 0 {
            verdict.report(format!(
                "the hook got no event for {missing} acknowledged messages"
            ));
            verdict.undelivered += missing;
        }
        // `wait` has covered only acknowledged messages. Others may be in an archive too, with their events still in the
        // server's queue in the database. Read that queue, and treat those events as accepted.
        let mut start = eider_storage::HookCursor::default();
        let heads = storage.hook_event_heads(NAME, &mut start, u32::MAX).await?;
        let numbers: Vec<i64> = heads.iter().map(|head| head.number).collect();
        for (_, waiting) in storage.hook_events(NAME, &numbers).await? {
            accepted.note(&serde_json::from_slice(&waiting.body)?);
        }
        for (recipient, messages) in &accepted.messages {
            let location = format!("in the hook's events for {recipient}");
            verdict.check_send_order(&location, messages);
            if messages.iter().collect::<HashSet<_>>().len() < messages.len() {
                verdict.archive_duplicates +=
                    verdict.report(format!("{location}: one message has two ids"));
            }
        }
        for (recipient, id) in archives(observations, storage).await? {
            let mut archive = archived(storage, id).await?;
            // An account's archive also has the messages that it sent, whose events are listed under their recipients.
            archive.retain(|message| message.recipient == recipient);
            let events = accepted.messages.remove(&recipient).unwrap_or_default();
            let differs = |index: &usize| events.get(*index) != archive.get(*index);
            if let Some(index) = (0..events.len().max(archive.len())).find(differs) {
                let (event, stored) = (events.get(index), archive.get(index));
                let finding = format!(
                    "event {index} for {recipient} is {event:?}, but the archive has {stored:?}"
                );
                verdict.out_of_archive_order += verdict.report(finding);
            }
        }
        Ok(())
    }
}

/// The messages, direct or in rooms, that the server has acknowledged to their senders.
fn acknowledged(observations: &Observations) -> Vec<Message> {
    let in_rooms = observations.rooms.iter().map(|rooms| &rooms.record);
    let records = in_rooms.chain([&observations.record]);
    records
        .flat_map(|record| record.acknowledged().into_values().flatten())
        .collect()
}

/// The test's number and the database's id of each account and room that has an archive.
async fn archives(
    observations: &Observations,
    storage: &dyn Storage,
) -> Result<Vec<(u32, AccountId)>> {
    let mut archives = Vec::new();
    for (number, jid) in &observations.accounts.archiving {
        let (localpart, host) = jid.split_once('@').context("no account")?;
        let id = storage.account_id(host, localpart).await?;
        archives.push((*number, id.with_context(|| format!("{jid} is gone"))?));
    }
    for (number, jid) in observations.rooms.iter().flat_map(|rooms| &rooms.addresses) {
        let (name, service) = jid.split_once('@').context("no room")?;
        let Some(RoomFound::Room(room, ..)) =
            storage.room_find(service, name, Timestamp(0)).await?
        else {
            bail!("{jid} is gone");
        };
        archives.push((*number, room.id));
    }
    Ok(archives)
}

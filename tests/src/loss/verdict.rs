//! Compares what was acknowledged with what was stored and delivered.
//!
//! Accounts are identified by numbers, and a `Message` by its sender, its recipient and a number that counts the messages between
//! the two. Its `SendOutcome` decides what must have happened to it. An `Acknowledged` message must be archived and delivered. A
//! `Refused` one was bounced as not stored, and must not be archived. A message that is only `Sent` got no answer, and an
//! `Unconfirmed` one got an error which says that it may have arrived. These two may be lost, but must be delivered if they are
//! in the recipient's archive.
//!
//! A `Route` is the way in which a message reached a resource: immediately (`Live`), later with a delay stamp, as a carbon copy
//! (`Copied`), or from an archive query.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use anyhow::{Context, Result};
use eider_storage::{AccountId, ArchiveFilter, Direction, PageRequest, Storage};

use super::contacts::Comparison;
use super::record::{Client, Message, Record, Route, SendOutcome, Wait};
use super::remote::REMOTE_DOMAIN;
use super::rooms::RoomObservations;

/// The counts in the result table. Those from [`Verdict::missing`] on must be zero.
#[derive(Debug, Default, Clone)]
pub struct Verdict {
    pub sent: usize,
    /// Sent messages that the server acknowledged.
    pub acknowledged: usize,
    /// Messages that bounced with an error, so that no guarantee applies.
    pub refused: usize,
    /// Affiliation changes that the rooms confirmed.
    pub affiliation_changes: usize,
    /// Contact and occupant lists that were checked at the end.
    pub lists: usize,
    /// Carbon copies received.
    pub carbon_copies: usize,
    /// Resumption attempts.
    pub resumption_attempts: usize,
    /// The clients that could not resume, and how long each was away.
    pub not_resumed: Vec<(Client, Duration)>,
    /// The longest time that a client was involuntarily disconnected.
    pub longest_away: Duration,
    /// The longest time that a message waited for its answer.
    pub longest_wait: Duration,
    /// How long the slowest message of each sender waited, and what happened meanwhile.
    pub waits: Vec<(Duration, String)>,
    /// Messages that were delivered again to a client that had acknowledged them.
    pub redelivered_after_ack: usize,
    /// Acknowledged and not in an archive that should have it.
    pub missing: usize,
    /// Acknowledged, or in the recipient's archive, and delivered to no resource of the recipient.
    pub undelivered: usize,
    /// Archived twice, or archived despite a refusal, after which the sender would resend it.
    pub archive_duplicates: usize,
    /// Delivered to one session more than once.
    pub duplicates_in_session: usize,
    /// Later in an archive, or at a receiver, than a message sent after it.
    pub disordered: usize,
    /// Delivered live in a different order than the archive's.
    pub out_of_archive_order: usize,
    /// Occupants that were removed from a room although their session survived.
    pub removed: usize,
    /// Confirmed affiliation changes that were lost.
    pub lost_affiliation_changes: usize,
    /// Entries of contact and occupant lists that were wrong or missing at the end.
    pub wrong_list_entries: usize,
    /// Descriptions of the first findings.
    pub findings: Vec<String>,
}

/// The most findings that are described.
const FINDINGS_MAX: usize = 20;

impl Verdict {
    /// Whether no guarantee was violated.
    pub fn holds(&self) -> bool {
        let broken = [
            self.missing,
            self.undelivered,
            self.archive_duplicates,
            self.duplicates_in_session,
            self.disordered,
            self.out_of_archive_order,
            self.removed,
            self.lost_affiliation_changes,
            self.wrong_list_entries,
        ];
        broken.iter().sum::<usize>() == 0
    }

    /// Adds the counts and waiting times that the senders recorded.
    pub(super) fn count(&mut self, record: &Record) {
        let sent = record.all_sent();
        let waits = record.longest_waits();
        let longest_wait = waits.iter().map(|wait| wait.time).max();
        self.sent += sent.len();
        self.acknowledged += count(&sent, SendOutcome::Acknowledged);
        self.refused += count(&sent, SendOutcome::Refused) + count(&sent, SendOutcome::Unconfirmed);
        self.resumption_attempts += record.resumption_attempts();
        self.not_resumed.extend(record.not_resumed());
        self.longest_away = self.longest_away.max(record.longest_away());
        self.longest_wait = self.longest_wait.max(longest_wait.unwrap_or_default());
        self.waits.extend(
            waits
                .iter()
                .map(|wait| (wait.time, describe_wait(record, wait))),
        );
    }

    /// Keeps the description of a violation. Returns 1, which the caller adds to the matching count.
    pub(super) fn report(&mut self, what: String) -> usize {
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push(what);
        }
        1
    }

    /// Checks that the messages of each sender to each recipient are in sending order.
    pub(super) fn check_send_order(&mut self, location: &str, messages: &[Message]) {
        let mut last: HashMap<(u32, u32), u32> = HashMap::new();
        for message in messages {
            let last = last.entry((message.sender, message.recipient)).or_insert(0);
            if message.number < *last {
                let later = *last;
                self.disordered +=
                    self.report(format!("{location}: {message:?} after number {later}"));
            }
            *last = (*last).max(message.number);
        }
    }

    /// Checks that live messages arrived in the order of the archive.
    pub(super) fn check_archive_order(
        &mut self,
        location: &str,
        messages: &[Message],
        archive: &[Message],
    ) {
        let positions: HashMap<Message, usize> = archive.iter().copied().zip(0..).collect();
        let mut last: Option<(usize, Message)> = None;
        for message in messages {
            let Some(at) = positions.get(message).copied() else {
                continue;
            };
            if let Some((_, before)) = last.filter(|(position, _)| *position > at) {
                self.out_of_archive_order +=
                    self.report(format!("{location}: {message:?} after {before:?}"));
            }
            last = Some((at, *message));
        }
    }
}

/// The accounts, grouped by the guarantees that apply to them.
pub struct Accounts {
    /// Accounts with archiving enabled, and their JIDs.
    pub archiving: HashMap<u32, String>,
    /// Accounts with one resource, which must receive both delayed and live messages in order.
    pub single_resource: HashSet<u32>,
    /// Accounts that may miss messages in transit. Without stream management, a message counts as delivered once the server has
    /// written it, and a crash can still lose it.
    pub may_miss_messages: HashSet<u32>,
}

/// The clients' observations, which are compared with the database.
pub struct Observations {
    /// The chat messages that were sent and received.
    pub record: Record,
    pub accounts: Accounts,
    /// The observations in rooms, if the run has any.
    pub rooms: Option<RoomObservations>,
    /// The check of presence and occupant lists.
    pub presence: Comparison,
    /// Descriptions of the guarantees that were broken for sleeping phones. Each counts as one undelivered message.
    pub phones: Vec<String>,
}

/// Reads the archives. `remote_storage` is the remote server's storage, if there is one.
async fn archives(
    observations: &Observations,
    storage: &dyn Storage,
    remote_storage: Option<&dyn Storage>,
) -> Result<HashMap<u32, Vec<Message>>> {
    let mut archives = HashMap::new();
    for (account, jid) in &observations.accounts.archiving {
        let (localpart, host) = jid.split_once('@').context("no account")?;
        let storage = remote_storage
            .filter(|_| host == REMOTE_DOMAIN)
            .unwrap_or(storage);
        let id = storage.account_id(host, localpart).await?;
        let id = id.with_context(|| format!("{jid} is gone"))?;
        let mut messages = archived(storage, id).await?;
        // A message that the remote server bounced rightly stays in its sender's archive, so it is ignored there.
        let is_returned = |message: &Message| {
            message.sender == *account && observations.record.error(*message).is_some()
        };
        messages.retain(|message| remote_storage.is_none() || !is_returned(message));
        archives.insert(*account, messages);
    }
    Ok(archives)
}

/// Compares the observations with the archives. `remote_storage` is the remote server's storage, if there is one.
///
/// `received` has each account's messages in the order of their first arrival at any resource, without carbon copies. `orders`
/// has a separate list for each resource and route, including carbon copies.
pub async fn verdict(
    observations: &Observations,
    storage: &dyn Storage,
    remote_storage: Option<&dyn Storage>,
) -> Result<Verdict> {
    let Observations {
        record,
        accounts,
        rooms,
        presence,
        phones,
    } = observations;
    let sent = record.all_sent();
    let received = record.all_received();
    let orders = record.all_orders();
    let mut verdict = Verdict {
        lists: presence.lists,
        redelivered_after_ack: record.redelivered_after_ack(),
        duplicates_in_session: record.session_duplicates().len(),
        ..Verdict::default()
    };
    verdict.count(record);
    verdict.undelivered += phones.len();
    verdict.findings.extend_from_slice(phones);
    for (account, resource, message) in record.session_duplicates() {
        verdict.report(format!(
            "again at account {account}, resource {resource}: {message:?}"
        ));
    }
    let archive = archives(observations, storage, remote_storage).await?;
    judge_archives(&mut verdict, record, &archive);
    let mut delivered = by_account(&received);
    // Acknowledging a carbon copy also counts as delivery.
    let copies = orders.iter().filter(|((.., via), _)| *via == Route::Copied);
    delivered.extend(copies.flat_map(|((account, ..), messages)| {
        let account = *account;
        messages.iter().map(move |message| (account, *message))
    }));
    let in_archives = by_account(&archive);
    let guaranteed = sent
        .iter()
        .filter(|(message, _)| !accounts.may_miss_messages.contains(&message.recipient));
    judge_deliveries(&mut verdict, guaranteed, &delivered, &in_archives);
    // With two resources, messages that one never acknowledged may reach the other after newer ones. So the order across all
    // routes is checked only for accounts with one resource. Live messages and carbon copies must always be in order.
    for account in &accounts.single_resource {
        if let Some(messages) = received.get(account) {
            verdict.check_send_order(&format!("at account {account}"), messages);
        }
    }
    for ((account, resource, route), messages) in &orders {
        if *route == Route::Copied {
            verdict.carbon_copies += messages.len();
        }
        if matches!(route, Route::Live | Route::Copied) {
            let location = format!("at account {account}, resource {resource}, {route:?}");
            verdict.check_send_order(&location, messages);
            if let Some(archive) = archive.get(account) {
                verdict.check_archive_order(&location, messages, archive);
            }
        }
    }
    if let Some(rooms) = rooms {
        rooms.judge(&mut verdict, storage).await?;
    }
    for finding in &presence.wrong {
        verdict.wrong_list_entries += verdict.report(finding.clone());
    }
    Ok(verdict)
}

/// Every message that was acknowledged, or is in the recipient's archive, must have been delivered.
fn judge_deliveries<'sent>(
    verdict: &mut Verdict,
    sent: impl Iterator<Item = (&'sent Message, &'sent SendOutcome)>,
    delivered: &HashSet<(u32, Message)>,
    in_archives: &HashSet<(u32, Message)>,
) {
    for (message, outcome) in sent {
        let delivery = (message.recipient, *message);
        let must_arrive = match outcome {
            SendOutcome::Acknowledged => true,
            SendOutcome::Sent | SendOutcome::Unconfirmed => in_archives.contains(&delivery),
            SendOutcome::Refused => false,
        };
        if must_arrive && !delivered.contains(&delivery) {
            verdict.undelivered += verdict.report(format!("never delivered: {message:?}"));
        }
    }
}

/// A wait for an answer, with what happened meanwhile.
fn describe_wait(record: &Record, wait: &Wait) -> String {
    let (message, time) = (wait.message, wait.time.as_millis());
    let meanwhile = record.events_during(wait).join("\n        ");
    format!("{message:?} waited {time} ms for its answer\n        {meanwhile}")
}

fn by_account(messages: &HashMap<u32, Vec<Message>>) -> HashSet<(u32, Message)> {
    let all = messages.iter();
    all.flat_map(|(account, messages)| messages.iter().map(|message| (*account, *message)))
        .collect()
}

fn count(sent: &BTreeMap<Message, SendOutcome>, outcome: SendOutcome) -> usize {
    sent.values().filter(|other| **other == outcome).count()
}

/// Checks that each archive has its owner's sent and received messages, once and in order.
pub(super) fn judge_archives(
    verdict: &mut Verdict,
    record: &Record,
    archive: &HashMap<u32, Vec<Message>>,
) {
    for (owner, messages) in archive {
        let mut distinct = HashSet::new();
        for message in messages {
            if !distinct.insert(*message) {
                verdict.archive_duplicates +=
                    verdict.report(format!("twice in the archive of {owner}: {message:?}"));
            }
        }
        verdict.check_send_order(&format!("in the archive of {owner}"), messages);
        judge_archive(verdict, record, *owner, &distinct);
    }
}

fn judge_archive(verdict: &mut Verdict, record: &Record, owner: u32, archive: &HashSet<Message>) {
    let sent = record.all_sent();
    let concerns = |message: &Message| message.sender == owner || message.recipient == owner;
    for (message, outcome) in sent.iter().filter(|(message, _)| concerns(message)) {
        let is_archived = archive.contains(message);
        if *outcome == SendOutcome::Acknowledged && !is_archived {
            verdict.missing +=
                verdict.report(format!("missing in the archive of {owner}: {message:?}"));
        }
        if *outcome == SendOutcome::Refused && is_archived {
            let error = record.error(*message).unwrap_or_default();
            verdict.archive_duplicates += verdict.report(format!(
                "refused, yet in the archive of {owner}: {message:?}: {error}"
            ));
        }
    }
}

/// All messages of one archive.
pub(super) async fn archived(storage: &dyn Storage, id: AccountId) -> Result<Vec<Message>> {
    let bodies = bodies(storage, id).await?;
    Ok(bodies
        .iter()
        .filter_map(|body| Message::parse(body))
        .collect())
}

/// The texts of all messages in an archive.
pub(super) async fn bodies(storage: &dyn Storage, id: AccountId) -> Result<Vec<String>> {
    let mut messages = Vec::new();
    let mut page = PageRequest {
        direction: Direction::Forward,
        anchor: None,
        limit: 500,
        bytes_max: u64::MAX,
        count_max: 0,
    };
    loop {
        let result = storage
            .archive_query(id, &ArchiveFilter::default(), &page)
            .await?;
        for row in &result.rows {
            messages.extend(super::channel::body(&row.bytes).map(str::to_owned));
        }
        match result.rows.last() {
            Some(last) if !result.complete => page.anchor = Some(last.pos),
            _ => return Ok(messages),
        }
    }
}

//! Starts and stops the clients of one run of the loss test, which checks that no acknowledged message is lost under faults.
//! Senders write to the receivers in turn, and there is one receiving account for every [`ReceiverBehaviour`]. All of them write
//! what they send and receive into a shared `Record`, which is judged after the run.
//!
//! Accounts are numbered in this order: senders, one receiver per behaviour, the idle receivers of `--waiting`, contacts, room
//! occupants and phones. An *answer* is the server's acknowledgement or bounce of a message. A client is *managed* if it uses
//! stream management.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tokio::task::JoinSet;

use super::catch_up::CatchUp;
use super::channel::{self, Endpoints, LoginOptions};
use super::contacts::{self, Comparison, Contacts};
use super::phones;
use super::receiver::{Receiver, ReceiverBehaviour};
use super::record::{Record, Route};
use super::rooms::{self, Rooms};
use super::run::Options;
use super::sender::Sender;
use super::verdict::{Accounts, Observations};
use crate::load::fast::Device;
use crate::load::scanner::attribute;

pub const SENDERS: u32 = 5;
/// The senders with a lower number than this put origin-ids (XEP-0359) into their messages.
const WITH_ORIGIN_IDS: u32 = 2;
/// The sender that does not use stream management.
const UNMANAGED: u32 = SENDERS - 1;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Once all members run, no client may go without an answer for this long.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// If a recovery takes longer, the clients slow down. A machine that is too slow for the rate would never clear its backlog.
const THROTTLE_AFTER: Duration = Duration::from_secs(15);
/// Additional time at the start for each client of `--waiting`.
const TIME_PER_WAITING_LOGIN: Duration = Duration::from_secs(1);

/// The total number of accounts. Those of the rooms and then the phones are numbered last.
pub fn accounts(options: &Options) -> u32 {
    chat_accounts(options)
        + contacts::accounts(options)
        + rooms::accounts(options)
        + phones::accounts(options)
}

/// Whether an account is on the remote server, in a run that has one. That server has the first sender without origin-ids, and
/// all accounts after the first receiver, whose number is `SENDERS`.
pub fn is_remote(account: u32) -> bool {
    account == WITH_ORIGIN_IDS || account > SENDERS
}

/// The receiver behaviours that have one account each.
fn behaviours(options: &Options) -> impl Iterator<Item = ReceiverBehaviour> {
    let bind2 = ReceiverBehaviour::BIND2
        .into_iter()
        .filter(|_| options.bind2);
    ReceiverBehaviour::ALL.into_iter().chain(bind2)
}

/// The number of senders and receivers, not counting those of `--waiting`.
fn core_accounts(options: &Options) -> u32 {
    SENDERS + behaviours(options).map(|_| 1).sum::<u32>()
}

/// The number of accounts that send or receive chat messages.
fn chat_accounts(options: &Options) -> u32 {
    core_accounts(options) + options.waiting
}

/// The receiving accounts and their behaviours.
fn receiving(options: &Options) -> impl Iterator<Item = (u32, ReceiverBehaviour)> {
    let waiting = (core_accounts(options)..chat_accounts(options))
        .map(|account| (account, ReceiverBehaviour::Waiting));
    (SENDERS..).zip(behaviours(options)).chain(waiting)
}

/// The recipients in sending order. The accounts of `--waiting` get half of the messages, however
/// many of them there are.
fn recipients(options: &Options) -> Vec<u32> {
    let core_accounts = SENDERS..core_accounts(options);
    if options.waiting == 0 {
        return core_accounts.collect();
    }
    let waiting = core_accounts.end..chat_accounts(options);
    let pairs = waiting.zip(core_accounts.cycle());
    pairs.flat_map(|(one, other)| [one, other]).collect()
}

/// All clients of a run of the loss test.
pub struct Crowd {
    accounts: Accounts,
    record: Record,
    senders: JoinSet<()>,
    stop_sending: Arc<AtomicBool>,
    receivers: Vec<Receiver>,
    receiving: JoinSet<()>,
    stop_receiving: Arc<AtomicBool>,
    rooms: Option<Rooms>,
    contacts: Option<Contacts>,
    /// Whether the run is meant to lose messages, so that waiting for them is pointless.
    pub expects_loss: bool,
}

impl Crowd {
    /// Starts all clients, and waits until the receivers are connected, so that the first fault affects them all.
    pub async fn begin(options: &Options, endpoints: &Endpoints) -> Result<Crowd> {
        let accounts = set_archive_preferences(options, endpoints).await?;
        let record = Record::default();
        let (stop_sending, stop_receiving) = (Arc::default(), Arc::default());
        let senders = start_senders(options, endpoints, &record, &stop_sending);
        let receivers = receivers(options, endpoints, &record, &stop_receiving);
        let receive = |receiver: &Receiver| {
            let name = format!("receiver {}/{}", receiver.account, receiver.resource);
            receiver.clone().run(options.random(&name))
        };
        let receiving = receivers.iter().map(receive).collect();
        let began = Instant::now();
        let connects_at_start =
            |receiver: &&Receiver| receiver.behaviour != ReceiverBehaviour::Offline;
        while record.connected_clients() < receivers.iter().filter(connects_at_start).count() {
            let is_late =
                began.elapsed() > RECOVERY_TIMEOUT + TIME_PER_WAITING_LOGIN * options.waiting;
            ensure!(
                !is_late,
                "only {} receivers have logged in",
                record.connected_clients()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let contacts = match options.checks_presence() {
            true => Some(Contacts::begin(options, endpoints, chat_accounts(options)).await?),
            false => None,
        };
        let first_occupant = chat_accounts(options) + contacts::accounts(options);
        let rooms = match options.rooms {
            true => Some(Rooms::begin(options, endpoints, first_occupant).await?),
            false => None,
        };
        Ok(Crowd {
            accounts,
            record,
            senders,
            stop_sending,
            receivers,
            receiving,
            stop_receiving,
            rooms,
            contacts,
            expects_loss: options.no_sync,
        })
    }

    /// Records a fault that affects all clients.
    pub fn note_event(&self, what: &str) {
        self.record.note_event(None, what.to_owned());
        if let Some(rooms) = &self.rooms {
            rooms.note_event(what);
        }
    }

    /// Prepares for faults under which the server stays up and refuses messages.
    ///
    /// From now on, room occupants always try to resume. One that abandoned its session would miss the errors that are queued
    /// there, and would send a refused message again after later ones have been stored.
    pub async fn expect_refusals(&self) -> Result<()> {
        if let Some(rooms) = &self.rooms {
            rooms.always_resumes.store(true, Ordering::Relaxed);
        }
        // Once everybody has an answer to a new message, no session that was abandoned earlier has messages left to refuse.
        self.wait_for_answers().await
    }

    /// Waits until each occupant, and each sender with stream management, has an answer to a message sent after this call.
    pub async fn wait_for_answers(&self) -> Result<()> {
        let began = Instant::now();
        let senders = (0..SENDERS).filter(|sender| *sender != UNMANAGED);
        let mut unanswered: Vec<_> = senders
            .map(|sender| ("sender", sender, &self.record))
            .collect();
        if let Some(rooms) = &self.rooms {
            let occupants = rooms.accounts.clone();
            unanswered.extend(occupants.map(|account| ("occupant", account, &rooms.record)));
        }
        while !unanswered.is_empty() {
            for (kind, account, record) in &unanswered {
                let since = record
                    .answered_at(*account)
                    .map_or(began, |at| at.max(began));
                ensure!(
                    since.elapsed() < RECOVERY_TIMEOUT,
                    "{kind} {account} has had no answer for {RECOVERY_TIMEOUT:?} (clients that have not recovered: {}): {}",
                    unanswered.len(),
                    record.describe(*account)
                );
            }
            self.set_throttled(began.elapsed() > THROTTLE_AFTER);
            tokio::time::sleep(POLL_INTERVAL).await;
            unanswered.retain(|(_, account, record)| !record.has_answer_since(*account, began));
        }
        self.set_throttled(false);
        Ok(())
    }

    /// While they are throttled, clients send a new message only if all their earlier ones are answered.
    fn set_throttled(&self, is_throttled: bool) {
        self.record.set_throttled(is_throttled);
        if let Some(rooms) = &self.rooms {
            rooms.record.set_throttled(is_throttled);
        }
    }

    /// Waits until every receiver that queries its archive has something to find there, which a short run may not have sent yet.
    /// All of them fetch the messages of the first sender.
    async fn fill_archives(&self) -> Result<()> {
        let began = Instant::now();
        for receiver in self
            .receivers
            .iter()
            .filter(|receiver| receiver.behaviour.fetches())
        {
            let account = receiver.account;
            let has_message = || {
                let acknowledged = self.record.acknowledged().remove(&account);
                acknowledged.is_some_and(|all| all.iter().any(|message| message.sender == 0))
            };
            while !has_message() {
                ensure!(
                    began.elapsed() < RECOVERY_TIMEOUT,
                    "no message to account {account} is acknowledged"
                );
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Stops the senders, lets the receivers collect their outstanding messages, and returns all observations.
    pub async fn end(self) -> Result<Observations> {
        self.fill_archives().await?;
        self.stop_sending.store(true, Ordering::Relaxed);
        let presence = match self.contacts {
            Some(contacts) => contacts.end().await,
            None => Comparison::default(),
        };
        self.senders.join_all().await;
        let rooms = match self.rooms {
            Some(rooms) => Some(rooms.end().await?),
            None => None,
        };
        self.stop_receiving.store(true, Ordering::Relaxed);
        self.receiving.join_all().await;
        // Each receiver now waits for the acknowledged messages to its account, unless they are allowed to be lost.
        let mut expected = self.record.acknowledged();
        expected.retain(|account, _| {
            !self.expects_loss && !self.accounts.may_miss_messages.contains(account)
        });
        let collect = |receiver: Receiver| {
            let expected = expected.get(&receiver.account).cloned();
            receiver.collect(expected.unwrap_or_default())
        };
        let collecting: JoinSet<()> = self.receivers.iter().cloned().map(collect).collect();
        collecting.join_all().await;
        // Check that the test was not vacuous. `orders` has the received messages of each resource, by the way they arrived.
        let orders = self.record.all_orders();
        for Receiver {
            account,
            resource,
            behaviour,
            ..
        } in self.receivers
        {
            let should_fetch =
                behaviour.fetches() && self.accounts.archiving.contains_key(&account);
            ensure!(
                !should_fetch || orders.contains_key(&(account, resource, Route::Fetched)),
                "account {account} fetched nothing from its archive, so that was not tested"
            );
        }
        Ok(Observations {
            record: self.record,
            accounts: self.accounts,
            rooms,
            presence,
            phones: Vec::new(),
        })
    }
}

/// Turns archiving off for the receivers that do without it, and groups the accounts by their
/// guarantees.
async fn set_archive_preferences(options: &Options, endpoints: &Endpoints) -> Result<Accounts> {
    let behaviours = || receiving(options);
    // These accounts must get all messages in the order in which they were sent. That cannot be required with two resources, or
    // of a client that fetches a part of its archive, which gets the messages in between later.
    let single_resource = behaviours()
        .filter(|(_, behaviour)| behaviour.resources().len() == 1 && !behaviour.fetches());
    let unmanaged =
        behaviours().filter(|(_, behaviour)| *behaviour == ReceiverBehaviour::Unmanaged);
    let mut accounts = Accounts {
        archiving: HashMap::new(),
        single_resource: single_resource.map(|(account, _)| account).collect(),
        // Without stream management, a message counts as delivered once the server has written it, so a crash can lose it. That
        // is tolerated only in a run against an external deployment (`service`).
        may_miss_messages: match options.service {
            Some(_) => unmanaged.map(|(account, _)| account).collect(),
            None => HashSet::new(),
        },
    };
    if options.no_archive {
        return Ok(accounts);
    }
    let all = (0..chat_accounts(options)).map(|account| (account, endpoints.jid(account)));
    accounts.archiving.extend(all);
    for (account, _) in
        behaviours().filter(|(_, behaviour)| *behaviour == ReceiverBehaviour::Unarchived)
    {
        accounts.archiving.remove(&account);
        let login_options = LoginOptions {
            resource: "preferences",
            management: false,
            carbons: false,
            priority: None,
        };
        let mut connection = channel::open_for_setup(endpoints, account, &login_options)
            .await?
            .connection;
        connection.push(
            "<iq type='set' id='never'><prefs xmlns='urn:xmpp:mam:2' default='never'><always/><never/></prefs></iq>",
        );
        let answer = connection.answer().await?;
        ensure!(
            attribute(&answer, "type") == Some("result"),
            "archive preferences: {}",
            String::from_utf8_lossy(&answer)
        );
        connection.close().await?;
    }
    Ok(accounts)
}

fn start_senders(
    options: &Options,
    endpoints: &Endpoints,
    record: &Record,
    stop: &Arc<AtomicBool>,
) -> JoinSet<()> {
    let recipients = recipients(options);
    let senders = (0..SENDERS).map(|account| Sender {
        endpoints: endpoints.clone(),
        account,
        recipients: recipients.clone(),
        managed: account != UNMANAGED,
        origin_ids: account < WITH_ORIGIN_IDS,
        interval: Duration::from_secs(1) * SENDERS / options.rate.max(1),
        window: options.window,
        record: record.clone(),
        stop: stop.clone(),
    });
    senders.map(Sender::run).collect()
}

fn receivers(
    options: &Options,
    endpoints: &Endpoints,
    record: &Record,
    stop: &Arc<AtomicBool>,
) -> Vec<Receiver> {
    let resources = receiving(options).flat_map(|(account, behaviour)| {
        let resources = behaviour.resources().iter();
        resources.map(move |(resource, priority)| (account, behaviour, *resource, *priority))
    });
    resources
        .map(|(account, behaviour, resource, priority)| Receiver {
            endpoints: endpoints.clone(),
            account,
            behaviour,
            resource,
            priority,
            device: Device::new(account),
            catch_up: CatchUp::new(behaviour, endpoints),
            record: record.clone(),
            stop: stop.clone(),
        })
        .collect()
}

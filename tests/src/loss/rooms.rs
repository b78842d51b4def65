//! The rooms of a message loss test, and the check that all occupants received the same messages.
//!
//! `Rooms::begin` starts the clients. *Occupants* join all rooms, and *subscribers* get the same messages through MUC/Sub
//! instead. Each is run by an `Occupant`, which has one `RoomClient` for each room. The first occupant's account also owns the
//! rooms, and changes affiliations from a separate client. `Rooms::end` collects what the clients saw, and `judge` compares that
//! with the database.
//!
//! Accounts and rooms are identified by numbers from one sequence, from which their JIDs are derived. The occupants come first,
//! followed by the subscribers, the occupants who write in bursts, the rooms and the strangers.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_storage::{RoomFound, Storage, Timestamp};
use tokio::task::{JoinHandle, JoinSet};

use super::channel::{self, Endpoints, LoginOptions};
use super::occupant::{Occupant, Pace, RoomClient, address};
use super::owner::{Lists, Owner, affiliation_with_reason};
use super::record::{Message, Record};
use super::run::Options;
use super::subscribers::{self, Part};
use super::verdict::{Verdict, archived, judge_archives};
use crate::load::scanner::attribute;

/// The default number of rooms.
pub const ROOMS: u32 = 2;
/// The number of occupants. Each joins all rooms, and the last one keeps reconnecting.
const OCCUPANTS: u32 = 5;
/// The number of subscribers, whose accounts follow the occupants'. The last keeps reconnecting.
const SUBSCRIBERS: u32 = 2;
/// The number of occupants, counted from the first, that put an origin-id (XEP-0359) on their messages.
const WITH_ORIGIN_IDS: u32 = 2;
/// The message rate in rooms is the chat rate divided by this.
const RATE_DIVISOR: u32 = 2;
/// The number of *strangers*: JIDs without an account, whose affiliations the owner changes too.
const STRANGERS: u32 = 3;
/// The timeout for the last acknowledgements.
const LAST_ANSWERS_TIMEOUT: Duration = Duration::from_secs(120);

/// The number of accounts that the rooms' clients need.
pub fn accounts(options: &Options) -> u32 {
    steady_writers(options) + options.burst_writers
}

/// The number of occupants and subscribers that write all the time. Both options are flags, which count as 0 or 1.
fn steady_writers(options: &Options) -> u32 {
    OCCUPANTS * u32::from(options.rooms) + SUBSCRIBERS * u32::from(options.subscribers)
}

/// The running clients of the rooms: occupants, subscribers and the owner.
pub struct Rooms {
    pub(super) record: Record,
    occupants: JoinSet<Vec<RoomClient>>,
    owner: JoinHandle<Lists>,
    pub(super) accounts: std::ops::Range<u32>,
    /// Set if the run has faults or loads under which the server refuses messages. Reconnecting clients must then always try to
    /// resume, because a client that abandons its session would miss the errors that are queued there.
    pub(super) always_resumes: Arc<AtomicBool>,
    /// The JIDs of the rooms, by their numbers.
    addresses: BTreeMap<u32, String>,
    /// Tells the clients to stop sending. They stay connected to receive the last answers.
    stop: Arc<AtomicBool>,
    /// Tells the occupants and subscribers to finish.
    leave: Arc<AtomicBool>,
}

/// The messages that the rooms' clients sent and received, and the expected affiliations.
pub struct RoomObservations {
    pub(super) record: Record,
    room_clients: Vec<RoomClient>,
    /// The affiliations that the owner expects the rooms to have.
    lists: Lists,
    pub(super) addresses: BTreeMap<u32, String>,
}

impl Rooms {
    /// Creates the rooms and starts their clients, which use the accounts from `first` on.
    pub async fn begin(options: &Options, endpoints: &Endpoints, first: u32) -> Result<Rooms> {
        let count = steady_writers(options);
        let first_subscriber = first + OCCUPANTS;
        let first_burst_writer = first + count;
        let accounts = first..first + accounts(options);
        let rooms = accounts.end..accounts.end + options.room_count;
        let addresses: BTreeMap<u32, String> = rooms
            .clone()
            .map(|room| (room, address(endpoints, room)))
            .collect();
        for room in addresses.values() {
            create(endpoints, first, room).await?;
        }
        for account in first_subscriber..first_burst_writer {
            subscribers::add(endpoints, account, addresses.values().cloned().collect()).await?;
        }
        let record = Record::default();
        let (stop, leave) = Default::default();
        // The time between two messages of one client, such that all clients together reach the rate for rooms.
        let interval = Duration::from_secs(1) * count * RATE_DIVISOR / options.rate.max(1);
        let always_resumes = Arc::new(AtomicBool::new(options.expects_refusals()));
        let mut occupants = JoinSet::new();
        for account in accounts.clone() {
            // `replay` limits how many missed messages the server sends again, so subscribers must then read the archive too.
            let part = match options.replay {
                _ if !(first_subscriber..first_burst_writer).contains(&account) => Part::Occupant,
                None => Part::Subscriber,
                Some(_) => Part::ReadingSubscriber,
            };
            let room_clients = addresses
                .keys()
                .map(|room| RoomClient::new(endpoints, &record, account, *room, part));
            // The last occupant and the last subscriber *flap*: they keep disconnecting and reconnecting.
            let flaps = [first_subscriber, first_burst_writer].contains(&(account + 1));
            let occupant = Occupant {
                endpoints: endpoints.clone(),
                account,
                part,
                flaps,
                always_resumes: Arc::clone(&always_resumes),
                random: options.random(&format!("occupant {account}")),
                // If a client resends without trying to resume, only the origin-id identifies the duplicate.
                origin_ids: flaps || account < first + WITH_ORIGIN_IDS,
                pace: match account < first_burst_writer {
                    true => Pace::Steady(interval),
                    false => Pace::Bursts,
                },
                window: options.window,
                record: Record::clone(&record),
                stop: Arc::clone(&stop),
                leave: Arc::clone(&leave),
            };
            occupants.spawn(occupant.run(room_clients.collect()));
        }
        let strangers = rooms.end..rooms.end + STRANGERS;
        let others = (first + 1..first_subscriber).chain(strangers);
        let owner = Owner {
            endpoints: endpoints.clone(),
            account: first,
            rooms: addresses.clone().into_iter().collect(),
            people: others.map(|account| endpoints.jid(account)).collect(),
            stop: Arc::clone(&stop),
        };
        Ok(Rooms {
            record,
            occupants,
            owner: tokio::spawn(owner.run()),
            accounts,
            always_resumes,
            addresses,
            stop,
            leave,
        })
    }

    /// Records a fault that affects all occupants.
    pub fn note_event(&self, what: &str) {
        self.record.note_event(None, what.to_owned());
    }

    /// Stops sending, waits for all acknowledgements, and lets the occupants leave.
    pub async fn end(self) -> Result<RoomObservations> {
        self.stop.store(true, Ordering::Relaxed);
        let began = Instant::now();
        while self.record.has_unanswered() && began.elapsed() < LAST_ANSWERS_TIMEOUT {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.leave.store(true, Ordering::Relaxed);
        let room_clients = self.occupants.join_all().await;
        Ok(RoomObservations {
            record: self.record,
            room_clients: room_clients.into_iter().flatten().collect(),
            lists: self.owner.await?,
            addresses: self.addresses,
        })
    }
}

/// Creates a persistent room.
pub async fn create(endpoints: &Endpoints, owner: u32, room: &str) -> Result<()> {
    let login_options = LoginOptions {
        resource: "owner",
        management: false,
        carbons: false,
        priority: None,
    };
    let channel = channel::open_for_setup(endpoints, owner, &login_options).await?;
    let mut connection = channel.connection;
    connection.push(&format!(
        "<presence to='{room}/owner'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
         <iq type='set' id='make' to='{room}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
         <x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>\
         <field var='muc#roomconfig_persistentroom'><value>1</value></field></x></query></iq>"
    ));
    let answer = connection.answer().await?;
    let is_created = attribute(&answer, "type") == Some("result");
    ensure!(
        is_created,
        "creating {room}: {}",
        String::from_utf8_lossy(&answer)
    );
    connection.close().await
}

impl RoomObservations {
    /// Checks that each acknowledged message is archived once, that all occupants received the archived messages in order, and
    /// that affiliations match their last change.
    pub async fn judge(&self, verdict: &mut Verdict, storage: &dyn Storage) -> Result<()> {
        let mut archives = HashMap::new();
        let mut lists = self.lists.clone();
        for (room, address) in &self.addresses {
            let (name, service) = address.split_once('@').context("no room")?;
            let found = storage.room_find(service, name, Timestamp(0)).await?;
            let Some(RoomFound::Room(record, affiliations, _)) = found else {
                anyhow::bail!("{address} is gone");
            };
            let listed = affiliations.into_iter().map(|entry| {
                let affiliation =
                    affiliation_with_reason(&entry.affiliation, entry.reason.as_deref());
                (entry.jid, affiliation)
            });
            lists.check_room(*room, &listed.collect());
            archives.insert(*room, archived(storage, record.id).await?);
        }
        verdict.affiliation_changes += lists.answered;
        for finding in lists.lost_affiliation_changes {
            verdict.lost_affiliation_changes += verdict.report(finding);
        }
        verdict.count(&self.record);
        judge_archives(verdict, &self.record, &archives);
        for room_client in &self.room_clients {
            judge_room_client(verdict, room_client, &archives[&room_client.room]);
        }
        Ok(())
    }
}

/// Checks that one client received all of a room's archived messages once and in order, and was never removed from the room.
/// `Verdict::report` records a violation and returns 1, which is added to the count for that kind of violation.
fn judge_room_client(verdict: &mut Verdict, room_client: &RoomClient, archive: &[Message]) {
    let location = format!(
        "account {} in room {}",
        room_client.account, room_client.room
    );
    verdict.check_send_order(&location, &room_client.received);
    verdict.check_archive_order(&location, &room_client.received, archive);
    let mut received = HashSet::new();
    let duplicates = room_client
        .received
        .iter()
        .filter(|message| !received.insert(**message));
    for message in duplicates.chain(&room_client.duplicates_in_session) {
        verdict.duplicates_in_session +=
            verdict.report(format!("delivered twice to {location}: {message:?}"));
    }
    let missing = archive
        .iter()
        .enumerate()
        .filter(|(_, message)| !received.contains(message));
    for (missing_before, (index, message)) in missing.enumerate() {
        // To help with debugging, the report quotes up to nine of the client's events from around the time of the loss. Each
        // event is stored with the number of messages received by then. For the missing message, that number is its index in the
        // archive minus the earlier messages that are missing too.
        let received_before = index - missing_before;
        let next = room_client
            .events
            .partition_point(|(received, _)| *received < received_before);
        let nearby_events = room_client
            .events
            .iter()
            .skip(next.saturating_sub(4))
            .take(9);
        let events: Vec<_> = nearby_events
            .map(|(received, what)| format!("{what} after {received}"))
            .collect();
        let events = events.join("\n        ");
        verdict.undelivered += verdict.report(format!(
            "never delivered to {location}, after {received_before} messages: {message:?}\n        {events}"
        ));
    }
    for removal in &room_client.removals {
        verdict.removed +=
            verdict.report(format!("{location} was removed from the room: {removal}"));
    }
}

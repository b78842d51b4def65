//! Contacts that come and go and share a room. At the end of a run, each must see exactly who is online and in the room.
//!
//! Every session has a resource and a nickname of its own, so a later update cannot hide one that was lost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use parking_lot::Mutex;
use raft_store::random::{Random as _, Seeded};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::channel::{self, Channel, Endpoints, LoginOptions};
use super::run::Options;
use super::{occupant, rooms};
use crate::load::connection::Management;
use crate::load::scanner::{attribute, contains, text_after};

/// All subscribe to each other's presence.
const ACCOUNTS: u32 = 4;
/// Time between two new sessions.
const ARRIVAL_INTERVAL: Duration = Duration::from_secs(1);
/// Every third session stays this long, so that some which arrived during a fault are still there at the end.
const LONG_STAY: Duration = Duration::from_secs(45);
/// Sessions come and go for this long before the first fault.
const WARM_UP: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A client that is not in the room after this time asks again.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than `federation.reconnect_grace_seconds`, after which the sessions of a crashed member count as gone.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(75);

/// The number of accounts that this check needs.
pub fn accounts(options: &Options) -> u32 {
    ACCOUNTS * u32::from(options.checks_presence())
}

/// What one session has published and seen. Sessions are named by their resource, which is also their nickname.
#[derive(Default)]
struct View {
    status: &'static str,
    /// The status of each available session.
    contacts: BTreeMap<String, String>,
    /// Occupants have an empty status.
    occupants: BTreeMap<String, String>,
}

struct Shared {
    endpoints: Endpoints,
    room: String,
    /// The sessions that should be online now.
    online: Mutex<BTreeMap<&'static str, View>>,
    /// Set at the end: no session arrives, leaves or changes its status any more.
    is_frozen: AtomicBool,
}

/// The running sessions. Dropping it closes their connections.
pub struct Contacts {
    shared: Arc<Shared>,
    _arrivals: JoinSet<()>,
}

/// The result of the check.
#[derive(Debug, Default)]
pub struct Comparison {
    /// Contact and occupant lists that were compared.
    pub lists: usize,
    /// One description for each entry that is wrong or missing.
    pub wrong: Vec<String>,
}

impl Contacts {
    /// Sets up subscriptions and the room for the accounts from `first` on, and starts their sessions.
    pub async fn begin(options: &Options, endpoints: &Endpoints, first: u32) -> Result<Contacts> {
        for kind in ["subscribe", "subscribed"] {
            for account in first..first + ACCOUNTS {
                let others = (first..first + ACCOUNTS).filter(|other| *other != account);
                send_to_each(endpoints, account, kind, others.collect()).await?;
            }
        }
        let room = occupant::address(endpoints, first);
        rooms::create(endpoints, first, &room).await?;
        let shared = Arc::new(Shared {
            endpoints: endpoints.clone(),
            room,
            online: Mutex::default(),
            is_frozen: AtomicBool::new(false),
        });
        let mut arrivals = JoinSet::new();
        arrivals.spawn(start_sessions(
            shared.clone(),
            first,
            options.random("contacts"),
        ));
        sleep(WARM_UP).await;
        Ok(Contacts {
            shared,
            _arrivals: arrivals,
        })
    }

    /// Stops all changes, and waits until every list is correct or the time is up.
    pub async fn end(self) -> Comparison {
        self.shared.is_frozen.store(true, Ordering::Relaxed);
        let began = Instant::now();
        loop {
            sleep(POLL_INTERVAL).await;
            let comparison = compare(&self.shared.online.lock());
            if comparison.wrong.is_empty() {
                let ms = began.elapsed().as_millis();
                println!("    presence and occupant lists are correct after {ms} ms");
            }
            if comparison.wrong.is_empty() || began.elapsed() > SETTLE_TIMEOUT {
                return comparison;
            }
        }
    }
}

async fn send_to_each(
    endpoints: &Endpoints,
    account: u32,
    kind: &str,
    others: Vec<u32>,
) -> Result<()> {
    let login_options = LoginOptions {
        resource: "setup",
        management: false,
        carbons: false,
        priority: None,
    };
    let channel = channel::open_for_setup(endpoints, account, &login_options).await?;
    let mut connection = channel.connection;
    for other in others {
        let to = endpoints.jid(other);
        connection.push(&format!("<presence type='{kind}' to='{to}'/>"));
    }
    let ping = "<iq type='get' id='done'><ping xmlns='urn:xmpp:ping'/></iq>";
    connection.ask(ping).await?;
    connection.close().await
}

/// The first session of each account stays for the whole run.
async fn start_sessions(shared: Arc<Shared>, first: u32, random: Seeded) {
    let mut sessions = JoinSet::new();
    for number in 0..=u32::MAX {
        let stay = match number % 3 {
            0 => LONG_STAY,
            _ => Duration::from_millis(1_000 + random.below(4_000)),
        };
        if !shared.is_frozen.load(Ordering::Relaxed) {
            let session = Session {
                shared: shared.clone(),
                account: first + number % ACCOUNTS,
                resource: format!("s{number}").leak(),
                changes_at: Instant::now() + stay / 2,
                leaves_at: (number >= ACCOUNTS).then(|| Instant::now() + stay),
            };
            sessions.spawn(session.run());
        }
        while sessions.try_join_next().is_some() {}
        if number >= ACCOUNTS {
            sleep(ARRIVAL_INTERVAL).await;
        }
    }
}

fn compare(online: &BTreeMap<&'static str, View>) -> Comparison {
    let mut comparison = Comparison::default();
    for (name, view) in online {
        for (list, seen) in [("contact", &view.contacts), ("occupant", &view.occupants)] {
            comparison.lists += 1;
            let gone = seen
                .keys()
                .filter(|other| !online.contains_key(other.as_str()));
            for other in gone {
                let what = format!("{name} still sees the {list} {other}, who has left");
                comparison.wrong.push(what);
            }
            for (other, View { status, .. }) in online {
                let what = match seen.get(*other) {
                    None => format!("{name} does not see the {list} {other}"),
                    Some(shown) if list == "contact" && shown != status => {
                        format!("{name} sees the {list} {other} as {shown}, not as {status}")
                    }
                    Some(_) => continue,
                };
                comparison.wrong.push(what);
            }
        }
    }
    comparison
}

struct Session {
    shared: Arc<Shared>,
    account: u32,
    resource: &'static str,
    /// When it changes its status, once.
    changes_at: Instant,
    leaves_at: Option<Instant>,
}

impl Session {
    fn is_time_for(&self, time: Instant) -> bool {
        time <= Instant::now() && !self.shared.is_frozen.load(Ordering::Relaxed)
    }

    fn must_leave(&self) -> bool {
        self.leaves_at.is_some_and(|time| self.is_time_for(time))
    }

    fn with_view<T>(&self, with: impl FnOnce(&mut View) -> T) -> T {
        with(self.shared.online.lock().entry(self.resource).or_default())
    }

    async fn run(self) {
        let login_options = LoginOptions {
            resource: self.resource,
            // A resumable session whose closing tag is lost would rightly stay online.
            management: self.leaves_at.is_none(),
            carbons: false,
            priority: None,
        };
        self.with_view(|view| view.status = "first");
        let (mut old_sm, mut leaving_connection): (Option<Management>, _) = (None, None);
        while leaving_connection.is_none() && !self.must_leave() {
            let opened = channel::open(
                &self.shared.endpoints,
                self.account,
                &login_options,
                old_sm.as_ref(),
            );
            let Ok(mut channel) = opened.await else {
                sleep(POLL_INTERVAL).await;
                continue;
            };
            self.begin(&mut channel);
            match self.stay(&mut channel).await {
                true => leaving_connection = Some(channel.connection),
                false => old_sm = channel.connection.management.take(),
            }
        }
        self.shared.online.lock().remove(self.resource);
        if let Some(connection) = leaving_connection {
            let _ = timeout(CLOSE_TIMEOUT, connection.close()).await;
        }
    }

    /// A resumed session publishes its presence again only if the server has not handled all of its stanzas.
    fn begin(&self, channel: &mut Channel) {
        if channel.resumed
            && let Some(management) = &mut channel.connection.management
        {
            let sent = std::mem::replace(&mut management.sent, management.acknowledged);
            if sent == management.acknowledged {
                return;
            }
        } else {
            self.with_view(|view| (view.contacts, view.occupants) = Default::default());
        }
        self.publish(channel);
    }

    fn publish(&self, channel: &mut Channel) {
        let status = self.with_view(|view| view.status);
        let presence = format!("<presence><status>{status}</status></presence>");
        channel.connection.push_stanza(&presence);
    }

    /// Invalidates the cached roster, so that the account's next presence needs the database.
    fn change_roster(&self, channel: &mut Channel) {
        channel.connection.push_stanza(&format!(
            "<iq type='set' id='roster'><query xmlns='jabber:iq:roster'>\
             <item jid='nobody@example.invalid' name='{}'/></query></iq>",
            self.resource
        ));
    }

    /// Returns true when it is time to leave, and false when the connection breaks.
    async fn stay(&self, channel: &mut Channel) -> bool {
        let mut joins_at = Instant::now();
        while !self.must_leave() {
            let is_inside = self.with_view(|view| view.occupants.contains_key(self.resource));
            if !is_inside && joins_at <= Instant::now() {
                joins_at = Instant::now() + JOIN_TIMEOUT;
                self.with_view(|view| view.occupants.clear());
                channel.connection.push_stanza(&format!(
                    "<presence to='{}/{}'><x xmlns='http://jabber.org/protocol/muc'/></presence>",
                    self.shared.room, self.resource
                ));
            }
            let change = |view: &mut View| std::mem::replace(&mut view.status, "second");
            if self.is_time_for(self.changes_at) && self.with_view(change) == "first" {
                self.publish(channel);
                self.change_roster(channel);
            }
            let note = |stanza: &[u8]| self.with_view(|view| view.note(&self.shared.room, stanza));
            if channel.connection.flush().await.is_err()
                || !channel.listen(POLL_INTERVAL, note).await
            {
                return false;
            }
        }
        true
    }
}

impl View {
    /// Applies a presence stanza to the lists. Status code 110 marks this session's own presence in the room.
    fn note(&mut self, room: &str, stanza: &[u8]) {
        let from = attribute(stanza, "from").filter(|_| stanza.starts_with(b"<presence"));
        let Some((bare, name)) = from.and_then(|from| from.split_once('/')) else {
            return;
        };
        let list = match bare == room {
            true => &mut self.occupants,
            false => &mut self.contacts,
        };
        let status = text_after(stanza, "<status").filter(|_| bare != room);
        // The start tag alone: children have a `type` too.
        let tag = stanza.split(|byte| *byte == b'>').next().unwrap_or(stanza);
        match attribute(tag, "type") {
            None => _ = list.insert(name.to_owned(), status.unwrap_or_default().to_owned()),
            Some("unavailable") if contains(stanza, "code='110'") => list.clear(),
            Some("unavailable") => _ = list.remove(name),
            Some(_) => {}
        }
    }
}

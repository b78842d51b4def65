//! The part of the message loss test that checks sleeping phones. A phone *sleeps* by dropping its connection, and later resumes
//! its session. It reads no archive, so the resumed session must deliver every message that the server accepted meanwhile. If the
//! resumption is refused, only messages after the new login are checked.
//!
//! *Talkers* produce these messages. Each phone has a desktop on the same account, which writes to a common contact and to a
//! local room. The contact writes to the desktops and the accounts of all phones but the first. A phone gets the desktop's chat
//! messages as carbon copies.
//!
//! Two of the phones are also in the *noisy room*, which is played by a component (`noisy_room.rs`). Its messages are not stored
//! and cause no push notification of their own. They fill the queue of a sleeping session, and the server must wake the phone
//! before that overflows. The same component is the phones' app server for push. It calls `Phone::expect` for its messages, and
//! updates `noise_bytes` and `is_woken`.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::channel::{self, Channel, Endpoints, LoginOptions};
use super::noisy_room::{self, DOMAIN, ROOM};
use super::run::Options;
use super::{occupant, rooms};
use crate::load::connection::Management;
use crate::load::scanner::{attribute, contains};

const PHONES: u32 = 3;
/// The first phone connects whenever it is woken.
const PROMPT_PHONE: u32 = 0;
/// The second has no reception until its queue has overflowed.
const UNREACHABLE_PHONE: u32 = 1;
/// The third is not in the noisy room, and sleeps through most faults.
const QUIET_PHONE: u32 = 2;
/// More than a session's queue holds by default.
const OVERFLOW_BYTES: usize = 640 * 1024;
const QUIET_SLEEP: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The pause between two rounds of a talker's messages.
const TALK_INTERVAL: Duration = Duration::from_millis(400);
/// How long a connected client waits for an answer, or for the messages that it lacks.
const TIMEOUT: Duration = Duration::from_secs(30);
/// After the last fault, the phones have this long to complete the sleeps that the test needs.
const END_TIMEOUT: Duration = Duration::from_secs(120);

/// The number of accounts that this part needs: one for each phone, and one for their contact.
pub fn accounts(options: &Options) -> u32 {
    if options.phones { PHONES + 1 } else { 0 }
}

/// What is known about one session of a phone.
#[derive(Default)]
pub struct Session {
    /// When it had enabled everything and joined its rooms.
    ready_at: Option<Instant>,
    /// The bodies of the messages that the phone must get, and that have not been checked yet.
    expected: BTreeSet<String>,
    received: BTreeSet<String>,
    /// The bytes from the noisy room that the server has accepted during this sleep.
    pub noise_bytes: usize,
    /// Whether a push notification has arrived during this sleep.
    pub is_woken: bool,
}

/// One phone, as its talkers and its app server see it.
pub struct Phone {
    account: u32,
    index: u32,
    /// Its full JID, which is also its node at the app server.
    pub jid: String,
    /// Its current session.
    pub session: Mutex<Session>,
    /// Whether its case has been exercised: the first phone was woken and resumed, the second slept until its queue overflowed,
    /// and the third resumed.
    has_completed_sleep: AtomicBool,
}

/// One phone's resumptions, refused resumptions and checked messages.
#[derive(Default)]
struct Report {
    resumed: usize,
    refused: usize,
    checked: usize,
    /// The broken guarantees.
    findings: Vec<String>,
}

impl Phone {
    /// Records that the phone must get a message that the server has accepted, unless it was sent before the session was ready.
    pub fn expect(&self, body: String, sent_at: Instant) {
        let mut session = self.session.lock();
        if session.ready_at.is_some_and(|ready_at| ready_at < sent_at) {
            session.expected.insert(body);
        }
    }

    /// Whether the noisy room sends to it.
    pub fn is_in_noisy_room(&self) -> bool {
        self.index != QUIET_PHONE && self.session.lock().ready_at.is_some()
    }

    fn note_received(&self, stanza: &[u8]) {
        let body = channel::body(stanza).map(str::to_owned);
        self.session.lock().received.extend(body);
    }

    async fn run(
        self: Arc<Self>,
        endpoints: Endpoints,
        room: String,
        stop: Arc<AtomicBool>,
    ) -> Report {
        let mut report = Report::default();
        // The stream management state of the previous connection, with which the next one tries to resume.
        let mut old_sm: Option<Management> = None;
        let login_options = login_options("phone", true);
        loop {
            let is_last = stop.load(Ordering::Relaxed);
            let Ok(mut channel) =
                channel::open(&endpoints, self.account, &login_options, old_sm.as_ref()).await
            else {
                sleep(POLL_INTERVAL).await;
                continue;
            };
            let is_done = if channel.resumed {
                report.resumed += 1;
                self.catch_up(&mut channel, &mut report).await
            } else {
                report.refused += usize::from(old_sm.is_some());
                self.set_up(&mut channel, &room).await
            };
            // A session that is not fully set up is not used again.
            old_sm = channel
                .connection
                .management
                .take()
                .filter(|_| is_done || channel.resumed);
            drop(channel);
            if is_done && is_last {
                return report;
            }
            if is_done {
                self.sleep(&stop).await;
            }
        }
    }

    /// Enables push and joins the rooms. Returns false if that failed.
    async fn set_up(&self, channel: &mut Channel, room: &str) -> bool {
        *self.session.lock() = Session::default();
        let enable = format!(
            "<iq type='set' id='push'><enable xmlns='urn:xmpp:push:0' jid='{DOMAIN}' node='{}'/></iq>",
            self.jid
        );
        for stanza in [enable, join(room, self.account)] {
            channel.connection.push_stanza(&stanza);
        }
        // The answers to wait for, by their ids. `channel::open` has sent the request `carbons`, and the noisy room answers a
        // join with the id `public`. `joined` stands for the subject of the local room.
        let mut missing = BTreeSet::from(["push", "carbons", "joined"]);
        if self.index != QUIET_PHONE {
            channel.connection.push_stanza(&join(ROOM, self.account));
            missing.insert("public");
        }
        let mut has_failed = false;
        let is_answered = listen_until(channel, |stanza| {
            has_failed |= attribute(stanza, "type") == Some("error");
            missing.retain(|id| attribute(stanza, "id") != Some(*id));
            if contains(stanza, "<subject") {
                missing.remove("joined");
            }
            has_failed || missing.is_empty()
        });
        let is_ready = is_answered.await == Some(true) && !has_failed;
        self.session.lock().ready_at = is_ready.then(Instant::now);
        is_ready
    }

    /// Waits for everything that was accepted before the resumption. Returns false if the connection broke first.
    async fn catch_up(&self, channel: &mut Channel, report: &mut Report) -> bool {
        let expected = self.session.lock().expected.clone();
        channel.connection.push_stanza(PING);
        let mut is_answered = false;
        let outcome = listen_until(channel, |stanza| {
            self.note_received(stanza);
            is_answered |= attribute(stanza, "id") == Some("done");
            is_answered && expected.is_subset(&self.session.lock().received)
        });
        if outcome.await.is_none() {
            return false;
        }
        let mut session = self.session.lock();
        let missing: Vec<&String> = expected.difference(&session.received).collect();
        if let Some((first, last)) = missing.first().zip(missing.last()) {
            let (jid, count) = (&self.jid, missing.len());
            report.findings.push(format!(
                "{jid} resumed, but missed {count} messages, such as {first} and {last}"
            ));
        }
        report.checked += expected.len();
        session.expected.retain(|body| !expected.contains(body));
        // The contact does not write to the first phone, so only the noise, by filling its queue, can have caused a push.
        if (self.index == PROMPT_PHONE && session.is_woken) || self.index == QUIET_PHONE {
            self.has_completed_sleep.store(true, Ordering::Relaxed);
        }
        true
    }

    /// Stays disconnected until this phone's condition for reconnecting holds, or the test ends.
    async fn sleep(&self, stop: &AtomicBool) {
        let began = Instant::now();
        self.session.lock().noise_bytes = 0;
        self.session.lock().is_woken = false;
        while !stop.load(Ordering::Relaxed) {
            sleep(POLL_INTERVAL).await;
            let session = self.session.lock();
            let has_overflowed = session.noise_bytes > OVERFLOW_BYTES;
            self.has_completed_sleep.fetch_or(
                self.index == UNREACHABLE_PHONE && has_overflowed,
                Ordering::Relaxed,
            );
            let reconnects = match self.index {
                PROMPT_PHONE => session.is_woken || has_overflowed,
                UNREACHABLE_PHONE => has_overflowed,
                _ => began.elapsed() > QUIET_SLEEP,
            };
            if reconnects {
                return;
            }
        }
    }
}

const PING: &str = "<iq type='get' id='done'><ping xmlns='urn:xmpp:ping'/></iq>";

fn login_options(resource: &'static str, management: bool) -> LoginOptions {
    LoginOptions {
        resource,
        management,
        carbons: true,
        priority: Some(0),
    }
}

fn join(room: &str, account: u32) -> String {
    format!(
        "<presence to='{room}/nick{account}'><x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x></presence>"
    )
}

/// Reads until `is_last` returns true. Returns false after [`TIMEOUT`], and `None` if the connection broke.
async fn listen_until(
    channel: &mut Channel,
    mut is_last: impl FnMut(&[u8]) -> bool,
) -> Option<bool> {
    let (began, mut is_done) = (Instant::now(), false);
    while !is_done && began.elapsed() < TIMEOUT {
        if !channel
            .listen(POLL_INTERVAL, |stanza| is_done |= is_last(stanza))
            .await
        {
            return None;
        }
    }
    Some(is_done)
}

/// A desktop or the contact. It has no stream management: a message counts as accepted once a later ping is answered.
struct Talker {
    endpoints: Endpoints,
    account: u32,
    room: String,
    /// The addresses that it writes to, each with the phone that must see those messages.
    targets: Vec<(String, Arc<Phone>)>,
}

impl Talker {
    async fn run(self) {
        let (login_options, mut round) = (login_options("desktop", false), 0);
        loop {
            sleep(POLL_INTERVAL).await;
            let Ok(mut channel) =
                channel::open(&self.endpoints, self.account, &login_options, None).await
            else {
                continue;
            };
            channel
                .connection
                .push_stanza(&join(&self.room, self.account));
            loop {
                round += 1;
                if !self.talk(&mut channel, round).await {
                    break;
                }
                sleep(TALK_INTERVAL).await;
            }
        }
    }

    /// Sends one message to each target. Returns false unless all were accepted.
    async fn talk(&self, channel: &mut Channel, round: u32) -> bool {
        let (sent_at, account) = (Instant::now(), self.account);
        let body = |to: &str| format!("{account}-to-{to}-{round}");
        for (to, _) in &self.targets {
            let kind = if *to == self.room {
                "groupchat"
            } else {
                "chat"
            };
            let body = body(to);
            channel.connection.push_stanza(&format!(
                "<message to='{to}' type='{kind}' id='{body}'><body>{body}</body></message>"
            ));
        }
        channel.connection.push_stanza(PING);
        let mut has_failed = false;
        let is_answered = listen_until(channel, |stanza| {
            has_failed |= attribute(stanza, "type") == Some("error");
            attribute(stanza, "id") == Some("done")
        });
        if is_answered.await != Some(true) || has_failed {
            return false;
        }
        for (to, phone) in &self.targets {
            phone.expect(body(to), sent_at);
        }
        true
    }
}

/// The running phones, and everything that sends to them.
pub struct Phones {
    phones: Vec<Arc<Phone>>,
    running: JoinSet<Report>,
    _senders: JoinSet<()>,
    stop: Arc<AtomicBool>,
}

impl Phones {
    /// Starts them on the last accounts of the run, if the options ask for it. `listeners` are those for components.
    pub async fn begin(
        options: &Options,
        endpoints: &Endpoints,
        listeners: Vec<(Ipv4Addr, u16)>,
    ) -> Result<Option<Phones>> {
        if !options.phones {
            return Ok(None);
        }
        let contact = super::crowd::accounts(options) - 1;
        let room = format!("phones-{}", occupant::address(endpoints, contact));
        rooms::create(endpoints, contact, &room).await?;
        let (mut phones, mut running, mut senders) = (Vec::new(), JoinSet::new(), JoinSet::new());
        let stop = Arc::<AtomicBool>::default();
        let talker = |account, targets| Talker {
            endpoints: endpoints.clone(),
            account,
            room: room.clone(),
            targets,
        };
        for (index, account) in (0..).zip(contact - PHONES..contact) {
            let phone = Arc::new(Phone {
                account,
                index,
                jid: format!("{}/phone", endpoints.jid(account)),
                session: Mutex::default(),
                has_completed_sleep: AtomicBool::new(false),
            });
            let targets = vec![
                (endpoints.jid(contact), phone.clone()),
                (room.clone(), phone.clone()),
            ];
            senders.spawn(talker(account, targets).run());
            running.spawn(
                phone
                    .clone()
                    .run(endpoints.clone(), room.clone(), stop.clone()),
            );
            phones.push(phone);
        }
        // The contact's messages would wake the first phone.
        let mut targets = Vec::new();
        for phone in &phones[1..] {
            let bare = endpoints.jid(phone.account);
            targets.extend([format!("{bare}/desktop"), bare].map(|to| (to, phone.clone())));
        }
        senders.spawn(talker(contact, targets).run());
        senders.spawn(noisy_room::run(listeners, phones.clone()));
        let began = Instant::now();
        while phones
            .iter()
            .any(|phone| phone.session.lock().ready_at.is_none())
        {
            ensure!(began.elapsed() < END_TIMEOUT, "the phones cannot log in");
            sleep(POLL_INTERVAL).await;
        }
        Ok(Some(Phones {
            phones,
            running,
            _senders: senders,
            stop,
        }))
    }

    /// Lets each phone return once more, and returns the broken guarantees.
    pub async fn end(phones: Option<Phones>) -> Result<Vec<String>> {
        let Some(phones) = phones else {
            return Ok(Vec::new());
        };
        let (began, mut findings) = (Instant::now(), Vec::new());
        for phone in &phones.phones {
            while !phone.has_completed_sleep.load(Ordering::Relaxed) {
                if began.elapsed() > END_TIMEOUT {
                    findings.push(format!(
                        "{} was never woken in time, or never resumed",
                        phone.jid
                    ));
                    break;
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        phones.stop.store(true, Ordering::Relaxed);
        let reports = tokio::time::timeout(END_TIMEOUT, phones.running.join_all()).await;
        for report in reports.context("the phones cannot return")? {
            let Report {
                resumed,
                refused,
                checked,
                ..
            } = report;
            println!(
                "    a phone resumed {resumed} times, expecting {checked} messages, and was refused {refused} times"
            );
            findings.extend(report.findings);
        }
        Ok(findings)
    }
}

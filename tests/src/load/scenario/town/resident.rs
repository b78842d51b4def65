//! The life of one phone in the town: it logs in, sleeps, and returns after a lost connection. Its `Person` has the conversations.

use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{sleep, sleep_until, timeout};

use super::attendance::Attendance;
use crate::fuzz::Random;
use crate::load::client::Clients;
use crate::load::connection::{Connection, Management};
use crate::load::scanner::{attribute, contains, is_error};
use crate::load::scenario::room::is_subject;
use crate::load::scenario::talk::person::{Cue, Person};
use crate::load::scenario::talk::tally::Tally;

/// How long a phone sleeps.
pub const NAP: Duration = Duration::from_secs(5);
/// The pause before the first attempt to reconnect. It doubles with each failure, and is varied by half.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The limit for one attempt to connect, and for a logout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// A join or an archive query without an answer is repeated after this time.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(2);
const PING_ID: &str = "roll-call";

/// The state that the residents of a district share.
pub struct Shared {
    /// For connecting to each member.
    pub members: Arc<[Clients]>,
    /// The members to which the load balancer sends new connections.
    pub routes: Mutex<Vec<usize>>,
    /// Limits the first logins that are in progress.
    pub logins: Arc<Semaphore>,
    pub attendance: Mutex<Attendance>,
    pub tally: Arc<Tally>,
}

/// How a phone goes to sleep.
#[derive(Clone, Copy)]
pub enum Nap {
    /// It drops the connection, and later resumes.
    Resumable,
    /// It logs out, and later logs in, joins its group and catches up.
    LoggedOut,
}

/// An instruction from the district to one phone.
pub enum Request {
    Sleep(Nap),
    /// Ask the room whether the phone is still an occupant (XEP-0410).
    RollCall(oneshot::Sender<bool>),
}

pub struct Resident {
    person: Person,
    shared: Arc<Shared>,
    /// The member to which it connected last.
    member: usize,
    is_joining: bool,
    /// When it repeats the join and the archive queries that are still open.
    retry_at: Option<Instant>,
    /// Held from the first login until the phone is in its group.
    login_permit: Option<OwnedSemaphorePermit>,
    roll_call: Option<oneshot::Sender<bool>>,
    random: Random,
}

impl Resident {
    pub fn new(person: Person, shared: Arc<Shared>, seed: u64) -> Self {
        Self {
            person,
            shared,
            member: 0,
            is_joining: false,
            retry_at: None,
            login_permit: None,
            roll_call: None,
            random: Random::new(seed),
        }
    }

    fn account(&self) -> u32 {
        self.person.phone.account
    }

    pub async fn run(
        mut self,
        mut cues: UnboundedReceiver<Cue>,
        mut requests: UnboundedReceiver<Request>,
    ) -> Result<Infallible> {
        let account = self.account();
        self.login_permit = Some(self.shared.logins.clone().acquire_owned().await?);
        let (mut connection, _) = Box::pin(self.connect(&Management::default())).await;
        let join = self.person.phone.join();
        self.person.phone.send(&mut connection, join);
        self.expect_subject();

        loop {
            let outcome = self
                .stay_connected(&mut connection, &mut cues, &mut requests)
                .await;
            let old = connection.management.clone();
            let mut old = old.context("no stream management")?;
            self.shared.tally.count_disconnect();
            if let Ok(nap) = outcome {
                self.shared.attendance.lock().fall_asleep(account);
                Box::pin(take_nap(nap, connection, &mut old)).await;
            } else {
                drop(connection);
                self.shared
                    .attendance
                    .lock()
                    .lose_connection(account, self.member);
                sleep(self.vary(FIRST_PAUSE)).await;
            }

            let (new, is_resumed) = Box::pin(self.connect(&old)).await;
            connection = self.person.phone.continue_on(new, is_resumed, &old)?;
            if !is_resumed {
                self.shared.attendance.lock().counts.failed_resumptions +=
                    u32::from(old.id.is_some());
                self.expect_subject();
            } else if !self.is_joining {
                self.shared.attendance.lock().arrive(account);
            }
        }
    }

    fn vary(&mut self, pause: Duration) -> Duration {
        pause.mul_f64(0.5 + self.random.below(1000) as f64 / 1000.0)
    }

    /// Resumes or logs in through a random member, until one accepts. Also returns whether it has resumed.
    async fn connect(&mut self, old: &Management) -> (Connection, bool) {
        let mut pause = FIRST_PAUSE;
        loop {
            let routes = self.shared.routes.lock().clone();
            self.member = *self.random.pick(&routes);
            let attempt = self.shared.members[self.member].resume(self.account(), old);
            let error = match timeout(CONNECT_TIMEOUT, attempt).await {
                Ok(Ok(connected)) => return connected,
                Ok(Err(error)) => format!("{error:#}"),
                Err(_) => format!("no session within {CONNECT_TIMEOUT:?}"),
            };
            self.count_failed_attempt(error);
            pause = PAUSE_MAX.min(2 * pause);
            sleep(self.vary(pause)).await;
        }
    }

    fn count_failed_attempt(&self, error: String) {
        let mut attendance = self.shared.attendance.lock();
        attendance.counts.failed_attempts += 1;
        attendance.counts.connect_error = Some(error);
    }

    fn expect_subject(&mut self) {
        self.is_joining = true;
        self.retry_at = Some(Instant::now() + REQUEST_TIMEOUT);
    }

    /// Returns when the phone has been told to sleep, and has nothing left to send. Fails if the connection is lost.
    async fn stay_connected(
        &mut self,
        connection: &mut Connection,
        cues: &mut UnboundedReceiver<Cue>,
        requests: &mut UnboundedReceiver<Request>,
    ) -> Result<Nap> {
        let mut next_nap = None;
        connection.push("<r xmlns='urn:xmpp:sm:3'/>");
        loop {
            let mut answers = Vec::new();
            let drained = connection.drain(|stanza| answers.extend(self.receive(stanza)));
            let now = Instant::now();
            if self.retry_at.is_some_and(|at| at <= now) {
                answers.extend(self.open_requests());
            }
            for answer in answers {
                self.person.phone.send(connection, answer);
            }
            drained?;

            let next_marker = self.person.send_markers(connection, now);
            let management = connection.management.as_ref();
            let is_acknowledged = management.is_some_and(|own| own.acknowledged == own.sent);
            let is_idle = is_acknowledged && next_marker.is_none() && !self.is_joining;
            if is_idle && let Some(nap) = next_nap {
                return Ok(nap);
            }

            let timer = next_marker.into_iter().chain(self.retry_at).min();
            tokio::select! {
                read = poll_fn(|context| connection.poll_progress(context)) => read?,
                Some(cue) = cues.recv() => self.person.handle_cue(cue, connection),
                Some(request) = requests.recv() => match request {
                    Request::Sleep(nap) => next_nap = Some(nap),
                    Request::RollCall(answer) => self.ping_room(connection, answer),
                },
                () = sleep_until(timer.unwrap_or(now).into()), if timer.is_some() => {}
            }
        }
    }

    /// The join and the archive queries that have no result yet.
    fn open_requests(&mut self) -> Vec<String> {
        let phone = &self.person.phone;
        let to_group = match self.is_joining {
            true => Some(phone.join()),
            false => phone.group_archive.query_if_behind(),
        };
        let to_own = phone.own_archive.query_if_behind();
        let open: Vec<String> = to_group.into_iter().chain(to_own).collect();
        self.retry_at = (!open.is_empty()).then(|| Instant::now() + REQUEST_TIMEOUT);
        open
    }

    fn ping_room(&mut self, connection: &mut Connection, answer: oneshot::Sender<bool>) {
        self.roll_call = Some(answer);
        let occupant = &self.person.occupant;
        let ping = format!(
            "<iq type='get' id='{PING_ID}' to='{occupant}'><ping xmlns='urn:xmpp:ping'/></iq>"
        );
        self.person.phone.send(connection, ping);
    }

    /// Returns the stanza that must follow this one.
    fn receive(&mut self, stanza: &[u8]) -> Option<String> {
        if stanza.starts_with(b"<message") {
            self.receive_message(stanza);
        } else if attribute(stanza, "id") == Some(PING_ID) {
            // The district may have stopped waiting.
            let _ = self.roll_call.take()?.send(!is_error(stanza));
        } else if is_error(stanza) {
            self.retry_at = Some(Instant::now() + PAUSE_AFTER_ERROR);
        } else if self.is_removal(stanza) {
            self.shared.tally.count_disconnect();
            self.shared.attendance.lock().lose_group(self.account());
            self.person.phone.group_archive.fall_behind();
            self.expect_subject();
            return Some(self.person.phone.join());
        }
        self.person.receive(stanza)
    }

    /// During a join, such a presence concerns the previous session.
    fn is_removal(&self, stanza: &[u8]) -> bool {
        !self.is_joining
            && attribute(stanza, "type") == Some("unavailable")
            && attribute(stanza, "from") == Some(self.person.occupant.as_str())
    }

    fn receive_message(&mut self, message: &[u8]) {
        if is_error(message) || contains(message, "<result") {
            return;
        }

        if self.is_joining && is_subject(message) {
            self.is_joining = false;
            self.login_permit = None;
            self.shared.attendance.lock().arrive(self.account());
        } else if contains(message, "<body")
            && let Some(writer) = self.writer_of(message)
            && let Some(due) = attribute(message, "id").and_then(|id| self.shared.tally.due(id))
        {
            self.shared
                .attendance
                .lock()
                .record_delay(writer, self.account(), due);
        }
    }

    /// The account number in `u12@localhost/load`, or that of the occupant `r1@conference.localhost/4`.
    fn writer_of(&self, message: &[u8]) -> Option<u32> {
        let (bare, resource) = attribute(message, "from")?.split_once('/')?;
        let phone = &self.person.phone;
        if bare == phone.room {
            return Some(phone.account - phone.nick + resource.parse::<u32>().ok()?);
        }
        bare.strip_prefix('u')?.split_once('@')?.0.parse().ok()
    }
}

async fn take_nap(nap: Nap, mut connection: Connection, session: &mut Management) {
    match nap {
        Nap::Resumable => drop(connection),
        Nap::LoggedOut => {
            session.id = None;
            let received = session.received;
            connection.push(&format!("<a xmlns='urn:xmpp:sm:3' h='{received}'/>"));
            // If this fails, the next login replaces the session.
            let _ = timeout(CONNECT_TIMEOUT, connection.close()).await;
        }
    }
    sleep(NAP).await;
}

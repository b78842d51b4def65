//! One client of a group. It resumes by itself, resends what was not acknowledged, and answers requests.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use parking_lot::Mutex;
use raft_store::random::{Random as _, Seeded};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::Site;
use super::model::{DEVICES, RESOURCES};
use super::view::{View, find};
use crate::load::connection::{Connection, Management};
use crate::loss::channel::{self, LoginOptions};
use crate::scripts::xml::{Node, parse_all};

const RECONNECT_DELAY: Duration = Duration::from_millis(200);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The lines of a group's trace that are kept.
const TRACE_MAX: usize = 80;

/// What the devices of a group have seen.
#[derive(Default)]
pub struct Observations {
    pub views: [View; DEVICES],
    /// The messages that were sent again after an error which left their fate open. They may arrive twice.
    pub doubtful: BTreeSet<String>,
    pub trace: VecDeque<String>,
}

impl Observations {
    pub fn note(&mut self, site: &Site, line: &str) {
        if self.trace.len() == TRACE_MAX {
            self.trace.pop_front();
        }
        let stamp = site.timeline.stamp();
        self.trace.push_back(format!("    {stamp} {line}"));
    }
}

pub enum Command {
    Send(String),
    /// Names the id of a status update. A crash may lose one that the room has not confirmed, and the device then repeats it.
    AwaitStatus(String),
    SetInactive(bool),
    LogOut,
}

pub struct Device {
    pub site: Arc<Site>,
    pub observations: Arc<Mutex<Observations>>,
    pub number: usize,
    pub account: u32,
    pub room: String,
    pub random: Seeded,
    pub commands: mpsc::UnboundedReceiver<Command>,
}

/// What a device keeps from one connection to the next.
#[derive(Default)]
struct Session {
    resource: &'static str,
    binds: u32,
    management: Option<Management>,
    /// All stanzas that it has sent. An index is also the count of stream management.
    sent: Vec<String>,
    acknowledged: usize,
    unconfirmed_status: Option<String>,
    is_inactive: bool,
    is_ending: bool,
    /// When the current connection has bound or resumed.
    logged_in_at: Option<Instant>,
}

impl Device {
    fn note(&self, text: &str) {
        let line = format!("{} {text}", RESOURCES[self.number]);
        self.observations.lock().note(&self.site, &line);
    }

    fn with_view<T>(&self, with: impl FnOnce(&mut View) -> T) -> T {
        with(&mut self.observations.lock().views[self.number])
    }

    /// Runs until the device has logged out.
    pub async fn run(mut self) {
        let mut session = Session::default();
        loop {
            let ready = self.site.timeline.ready_members();
            let member = ready[self.random.below(ready.len() as u64) as usize];
            let Err(error) = self.connect(member, &mut session).await else {
                return self.with_view(|view| view.is_online = false);
            };

            self.note(&format!("is disconnected from member {member}: {error:#}"));
            // A login may time out while pause points delay a move.
            let is_timeout = error.is::<tokio::time::error::Elapsed>();
            let logged_in_at = session.logged_in_at.take();
            if !is_timeout
                && !self
                    .site
                    .timeline
                    .excuses_disconnection(member, logged_in_at)
            {
                let violation = format!("is disconnected by a planned move: {error:#}");
                self.with_view(|view| view.violations.push(violation));
            }
            sleep(RECONNECT_DELAY).await;
        }
    }

    /// Serves one connection. Returns `Ok` after a logout.
    async fn connect(&mut self, member: usize, session: &mut Session) -> Result<()> {
        if session.management.is_none() {
            // A pause point can delay the bind request of a broken connection until it would replace the next session.
            session.resource = format!("{}{}", RESOURCES[self.number], session.binds).leak();
            session.binds += 1;
        }
        let options = LoginOptions {
            resource: session.resource,
            management: true,
            carbons: false,
            priority: None,
        };
        let endpoints = &self.site.endpoints[member];
        let old = session.management.as_ref();
        let channel = channel::open(endpoints, self.account, &options, old).await?;
        self.note(&format!("is connected to member {member}"));
        session.logged_in_at = Some(Instant::now());
        if session.management.is_some() && !channel.resumed {
            if !session.is_ending {
                self.with_view(|view| view.violations.push("cannot resume".to_owned()));
            }
            (session.sent, session.acknowledged) = (Vec::new(), 0);
        }

        let mut connection = channel.connection;
        connection.stanzas_per_request = 1;
        let management = connection.management.as_mut().context("no management")?;
        management.sent = management.acknowledged;
        let handled = management.acknowledged as usize;
        for stanza in &session.sent[handled..] {
            connection.push_stanza(stanza);
        }
        let status = session.unconfirmed_status.as_ref();
        let status = status.and_then(|id| with_id(&session.sent[..handled], id));
        if let Some(status) = status.filter(|_| self.site.timeline.has_crash_since(Instant::now()))
        {
            self.with_view(|view| view.unacknowledged += 1);
            self.send(status, &mut connection, session);
        }
        if session.is_inactive {
            connection.push(client_state(true));
        }
        self.with_view(|view| view.is_online = true);

        let outcome = self.talk(&mut connection, session).await;
        session.management.clone_from(&connection.management);
        outcome?;
        timeout(CLOSE_TIMEOUT, connection.close()).await?
    }

    /// Exchanges stanzas until the connection breaks, or it is time to log out.
    async fn talk(&mut self, connection: &mut Connection, session: &mut Session) -> Result<()> {
        let mut progress = Ok(());
        while !session.is_ending {
            let mut stanzas = Vec::new();
            let drained = connection.drain(|stanza| stanzas.push(stanza.to_vec()));
            for stanza in stanzas {
                if let Some(reply) = self.receive(&String::from_utf8(stanza)?, session)? {
                    self.send(reply, connection, session);
                }
            }
            let acknowledged = connection.management.as_ref().context("no management")?;
            let acknowledged = acknowledged.acknowledged as usize;
            let newly = acknowledged.saturating_sub(session.acknowledged);
            session.acknowledged += newly;
            self.with_view(|view| view.unacknowledged -= newly);
            drained.and(progress)?;

            progress = tokio::select! {
                progress = std::future::poll_fn(|context| connection.poll_progress(context)) => progress,
                command = self.commands.recv() => {
                    self.obey(command.unwrap_or(Command::LogOut), connection, session);
                    Ok(())
                }
            };
        }
        Ok(())
    }

    fn obey(&self, command: Command, connection: &mut Connection, session: &mut Session) {
        match command {
            Command::Send(stanza) => self.send(stanza, connection, session),
            Command::AwaitStatus(id) => session.unconfirmed_status = Some(id),
            Command::SetInactive(is_inactive) => {
                session.is_inactive = is_inactive;
                connection.push(client_state(is_inactive));
            }
            Command::LogOut => session.is_ending = true,
        }
    }

    fn send(&self, stanza: String, connection: &mut Connection, session: &mut Session) {
        self.note(&format!("> {stanza}"));
        connection.push_stanza(&stanza);
        session.sent.push(stanza);
    }

    /// Handles a stanza. Returns what to send in reply, which is already counted as unacknowledged.
    fn receive(&self, text: &str, session: &mut Session) -> Result<Option<String>> {
        self.note(&format!("< {text}"));
        let stanza = parse_all(text)?.pop().context("no stanza")?;
        let is_after_crash = self.site.timeline.has_crash_since(Instant::now());
        let mut observations = self.observations.lock();

        let id = stanza.attr("id").unwrap_or_default();
        let reply = if is_database_failure(&stanza) {
            if find(&stanza, "text").is_some() {
                observations.doubtful.insert(id.to_owned());
            }
            with_id(&session.sent, id)
        } else {
            session.unconfirmed_status.take_if(|status| status == id);
            observations.views[self.number].observe(&stanza, &self.room, is_after_crash);
            let is_request = matches!(stanza.attr("type"), Some("get" | "set"));
            let to = stanza.attr("from").map(|from| format!(" to='{from}'"));
            is_request.then(|| format!("<iq type='result' id='{id}'{}/>", to.unwrap_or_default()))
        };
        observations.views[self.number].unacknowledged += usize::from(reply.is_some());
        Ok(reply)
    }
}

fn with_id(sent: &[String], id: &str) -> Option<String> {
    let attribute = format!("id='{id}'");
    sent.iter()
        .rev()
        .find(|stanza| stanza.contains(&attribute))
        .cloned()
}

fn client_state(is_inactive: bool) -> &'static str {
    if is_inactive {
        "<inactive xmlns='urn:xmpp:csi:0'/>"
    } else {
        "<active xmlns='urn:xmpp:csi:0'/>"
    }
}

/// Whether a stanza was refused because a pause point kept its room from loading. The error has a text only for a possible resend.
fn is_database_failure(stanza: &Node) -> bool {
    let unconfirmed = eider_base::errors::unconfirmed().text;
    let text = find(stanza, "text").map(Node::text);
    find(stanza, "resource-constraint").is_some() && (text.is_none() || text == unconfirmed)
}

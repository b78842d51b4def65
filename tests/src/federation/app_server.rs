//! Push app servers (XEP-0357) for the tests. Each is an external component of Prosody, as the real ones are of their server.
//!
//! The real ones need credentials from Apple or Google. These make the same checks and give the same answers, but wake no phone.

use std::collections::HashMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use super::{ServerKind, TlsMode};
use crate::load::certs::client_config;
use crate::scripts::client::{Client, Received};
use crate::scripts::component;
use crate::scripts::xml::{Node, escape};

/// Prosody's port for components.
pub const PORT: u16 = 5347;

const PUSH: &str = "urn:xmpp:push:0";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const FORMS: &str = "jabber:x:data";
const STANZAS: &str = "urn:ietf:params:xml:ns:xmpp-stanzas";
/// The time that fpush leaves between two pushes to a device.
const FPUSH_SPACING: Duration = Duration::from_secs(20);
/// How long a notification may take. The first one waits for a stream between the servers.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The real app server that is imitated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Monal's.
    Fpush,
    /// That of Conversations.
    P2,
}

impl Kind {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Fpush, Self::P2];

    /// The name of the real program.
    pub fn name(self) -> &'static str {
        match self {
            Self::Fpush => "fpush",
            Self::P2 => "p2",
        }
    }

    /// The component's domain.
    pub fn domain(self) -> String {
        format!("{}.{}.example", self.name(), ServerKind::Prosody.name())
    }

    /// The error condition for a device that no longer exists.
    pub fn refusal(self) -> &'static str {
        match self {
            Self::Fpush => "policy-violation",
            Self::P2 => "item-not-found",
        }
    }

    /// The publish options that the app passes to its own server.
    fn options(self, node: &str) -> Vec<(String, String)> {
        let (name, value) = match self {
            Self::Fpush => ("pushModule", "monalProdiOS".to_owned()),
            Self::P2 => ("secret", format!("<secret> & '{node}'")),
        };
        vec![
            ("FORM_TYPE".to_owned(), format!("{PUBSUB}#publish-options")),
            (name.to_owned(), value),
        ]
    }
}

/// What an app server does with a notification. It answers with `result` unless it refuses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// It wakes the device at once.
    Woken,
    /// It wakes the device when its rate limit allows.
    HeldBack,
    /// It discards the notification, because it is holding back another one.
    Dropped,
    /// The device does not exist.
    Refused,
}

/// A notification that has been answered.
pub struct Notification {
    /// The device that it names.
    pub node: String,
    /// What the app server did with it.
    pub verdict: Verdict,
    /// The whole request.
    pub xml: String,
}

/// A connected app server. It reads and answers only while one of its methods is awaited.
pub struct AppServer {
    /// The app server that it imitates.
    pub kind: Kind,
    /// Every notification so far.
    pub history: Vec<Notification>,
    stream: Client,
    /// The known devices by node, each with the earliest time of its next push.
    devices: HashMap<String, Instant>,
}

impl AppServer {
    /// Connects to Prosody.
    pub async fn connect(kind: Kind) -> Result<Self> {
        let (address, tls) = (
            ServerKind::Prosody.address(TlsMode::Starttls),
            client_config()?,
        );
        let stream = component::connect((address, PORT), &kind.domain(), (*tls).clone()).await?;
        Ok(Self {
            kind,
            history: Vec::new(),
            stream,
            devices: HashMap::new(),
        })
    }

    /// Adds a device. Returns the `<enable/>` that its app sends to the user's server.
    pub fn register(&mut self, node: &str) -> String {
        self.devices.insert(node.to_owned(), Instant::now());
        let (domain, mut fields) = (self.kind.domain(), String::new());
        for (name, value) in self.kind.options(node) {
            let value = escape(&value);
            fields += &format!("<field var='{name}'><value>{value}</value></field>");
        }
        format!(
            "<enable xmlns='{PUSH}' jid='{domain}' node='{node}'><x xmlns='{FORMS}' type='submit'>{fields}</x></enable>"
        )
    }

    /// Removes a device, as when its app has been uninstalled.
    pub fn forget(&mut self, node: &str) {
        self.devices.remove(node);
    }

    /// Answers notifications, up to and including the next one for this device.
    pub async fn next_for(&mut self, node: &str) -> Result<Verdict> {
        loop {
            let notification = self.answer_next().await?;
            if notification.node == node {
                return Ok(notification.verdict);
            }
        }
    }

    /// Answers notifications until it is cancelled.
    pub async fn serve(&mut self) -> Result<Infallible> {
        loop {
            self.answer_next().await?;
        }
    }

    async fn answer_next(&mut self) -> Result<&Notification> {
        let request = match self.stream.receive(TIMEOUT).await? {
            Received::Node(request) => request,
            other => bail!("expected a notification, got {other:?}"),
        };
        let xml = request.to_string();
        let node = self.check(&request).with_context(|| xml.clone())?;
        let verdict = self.decide(&node);
        let answer = self.answer(&request, verdict)?;
        self.history.push(Notification { node, verdict, xml });
        self.stream.send(answer.as_bytes()).await?;
        self.history.last().context("it was just added")
    }

    /// Returns the node of a request. A request that the real app server could not use fails the test.
    fn check(&self, request: &Node) -> Result<String> {
        let is_set = request.name == "iq" && request.attr("type") == Some("set");
        ensure!(is_set, "not an iq of type set");
        let from = request.attr("from").context("no sender")?;
        let is_bare = !from.contains('/');
        ensure!(self.kind != Kind::P2 || is_bare, "the sender is a full JID");
        let pubsub = request.child("pubsub", PUBSUB).context("no <pubsub/>")?;
        let publish = pubsub.child("publish", PUBSUB).context("no <publish/>")?;
        let item = publish.child("item", PUBSUB).context("no <item/>")?;
        let has_notification = item.child("notification", PUSH).is_some();
        ensure!(has_notification, "no <notification/>");
        let node = publish.attr("node").context("no node")?;
        let options = pubsub.child("publish-options", PUBSUB);
        let form = options.and_then(|options| options.child("x", FORMS));
        let form = form.context("no publish options")?;
        let is_unchanged =
            form.attr("type") == Some("submit") && fields(form) == self.kind.options(node);
        ensure!(is_unchanged, "the publish options were changed");
        Ok(node.to_owned())
    }

    fn decide(&mut self, node: &str) -> Verdict {
        let Some(next) = self.devices.get_mut(node) else {
            return Verdict::Refused;
        };
        let now = Instant::now();
        if self.kind == Kind::P2 || *next <= now {
            *next = now + FPUSH_SPACING;
            Verdict::Woken
        } else if *next <= now + FPUSH_SPACING {
            *next += FPUSH_SPACING;
            Verdict::HeldBack
        } else {
            Verdict::Dropped
        }
    }

    fn answer(&self, request: &Node, verdict: Verdict) -> Result<String> {
        let id = escape(request.attr("id").context("no id")?);
        let to = escape(request.attr("from").context("no sender")?);
        let start = format!("<iq id='{id}' from='{}' to='{to}'", self.kind.domain());
        let condition = self.kind.refusal();
        Ok(match verdict {
            Verdict::Refused => format!(
                "{start} type='error'><error type='cancel'><{condition} xmlns='{STANZAS}'/></error></iq>"
            ),
            Verdict::Woken | Verdict::HeldBack | Verdict::Dropped => {
                format!("{start} type='result'/>")
            }
        })
    }
}

/// The names and values of a form's fields.
fn fields(form: &Node) -> Vec<(String, String)> {
    let pair = |field: &Node| {
        let name = field.attr("var").unwrap_or_default().to_owned();
        (name, field.children().map(Node::text).collect::<String>())
    };
    form.children().map(pair).collect()
}

//! Operations that send a message, and find out where one is. `acting` sends a stanza on behalf of an account or a host, as a
//! client would.

mod content;
mod once;
mod status;

use std::collections::BTreeMap;

use eider_config::{Config, Feature};
use eider_core::account::changes::Account;
use eider_core::messages::recent::RecentMessages;
use eider_storage::{AccountId, Timestamp};
use eider_xep::pep::token;
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::hints;
use eider_xmpp::stanza::Stanza;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::once::KeyedAttempt;
pub use self::status::{MessageReport, MessageState};
use super::{Context, Declaration, Entry, Operation, Placement, rooms};
use crate::acting;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<MessageSend>(), Entry::of::<MessageStatus>()];

inputs! {
    /// Sends a message to a user or a room. It is archived and delivered like any other.
    pub struct MessageSend {
        /// The user or the room.
        pub to: String,
        /// The text. It can be left out if there is other content.
        #[serde(default)]
        pub body: String,
        /// The sending account. The default is the recipient's host, which reaches only its own users and rooms. The sender of
        /// a message to a room must belong to the room's host, and need not be in the room.
        pub from: Option<String>,
        /// The sender's nickname in a room; by default, its reserved nickname, its user name, or the name of the host.
        pub nick: Option<String>,
        /// The message's `id` attribute; by default, a random one.
        pub id: Option<String>,
        /// The URL of an attached file (XEP-0066). Most clients show it inline only if there is no text.
        pub attachment: Option<String>,
        /// The name of that file (XEP-0385). Without it, apps show the end of the URL.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub attachment_name: Option<String>,
        /// Its media type, for example `image/jpeg`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub attachment_type: Option<String>,
        /// Its size in bytes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub attachment_size: Option<u64>,
        /// Your own data (XEP-0335). Apps and hooks get it as `data`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub data: Option<BTreeMap<String, Value>>,
        /// Edits the sender's earlier message that has this `id` (XEP-0308).
        pub replace: Option<String>,
        /// Retracts the sender's earlier message that has this `id` or, in a room, this `stanza_id` (XEP-0424).
        pub retract: Option<String>,
        /// Additional child elements as XML. Elements that only the server may add, such as `<stanza-id/>`, are refused.
        pub xml: Option<String>,
        /// False sends a message without a push notification. True lets an edit notify like a new message.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub notify: Option<bool>,
        /// Set by the HTTP API if the request has an `Idempotency-Key`. Its callers cannot set it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(ignore)]
        pub attempt: Option<KeyedAttempt>,
    }

    /// Shows whether a message is stored, waiting, delivered or refused, without its text.
    pub struct MessageStatus {
        /// The account that has sent or should get the message, or a room.
        pub account: String,
        /// The message's `id`, origin-id or stanza-id.
        pub id: String,
        /// The other account, or the room that the message was sent to. With it, the search reaches further back.
        pub with: Option<String>,
    }
}

impl Operation for MessageStatus {
    type Output = MessageReport;
    const DECLARATION: Declaration = Declaration::reads("messages", "message-status").audited();
    concerns!(account);
    audit!(account, id, with);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        status::report(self, context).await
    }
}

impl Operation for MessageSend {
    type Output = Sent;
    const DECLARATION: Declaration = Declaration::changes("messages", "message-send")
        .on(Placement::Home)
        .title("Send message")
        .success("The message was sent.");
    audit!(to, from, nick);

    fn concerns(&self) -> Vec<&str> {
        vec![self.from.as_deref().unwrap_or(&self.to)]
    }

    /// It runs on the home of the room, or else of the sending account, or else of the recipient.
    fn place(&self, config: &Config) -> Option<&str> {
        let is_room = Jid::parse(&self.to).is_ok_and(|to| host_of_room(config, &to).is_some());
        let from = self.from.as_deref().filter(|_| !is_room);
        Some(from.unwrap_or(&self.to))
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let attempt = self.attempt.as_ref();
        // While this guard exists, another request with the same `Idempotency-Key` is refused.
        let _running = attempt.map(KeyedAttempt::start).transpose()?;
        let to = acting::address(&self.to)?;
        let content = self.content()?;
        let route = match host_of_room(&context.config, &to) {
            Some(host) => self.in_room(context, host).await?,
            None => Route {
                kind: "chat",
                sender: self.sender(context, &to).await?,
                to,
                room: None,
            },
        };
        let id = self.id.as_ref().or(attempt.map(|attempt| &attempt.id));
        let id = id.cloned().unwrap_or_else(token);
        let message = Element::new("message", ns::CLIENT)
            .with_attr("type", route.kind)
            .with_attr("id", id.as_str())
            .with_attr("to", route.to.as_str())
            .with_children(content);
        // Whether the message has content that archives keep. If not, there is no stanza-id to look up.
        let is_kept = hints::is_kept(&Stanza::from_element(&message));
        match attempt {
            Some(attempt) => route.send_once(context, message, attempt).await?,
            None => route.send(context, message, None).await?,
        }
        tracing::info!(
            from = route.sender.as_str(),
            to = route.to.as_str(),
            "message sent by command"
        );
        let stanza_id = if is_kept {
            route.stanza_id(context, &id).await
        } else {
            None
        };
        Ok(Sent { id, stanza_id })
    }
}

/// How a message is addressed.
struct Route {
    /// The `type` attribute.
    kind: &'static str,
    sender: BareJid,
    /// The recipient, or the sender's address in the room.
    to: Jid,
    /// The id of the room's archive. `None` for a message to a user, or if the room was not found on this member.
    room: Option<AccountId>,
}

impl Route {
    /// Sends the message. With `repeated`, it may already have been sent since that time, and a duplicate is dropped.
    async fn send(
        &self,
        context: &Context,
        message: Element,
        repeated: Option<Timestamp>,
    ) -> Result<(), Failure> {
        let sent = acting::send_again(context, &self.sender, message, repeated).await;
        // A stanza error does not reveal that the recipient is unknown, so the account is looked up to fail with a clearer error.
        // This is done only within the sender's host, because the caller must not learn which accounts other hosts have.
        let is_refused = matches!(&sent, Err(failure) if failure.kind == FailureKind::Failed);
        if is_refused && self.to.localpart().is_some() && self.to.domain() == self.sender.domain() {
            context.account_id(&Account::of(&self.to.bare())).await?;
        }
        sent
    }

    /// The stanza-id of the message that was just sent. It is looked up in the archive, because another member may have stored the
    /// message. A failed query gives `None` and no error, since the caller would otherwise send the message again.
    async fn stanza_id(&self, context: &Context, id: &str) -> Option<String> {
        let owner = match self.room {
            Some(room) => room,
            None => {
                let (cache, recipient) = (context.accounts().cache, self.to.bare());
                cache.load_local(&recipient).await.ok()??.id
            }
        };
        // The messages that the archive's owner has received from the sender (`false`: not outgoing), newest first.
        let mut recent =
            RecentMessages::archived(context.storage(), owner, self.sender.as_str(), false);
        loop {
            let (position, message) = recent.older().await.ok()??;
            if message.id().as_deref() == Some(id) {
                return Some(context.live().ok()?.stanza_ids.encode(owner, position.0));
            }
        }
    }
}

impl MessageSend {
    /// A disabled account can send nothing, but its messages can still be retracted.
    async fn sending_account(&self, context: &Context, from: &str) -> Result<BareJid, Failure> {
        let has_content = !self.body.is_empty()
            || self.attachment.is_some()
            || self.data.is_some()
            || self.xml.is_some()
            || self.replace.is_some();
        if self.retract.is_some() && !has_content {
            acting::any_account(context, from).await
        } else {
            acting::account(context, from).await
        }
    }

    /// The sender of a message to a user.
    async fn sender(&self, context: &Context, to: &Jid) -> Result<BareJid, Failure> {
        if self.nick.is_some() {
            let what = format!(
                "{} is not a room, so the sender cannot have a nickname",
                self.to
            );
            return Err(Failure::new(FailureKind::Usage, what));
        }
        if let Some(from) = &self.from {
            return self.sending_account(context, from).await;
        }
        if context.config.host(to.domain()).is_none() {
            let what = format!("{} is not a user or a room of this server", self.to);
            let hint = "to send it to another server or a gateway, add --from ACCOUNT";
            return Err(Failure::new(FailureKind::NotFound, what).hint(hint));
        }
        let recipient = acting::any_account(context, to.bare_str()).await?;
        Ok(acting::address(recipient.domain())?.bare())
    }

    /// The route of a message to a room of `host`. The message bypasses the room's rules, so the sender must belong to `host`: the
    /// caller was authorized only for the sender's host.
    async fn in_room(&self, context: &Context, host: &str) -> Result<Route, Failure> {
        let room = rooms::named(&self.to, &context.config)?;
        let sender = match &self.from {
            Some(from) => self.sending_account(context, from).await?,
            None => acting::address(host)?.bare(),
        };
        if sender.domain() != host {
            let what = format!("{sender} does not belong to the host of {room}");
            return Err(Failure::new(FailureKind::Usage, what));
        }
        let (archive, reserved) = context
            .live()?
            .rooms
            .archive_and_nick(&room, &sender)
            .await
            .unzip();
        let nick = self.nick.clone().or(reserved.flatten());
        let nick = nick.as_deref().or(sender.localpart()).unwrap_or(host);
        let occupant = room.with_resource(nick).map_err(|_| {
            let what = format!("{nick:?} is not a valid nickname");
            Failure::new(FailureKind::Usage, what)
        })?;
        Ok(Route {
            kind: "groupchat",
            sender,
            to: occupant.to_jid(),
            room: archive,
        })
    }
}

/// The host whose group chat service has this bare address.
fn host_of_room<'a>(config: &'a Config, address: &Jid) -> Option<&'a str> {
    let mut hosts = config.hosts.iter().filter(|host| host.has(Feature::Rooms));
    let host = hosts.find(|host| address.is_bare() && host.rooms_domain() == address.domain())?;
    Some(host.name.as_str())
}

/// A message that the server has accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Sent {
    /// Its `id` attribute.
    pub id: String,
    /// Its id in the archive of the room or the local recipient (XEP-0359). Null if it was not found there.
    pub stanza_id: Option<String>,
}

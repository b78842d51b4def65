//! Operations that send messages.

use eider_config::{Config, Feature};
use eider_xep::pep::token;
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Operation, Placement, rooms};
use crate::acting;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<MessageSend>()];

inputs! {
    /// Sends a message to a user or a room. It is archived and delivered like any other.
    pub struct MessageSend {
        /// The user or the room.
        pub to: String,
        /// The text.
        pub body: String,
        /// The sending account. The default is the recipient's host, which reaches only its own users and rooms. The sender of
        /// a message to a room must belong to the room's host, and need not be in the room.
        pub from: Option<String>,
        /// The sender's nickname in a room; by default, its user name, or the name of the host.
        pub nick: Option<String>,
    }
}

impl Operation for MessageSend {
    type Output = Sent;
    const DECLARATION: Declaration =
        Declaration::changes("messages", "message-send").on(Placement::Home);
    audit!(to, from, nick);

    fn concerns(&self) -> Vec<&str> {
        vec![self.from.as_deref().unwrap_or(&self.to)]
    }

    fn place(&self, config: &Config) -> Option<&str> {
        let is_room = Jid::parse(&self.to).is_ok_and(|to| host_of_room(config, &to).is_some());
        let from = self.from.as_deref().filter(|_| !is_room);
        Some(from.unwrap_or(&self.to))
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let to = acting::address(&self.to)?;
        if self.body.is_empty() {
            return Err(Failure::new(FailureKind::Usage, "the message is empty"));
        }
        let (kind, (sender, to)) = match host_of_room(&context.config, &to) {
            Some(host) => ("groupchat", self.in_room(context, host).await?),
            None => ("chat", (self.sender(context, &to).await?, to)),
        };
        let id = token();
        let message = Element::new("message", ns::CLIENT)
            .with_attr("type", kind)
            .with_attr("id", id.as_str())
            .with_attr("to", to.as_str())
            .with_child(Element::new("body", ns::CLIENT).with_text(&self.body));
        acting::send(context, &sender, message).await?;
        tracing::info!(
            from = sender.as_str(),
            to = to.as_str(),
            "message sent by command"
        );
        Ok(Sent { id })
    }
}

impl MessageSend {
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
            return acting::account(context, from).await;
        }
        if context.config.host(to.domain()).is_none() {
            let what = format!("{} is not a user or a room of this server", self.to);
            let hint = "to send it to another server or a gateway, add --from ACCOUNT";
            return Err(Failure::new(FailureKind::NotFound, what).hint(hint));
        }
        let recipient = acting::any_account(context, to.bare_str()).await?;
        Ok(acting::address(recipient.domain())?.bare())
    }

    /// The sender of a message to a room of `host`, and its address in the room. The room's rules do not apply, so the caller's
    /// right to the sender must also cover the room.
    async fn in_room(&self, context: &Context, host: &str) -> Result<(BareJid, Jid), Failure> {
        let room = rooms::named(&self.to, &context.config)?;
        let sender = match &self.from {
            Some(from) => acting::account(context, from).await?,
            None => acting::address(host)?.bare(),
        };
        if sender.domain() != host {
            let what = format!("{sender} does not belong to the host of {room}");
            return Err(Failure::new(FailureKind::Usage, what));
        }
        let nick = self.nick.as_deref().or(sender.localpart()).unwrap_or(host);
        let occupant = room.with_resource(nick).map_err(|_| {
            let what = format!("{nick:?} is not a valid nickname");
            Failure::new(FailureKind::Usage, what)
        })?;
        Ok((sender, occupant.to_jid()))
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
}

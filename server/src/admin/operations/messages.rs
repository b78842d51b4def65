//! Operations that send messages.

use async_trait::async_trait;
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Operation, Placement};
use crate::admin::acting;
use crate::admin::protocol::{Failure, FailureKind};
use crate::xep::pep::token;

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<MessageSend>()];

inputs! {
    /// Sends a chat message to a user. It is archived, and kept for an offline user, like any other.
    pub struct MessageSend {
        /// The recipient.
        pub to: String,
        /// The text.
        pub body: String,
        /// The sending account. The default is the recipient's host, which reaches only its own users.
        pub from: Option<String>,
    }
}

#[async_trait]
impl Operation for MessageSend {
    type Output = Sent;
    const DECLARATION: Declaration =
        Declaration::changes("messages", "message-send").on(Placement::Home);

    fn concerns(&self) -> Vec<&str> {
        vec![self.from.as_deref().unwrap_or(&self.to)]
    }

    fn audit(&self) -> Value {
        json!({ "to": self.to, "from": self.from })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let to = acting::address(&self.to)?;
        if self.body.is_empty() {
            return Err(Failure::new(FailureKind::Usage, "the message is empty"));
        }
        let hosts = &context.config.hosts;
        if to.is_bare() && hosts.iter().any(|host| host.rooms_domain() == to.domain()) {
            let what = format!(
                "{} is a room, and messages can only be sent to users",
                to.as_str()
            );
            return Err(Failure::new(FailureKind::Usage, what));
        }
        let sender = match &self.from {
            Some(from) => acting::account(context, from).await?,
            None => {
                let recipient = acting::any_account(context, to.bare_str()).await?;
                acting::address(recipient.domain())?.bare()
            }
        };
        let id = token();
        let message = Element::new("message", ns::CLIENT)
            .with_attr("type", "chat")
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

/// A message that the server has accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Sent {
    /// Its `id` attribute.
    pub id: String,
}

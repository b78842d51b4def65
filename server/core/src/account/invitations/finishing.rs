//! Finishes a used invitation: makes the two contacts, and tells the inviter of the new account.
//!
//! The invitation stays pending in the database until then, so a crash repeats the work. A repeated notice has the same origin-id.

use std::sync::Arc;
use std::time::Duration;

use eider_storage::PendingContact;
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;
use tokio::time::timeout;

use super::Invitations;
use crate::names;
use crate::peers::Takeovers;

const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The time that the requests on the other members get after a takeover, to finish their own invitations.
const TAKEOVER_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of invitations in one retry.
const RETRY_BATCH: u32 = 500;

/// Delivers a message that only its recipient keeps, and returns when it is stored.
pub type NoticeSender =
    Arc<dyn Fn(Stanza) -> BoxFuture<'static, Result<(), StanzaError>> + Send + Sync>;

/// The notice comes from the invitee's address, so that every client shows it in the chat with her.
fn notice(pending: &PendingContact, name: &str) -> Stanza {
    let id = pending.use_id();
    let text = format!("{name} has accepted your invitation.");
    let message = Element::new("message", ns::CLIENT)
        .with_attr("type", "chat")
        .with_attr("from", pending.invitee.as_str())
        .with_attr("to", pending.inviter.as_str())
        .with_attr("id", id.as_str())
        .with_child(Element::new("body", ns::CLIENT).with_text(text.as_str()))
        .with_child(Element::new("accepted", ns::EIDER_INVITATION))
        .with_child(Element::new("origin-id", ns::STANZA_ID).with_attr("id", id.as_str()));
    Stanza::from_element(&message)
}

impl Invitations {
    /// Lets this handle notify inviters, which takes a running server.
    pub fn with_notices(self, notices: NoticeSender) -> Invitations {
        Invitations {
            notices: Some(notices),
            ..self
        }
    }

    /// Finishes the invitations that a crash or an outage has left pending. It runs until it is dropped.
    pub async fn finish_pending(&self, mut takeovers: Takeovers) {
        // Except at the start, an invitation that is new to this loop is probably being finished by its own request.
        let mut earlier: Option<Vec<PendingContact>> = None;
        let mut is_after_takeover = false;
        loop {
            match self.storage.invitation_pending(RETRY_BATCH).await {
                Ok(invitations) => {
                    for pending in &invitations {
                        if earlier.as_ref().is_none_or(|seen| seen.contains(pending)) {
                            self.finish(pending).await;
                        }
                    }
                    earlier = Some(invitations);
                }
                Err(error) => tracing::debug!(%error, "cannot read the used invitations"),
            }

            let pause = if is_after_takeover {
                TAKEOVER_INTERVAL
            } else {
                RETRY_INTERVAL
            };
            is_after_takeover = timeout(pause, takeovers.completed()).await.is_ok();
        }
    }

    pub(super) async fn finish(&self, pending: &PendingContact) {
        let presence = &self.changes.presence;
        presence
            .finish_invitation(pending, Box::pin(self.tell_inviter(pending)))
            .await;
    }

    /// Returns `None` if the attempt should be repeated. A refusal, for example by the inviter's block list, is final.
    async fn tell_inviter(&self, pending: &PendingContact) -> Option<()> {
        if !pending.has_registered {
            return Some(());
        }
        let send = self.notices.as_ref()?;
        let invitee = BareJid::parse(&pending.invitee).ok()?;
        let name = names::of_account(&*self.storage, &invitee).await.ok()?;
        let message = notice(pending, name.as_deref().unwrap_or(invitee.as_str()));

        // The errors for a limit and for an unknown outcome carry more than this.
        let not_stored =
            StanzaError::new(StanzaCondition::ResourceConstraint).kind(ErrorType::Wait);
        match send(message).await {
            Ok(()) => Some(()),
            Err(error) if error == not_stored => None,
            Err(error) => {
                tracing::info!(%invitee, %error, "an inviter is not told of a new account");
                Some(())
            }
        }
    }
}

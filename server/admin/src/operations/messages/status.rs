//! Finds out where a message is, from what its path has left anyway: archive rows, delivery debts, the outbox and the refusals in
//! memory.
//!
//! The operation runs on the member that receives it, because only that member knows which hosts the caller administers. Nothing
//! that another host has stored or decided may change the answer, beyond the error that the sender has got.

mod refused;
mod search;
mod stored;

use eider_storage::Timestamp;
use serde::{Deserialize, Serialize};

use self::search::Search;
use super::MessageStatus;
use crate::accounts::date;
use crate::operations::Context;
use crate::protocol::Failure;

/// Where a message is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MessageState {
    /// It is in an archive, and Eider cannot tell whether it has reached its recipient.
    Stored,
    /// No client of the recipient has acknowledged it yet.
    WaitingForRecipient,
    /// It is queued for a remote server or a gateway.
    WaitingForRemoteServer,
    /// A client of the recipient has got it.
    Delivered,
    /// It was refused, returned or discarded.
    Refused,
    /// Eider cannot tell.
    Unknown,
}

impl MessageState {
    /// Its name in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Stored => "stored",
            Self::WaitingForRecipient => "waiting-for-recipient",
            Self::WaitingForRemoteServer => "waiting-for-remote-server",
            Self::Delivered => "delivered",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
        }
    }
}

/// What Eider knows about a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct MessageReport {
    /// Where it is.
    pub state: MessageState,
    /// What the state means for this message, for people.
    pub explanation: String,
    /// The bare JID of its sender; null if the message was not found.
    pub from: Option<String>,
    /// The bare JID of its recipient or its room.
    pub to: Option<String>,
    /// When it was stored or refused.
    pub at: Option<String>,
    /// The condition of the error that its sender has got, for example `service-unavailable`.
    pub condition: Option<String>,
    /// The places that were not searched to their end, for people. If there are any, the state may be incomplete.
    pub not_searched: Vec<String>,
}

/// One trace of the message.
struct Finding {
    state: MessageState,
    explanation: String,
    from: String,
    to: String,
    at: Timestamp,
    condition: Option<String>,
}

const NOT_FOUND: &str = "Eider cannot tell. The message may not have reached this server. Or it was passed on without being \
    archived, has been deleted, or was refused too long ago or before a restart. If it went to a room or is not archived, \
    also name its other side.";

pub(super) async fn report(
    request: MessageStatus,
    context: &Context,
) -> Result<MessageReport, Failure> {
    let mut search = Search::new(request, context).await?;
    let stored = search.stored().await?;
    let refused = search.refused(stored.as_ref()).await?;

    let not_searched = search.not_searched;
    Ok(match refused.or(stored) {
        Some(finding) => MessageReport {
            state: finding.state,
            explanation: finding.explanation,
            from: Some(finding.from),
            to: Some(finding.to),
            at: Some(date(finding.at)),
            condition: finding.condition,
            not_searched,
        },
        None => MessageReport {
            state: MessageState::Unknown,
            explanation: NOT_FOUND.to_owned(),
            from: None,
            to: None,
            at: None,
            condition: None,
            not_searched,
        },
    })
}

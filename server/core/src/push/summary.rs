//! The description of an event from which its notifications are built.

use eider_config::push_services::PushTexts;
use eider_storage::{AccountId, Timestamp};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::calls::CallAnswer;
use eider_xmpp::payload::preview::Attachment;
use eider_xmpp::payload::visible::{Visible, cancelled_call, is_retraction};
use eider_xmpp::stanza::Stanza;
use serde::{Deserialize, Serialize};

/// A call with a longer id is announced like a message.
pub(super) const CALL_ID_MAX: usize = 256;
/// A direct notification leaves out an id or an address that is longer.
pub(super) const FIELD_BYTES_MAX: usize = 200;
/// After this time the caller has given up, so the phone must not ring.
pub(super) const RING_SECONDS: u64 = 60;

/// An event that wakes a device. It is stored and sent to other members as JSON, so new fields need a default.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Summary {
    /// When it happened, in microseconds. No session got its stanza before that.
    pub(super) at: i64,
    /// What the user is shown: a message, a call, an invitation or a contact request. Silent events have `Message` here.
    pub(super) kind: Visible,
    /// The sender of the stanza. Its bare JID identifies the chat, also for an event without a stanza.
    pub(super) sender: Jid,
    pub(super) is_group: bool,
    /// The start of the message. It is set only if a device wants encrypted or direct notifications.
    pub(super) text: Option<String>,
    pub(super) proposal: Option<Proposal>,
    /// Set if there is nothing to show.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) silent: Option<Silent>,
    #[serde(default, skip_serializing_if = "MessageDetails::is_empty")]
    pub(super) message: MessageDetails,
}

/// The details of a message. Most are set only if a device gets direct notifications.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MessageDetails {
    pub id: Option<String>,
    /// Whether it has a text to show, even if the summary has lost it.
    pub has_text: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attachment: Option<Attachment>,
    pub is_edit: bool,
    pub is_retraction: bool,
    /// Whether this is a retraction in a chat that alerts the user, or did until `muted_since`, for every message or for a
    /// mention in the retracted one.
    #[serde(skip)]
    pub is_in_alerting_chat: bool,
    /// The message that such a retraction has removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retracted: Option<Archived>,
    /// Set if the device is known to have got no notification for that chat since this time, but may show an older one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recorded_since: Option<i64>,
    /// When the user muted the chat of a retraction, or last stored a setting that silences its room. Later messages have
    /// caused no notification.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub muted_since: Option<i64>,
    /// Whether this unread message is shown instead of a retraction. It is decided for each attempt to notify a device.
    #[serde(skip)]
    pub replaces_retracted: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_cancelled_call: bool,
    /// Set in addition if the user's own device has ended the ringing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answered: Option<Answered>,
    /// The account that wrote a group chat message, unless the room keeps that secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<BareJid>,
    /// The id of the message that it corrects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// The only resource that it is delivered to, apart from carbon copies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource: Option<String>,
    /// Its archive row.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archived: Option<Archived>,
    /// The unread count for the app's icon, which is the total of the conversation list. It is added for each attempt to notify a
    /// device.
    #[serde(skip)]
    pub badge: Option<u32>,
}

/// The answer of one of the user's devices to a call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Answered {
    pub answer: CallAnswer,
    /// The resource of that device.
    pub resource: Option<String>,
}

/// The row of a stanza in the archive of its recipient or its room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Archived {
    /// The account or the room whose archive has the row.
    pub owner: AccountId,
    /// 0 before the commit.
    pub position: i64,
    /// Whether it counts as an unread message.
    pub is_message: bool,
}

impl MessageDetails {
    pub fn of(stanza: &Stanza, has_text: bool) -> MessageDetails {
        let id = stanza.id().filter(|id| id.len() <= FIELD_BYTES_MAX);
        let replace = stanza.find("replace", ns::CORRECTION);
        let replaces = replace.and_then(|replace| replace.attr("id").map(String::from));
        MessageDetails {
            id: id.map(String::from),
            replaces: replaces.filter(|id| id.len() <= FIELD_BYTES_MAX),
            has_text,
            is_retraction: is_retraction(stanza),
            is_cancelled_call: cancelled_call(stanza).is_some(),
            ..MessageDetails::default()
        }
    }

    fn is_empty(&self) -> bool {
        *self == MessageDetails::default()
    }
}

/// The purpose of a notification that has nothing to show.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Silent {
    /// The app must connect: to resume its session, or to decide whether a message should notify.
    Resume,
    /// The app can remove its notification for the sender's chat.
    Clear,
    /// The total of the conversation list may have changed.
    Badge,
}

/// The details of a call that a phone needs in order to ring (XEP-0353 §3.1).
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Proposal {
    pub id: String,
    pub media: Vec<String>,
}

impl Summary {
    /// An event that happens now and has nothing to show.
    pub(super) fn silent(purpose: Silent, sender: Jid) -> Summary {
        Summary {
            at: eider_base::clock::timestamp().0,
            kind: Visible::Message,
            sender,
            is_group: false,
            text: None,
            proposal: None,
            silent: Some(purpose),
            message: MessageDetails::default(),
        }
    }

    /// Whether the event makes an earlier notification obsolete.
    pub(super) fn clears(&self) -> bool {
        self.silent == Some(Silent::Clear)
    }

    /// Whether the event only changes the badge.
    pub(super) fn is_badge(&self) -> bool {
        self.silent == Some(Silent::Badge)
    }

    /// Whether this is a call that may still be answered.
    pub(super) fn is_ringing(&self, now: Timestamp) -> bool {
        self.kind == Visible::Call
            && !self.message.is_cancelled_call
            && self.at > now.minus_seconds(RING_SECONDS).0
    }

    /// Whether this is about a call between two people, whose answer the server recognises.
    pub(super) fn is_between_two(&self) -> bool {
        self.proposal.is_some() && !self.is_group
    }

    /// Whether the device with this resource has answered the call itself.
    pub(super) fn is_answered_by(&self, resource: &str) -> bool {
        let answered = self.message.answered.as_ref();
        answered.is_some_and(|one| one.resource.as_deref() == Some(resource))
    }

    /// Removes all that a notification could show of the message.
    pub(super) fn forget_content(&mut self) {
        self.text = None;
        self.message.has_text = false;
        self.message.attachment = None;
    }

    /// The summary as JSON.
    pub(super) fn encode(&self) -> String {
        serde_json::to_string(self).expect("texts and numbers")
    }

    /// The summary as JSON for the database. It omits the text, because the user may have chosen not to store messages.
    pub(super) fn for_marker(&self) -> serde_json::Value {
        let mut json = serde_json::to_value(self).expect("texts and numbers");
        json["text"] = serde_json::Value::Null;
        json
    }
}

/// A message's text, after the name of its kind of attachment.
pub(super) fn describe(
    text: Option<String>,
    attachment: Option<Attachment>,
    texts: &PushTexts,
) -> Option<String> {
    let label = match attachment {
        None => return text,
        Some(Attachment::Photo) => &texts.photo,
        Some(Attachment::Video) => &texts.video,
        Some(Attachment::Audio) => &texts.audio,
        Some(Attachment::File) => &texts.file,
        Some(Attachment::Sticker) => &texts.sticker,
        Some(Attachment::Location) => &texts.location,
    };
    Some(match text {
        Some(caption) => format!("{label}: {caption}"),
        None => label.clone(),
    })
}

/// The audio or video call that a message proposes or cancels.
pub(super) fn proposal_of(stanza: &Stanza) -> Option<Proposal> {
    if let Some(id) = cancelled_call(stanza) {
        let media = Vec::new();
        return (id.len() <= CALL_ID_MAX).then_some(Proposal { id, media });
    }

    let propose = stanza.child("propose", ns::JINGLE_MESSAGE)?;
    let id = propose.attr("id").filter(|id| id.len() <= CALL_ID_MAX)?;
    let is_offered = |media: &&str| {
        let mut descriptions = propose.children();
        descriptions.any(|one| one.attr("media") == Some(media))
    };
    let media = ["audio", "video"].into_iter().filter(is_offered);
    let media: Vec<String> = media.map(str::to_owned).collect();
    (!media.is_empty()).then(|| Proposal {
        id: id.to_owned(),
        media,
    })
}

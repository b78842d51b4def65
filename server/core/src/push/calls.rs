//! Replaces the notification of a call when the call stops ringing.
//!
//! A ringing call stays in the queue after its notification has been sent, and keeps its marker. The caller's retraction or the
//! answer of one of the user's devices takes its place there. Without either, it is announced as missed when its time is up.

use std::sync::Arc;

use eider_xmpp::jid::Jid;
use eider_xmpp::payload::calls::CallAnswer;
use eider_xmpp::payload::visible::Visible;

use super::Push;
use super::devices::Device;
use super::select::Wake;
use super::summary::{Answered, CALL_ID_MAX, MessageDetails, Proposal, Summary};

impl Push {
    /// Whether a device that is sent this notification needs another one if nobody answers or hangs up.
    pub(super) fn follows_call(&self, device: &Device, sent: &Summary) -> bool {
        sent.is_ringing(eider_base::clock::timestamp())
            && sent.is_between_two()
            && device.replaces_calls()
    }

    /// Ends the ringing on the devices of `client`'s account, because `client` has answered the call `id` from `caller`.
    pub(super) fn note_answer(
        self: &Arc<Self>,
        client: &Jid,
        caller: &Jid,
        id: String,
        answer: CallAnswer,
    ) {
        let Some(account) = self.cached_with_push(client.bare_str()) else {
            return;
        };
        // Dino sends a second rejection to its own account.
        let is_copy = caller.as_str() == client.bare_str();
        if is_copy || id.len() > CALL_ID_MAX {
            return;
        }

        let summary = Summary {
            at: eider_base::clock::timestamp().0,
            kind: Visible::Call,
            sender: caller.clone(),
            is_group: false,
            text: None,
            proposal: Some(Proposal {
                id,
                media: Vec::new(),
            }),
            silent: None,
            message: MessageDetails {
                is_cancelled_call: true,
                answered: Some(Answered {
                    answer,
                    resource: client.resource().map(str::to_owned),
                }),
                ..MessageDetails::default()
            },
        };
        let all = account.push.iter().flat_map(|devices| &devices.all);
        let replacing = all.filter(|device| device.replaces_calls());
        let wake = Wake {
            account: account.bare().clone(),
            id: account.id,
            devices: replacing.map(|device| device.id).collect(),
            undecided: Vec::new(),
            summary: Arc::new(summary),
        };
        self.wake(&wake, false);
        // The call is no longer unread.
        self.note_changed(&account, caller);
    }
}

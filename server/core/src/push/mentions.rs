//! Decides whether a group chat message mentions an account, as far as the server can tell. This matters for a device that wants
//! push notifications from a room only for mentions.
//!
//! A room of this server first looks for mentions itself, because it can resolve occupant ids (XEP-0421) and knows who may
//! mention everybody. The verdict here is needed only if the room has not found the account, or is on another server.

use std::sync::Arc;

use eider_xmpp::jid::Jid;
use eider_xmpp::payload::explicit_mentions::{self, Mentioned};
use eider_xmpp::payload::hints;
use eider_xmpp::payload::plain_mentions::{has_nickname, text_with_nicknames};
use eider_xmpp::stanza::Stanza;

/// The most mentions of one message that are compared with an account.
pub const MENTIONS_MAX: usize = 50;
/// The most characters of one message that are searched for nicknames.
const SEARCHED_MAX: usize = 4_000;

/// Whether a message should notify a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Notify,
    Skip,
    /// Only the app can tell. The device is woken only if that is possible without an alert.
    Undecided,
}

/// The parts of a message that can mention somebody. They are extracted once for all recipients.
#[derive(Debug)]
pub struct Mentions {
    /// Whom the message names explicitly, in mentions (XEP-0513), references (XEP-0372) or as the author that it replies to.
    targets: Vec<Mentioned>,
    /// The start of the body, in lower case.
    text: String,
    /// Whether a part of the message was not read, because it is encrypted or too long.
    is_partial: bool,
    /// Whether the room is on another server. A room of this server resolves occupant ids and knows all nicknames.
    is_remote: bool,
}

impl Mentions {
    /// Reads the mentions in a message of a local room, and the start of its text.
    pub fn of(stanza: &Stanza) -> Arc<Mentions> {
        Arc::new(Mentions::read(stanza))
    }

    /// Like [`Mentions::of`], for a message as it reads after a correction, which need not repeat whom it answers.
    pub(crate) fn of_edited(original: &Stanza, edit: &Stanza) -> Mentions {
        let mut mentions = Mentions::read(edit);
        let author = explicit_mentions::replied_to(original);
        mentions.targets.extend(author);
        mentions
    }

    /// Like [`Mentions::of`], for a room on another server.
    pub(super) fn remote(stanza: &Stanza) -> Arc<Mentions> {
        Arc::new(Mentions {
            is_remote: true,
            ..Mentions::read(stanza)
        })
    }

    fn read(stanza: &Stanza) -> Mentions {
        let whole = text_with_nicknames(stanza).unwrap_or_default();
        let start: String = whole.chars().take(SEARCHED_MAX).collect();
        let mut all = explicit_mentions::mentioned(stanza);
        let targets = all.by_ref().take(MENTIONS_MAX).collect();
        let is_cut = start.len() < whole.len() || all.next().is_some();
        Mentions {
            targets,
            text: start.to_lowercase(),
            is_partial: is_cut || hints::is_encrypted(stanza),
            is_remote: false,
        }
    }

    /// Whether the message certainly mentions the account.
    pub(crate) fn includes(&self, account: &str, room: &str, nicks: &[String]) -> bool {
        let nicks: Vec<&str> = nicks.iter().map(String::as_str).collect();
        self.verdict(account, room, &nicks) == Verdict::Notify
    }

    /// Whether the message refers to the account or one of its nicknames, or has such a nickname in its text. `room` is the
    /// room's bare JID, and `nicks` are the nicknames that the account is known to use there.
    pub(super) fn verdict(&self, account: &str, room: &str, nicks: &[&str]) -> Verdict {
        let is_own = |jid: &Jid| match jid.resource() {
            Some(nick) if jid.bare_str() == room => nicks.contains(&nick),
            _ => jid.bare_str() == account,
        };
        // In a remote room, the account may use a nickname that this server does not know.
        let mut is_undecided = self.is_partial || (self.is_remote && nicks.is_empty());
        for target in &self.targets {
            match target {
                Mentioned::Address(jid) if is_own(jid) => return Verdict::Notify,
                Mentioned::Address(_) => {}
                // A local room has already resolved this occupant id, and it was not the account's. The ids of a remote room
                // cannot be resolved here.
                Mentioned::Occupant(_) => is_undecided |= self.is_remote,
                // `Channel` is everybody in the room, but this code cannot tell whether the sender may alert them all. `Unknown`
                // is another group, or a user whose address is not given.
                Mentioned::Channel | Mentioned::Unknown => is_undecided = true,
            }
        }
        let mut words = nicks.iter().map(|nick| nick.to_lowercase());
        if words.any(|nick| has_nickname(&self.text, &nick)) {
            Verdict::Notify
        } else if is_undecided {
            Verdict::Undecided
        } else {
            Verdict::Skip
        }
    }
}

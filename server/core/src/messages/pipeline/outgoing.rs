//! The sender's rules for a message: the elements that it may not set, and its key for duplicate detection.

use eider_config::{Config, Host};
use eider_storage::ResendKey;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::hints;
use eider_xmpp::stanza::{Child, Stanza};

use super::Sides;
use crate::account::cache::CachedAccount;
use crate::destination::Destination;
use crate::messages::message::Row;
use crate::presence::forged_delay;
use crate::sessions::resends::{arrival_key, resend_key};

/// The sender's side of a message.
pub(super) struct Outgoing<'a> {
    pub(super) config: &'a Config,
    pub(super) from: &'a Jid,
    pub(super) to: &'a Jid,
    /// The sender's account. `None` if the sender has none on this server, or if another member processes the sender's side.
    pub(super) sender: Option<&'a CachedAccount>,
    /// Whether this member processes the sender's side, the recipient's, or both. In a cluster, each side is processed by the
    /// member that serves its account.
    pub(super) sides: Sides,
    pub(super) is_to_room: bool,
}

/// Whether a `<delay/>` element was added by an account, and not by a server.
fn is_by_account(delay: &Child<'_>) -> bool {
    let from = delay.attr("from").map(|from| Jid::parse(&from));
    from.is_some_and(|from| from.is_ok_and(|from| from.localpart().is_some()))
}

impl Outgoing<'_> {
    /// Refuses invalid addresses, and strips elements that the sender may not set.
    pub(super) fn apply_sender_rules(&self, stanza: &Stanza) -> Result<Stanza, StanzaError> {
        if stanza.bad_to() || stanza.bad_from() {
            return Err(StanzaError::new(StanzaCondition::JidMalformed).kind(ErrorType::Modify));
        }
        Ok(self.stamped(stanza))
    }

    /// Always sets `from` and `to`, and removes elements that the sender may not set (docs/develop/invariants.md, "Elements that
    /// only their owner may set").
    fn stamped(&self, stanza: &Stanza) -> Stanza {
        let strip = |child: &Child<'_>| self.is_forged(child);
        stanza
            .rewrite()
            .from(self.from.clone())
            .to(self.to.clone())
            .strip(&strip)
            .build()
    }

    /// The resend key of a message to a local recipient. It is stored with the message if no archive row will exist to compare a
    /// duplicate with.
    ///
    /// `rows` are the rows that will be stored: the sender's archive row (`outgoing`), if any, and then the recipient's. The
    /// recipient's row is not `archived` if it is only kept until delivery. A message without rows is not stored, and gets no
    /// key.
    pub(super) fn resend_key(&self, rows: &[Row], stanza: &Stanza) -> Option<ResendKey> {
        let (first, now) = (rows.first()?, eider_base::clock::timestamp);
        match self.sender {
            // A local client's resends are compared with what its own account has sent. If the first row is the recipient's,
            // there is no outgoing row for that, so the sender's account gets a key.
            Some(cached) if !first.outgoing => resend_key(cached.id, stanza, now()),
            // Without the sender's account, the only row is the recipient's, and resends are compared with what the recipient has
            // received. The recipient gets a key if that row is not archived, and the message comes from another member, a remote
            // server or this server itself.
            None if !first.archived
                && (self.sides == Sides::Recipient
                    || self.is_from_remote_domain()
                    || self.is_by_server()) =>
            {
                arrival_key(first.owner, stanza, now())
            }
            _ => None,
        }
    }

    /// Whether `host` archives the message whatever its type and its hints. The API and the server's own services write from a
    /// bare JID, and keep their choice.
    pub(super) fn must_archive(&self, host: &Host, stanza: &Stanza) -> bool {
        host.archives_everything()
            && hints::is_kept_by_force(stanza)
            && (!self.from.is_bare() || self.is_from_remote_domain())
    }

    fn is_from_remote_domain(&self) -> bool {
        let sender = Destination::of(self.config, self.from);
        matches!(sender, Destination::Remote)
    }

    /// Whether the sender is a host or a bare account, and not a client. Only the server and privileged components (XEP-0356)
    /// can send from these addresses.
    pub(super) fn is_by_server(&self) -> bool {
        self.from.is_bare() && self.config.host(self.from.domain()).is_some()
    }

    /// Whether the sender may not set this element: a stanza-id without `by` or in the name of the recipient or a local sender, a
    /// carbon, a delay in the name of a local host, or a nickname other than its assigned name.
    fn is_forged(&self, child: &Child<'_>) -> bool {
        match (child.ns.as_ref(), child.name) {
            (ns::STANZA_ID, "stanza-id") => child.element().attr("by").is_none_or(|by| {
                Jid::parse(by).is_ok_and(|by| {
                    let is_senders = by.as_str() == self.from.bare_str();
                    // A remote room adds its own stanza-id, which clients need.
                    (is_senders && !self.is_from_remote_domain())
                        || by.as_str() == self.to.bare_str()
                })
            }),
            (ns::NICK, "nick") => self
                .sender
                .is_some_and(|sender| sender.is_other_nick(child)),
            (ns::CARBONS, "sent" | "received") => !self.is_by_server(),
            // XEP-0045 §7.9: a user may send the history of a one-to-one chat to a room, with the original times.
            _ => {
                forged_delay(self.config, child)
                    && !(self.is_by_server() || (self.is_to_room && is_by_account(child)))
            }
        }
    }
}

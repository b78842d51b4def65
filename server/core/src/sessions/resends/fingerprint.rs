//! Defines when a message is the same as one that was sent before.
//!
//! Clients rebuild a message when they resend it, so its chat state, encryption keys and fallback text can differ. An origin-id
//! (XEP-0359 §3.2), together with the recipient and the type, therefore identifies a message of an account permanently. Only a
//! different readable body makes it another message. A plain `id` is unique only on its stream (RFC 6120 §8.1.3), so the sending
//! session and the whole payload except chat states must match too. A tombstone has lost its payload, so it is compared without
//! one. Otherwise a resend would restore the retracted text.
//!
//! Messages are compared by their digests. An earlier message is a `Sent`, which is computed from the archived stanza or, if the
//! message was not archived, parsed from the resend key that was stored instead. A new message is a `Fingerprint`. The caller
//! finds the candidates that share one of its `keys`, and `Fingerprint::is` decides. They match if they have the same `identity`,
//! which is based on the origin-id, or the same `exact` digest, which includes the payload.
//!
//! `failed` is always the list of sessions whose messages the client may be resending: the one that its stream failed to resume,
//! and that session's predecessors. Each is known by a digest of its full JID, and by the time `since` which it had stream
//! management. A plain `id` is compared only with the messages from such a JID since that time.

use std::num::NonZeroU64;

use aws_lc_rs::digest::{Context, SHA256};
use eider_storage::{AccountId, ResendKey, Timestamp};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::{retraction, stanza_id};
use eider_xmpp::stanza::{Child, Stanza};
use smallvec::SmallVec;

use crate::sessions::resumable::{Resumable, jid_digest};

/// A truncated digest. That is enough, because only the account itself could gain from a collision.
pub type Key = NonZeroU64;

/// The first byte of a stored key, which identifies its format. Number 1 is retired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KeyFormat {
    /// An id with the payload.
    Id = 2,
    /// An origin-id, and the readable body.
    OriginId = 3,
    /// A message that the account received from another server.
    Arrived = 4,
}

/// The identity of a message that has an origin-id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct OriginIdentity {
    /// The digest of origin-id, addressee and type.
    key: Key,
    /// The digest of the body, or `None` if the message is encrypted or a tombstone.
    readable: Option<Key>,
}

/// The digests of a sent message. Many of these are kept in memory.
#[derive(Debug)]
pub struct Sent {
    at: Timestamp,
    identity: Option<OriginIdentity>,
    /// The digest of the payload with the plain id, if one of the `failed` sessions may have sent the message.
    exact: Option<Key>,
}

impl Sent {
    /// Computes the digests of an archived message. `None` if it has no usable id or origin-id.
    pub fn stanza(stanza: &Stanza, at: Timestamp, failed: &[Resumable]) -> Option<Sent> {
        let jid = jid_digest(stanza.from()?.as_str());
        let sent_by = |failed: &Resumable| failed.jid == jid && at >= failed.since;
        let id = failed.iter().any(sent_by).then(|| id_digest(stanza, jid));
        let exact = id.flatten().map(short_key);
        Sent::if_comparable(at, identity(stanza), exact)
    }

    /// Parses the stored key of a message that was not archived.
    pub fn key(stored: &ResendKey, failed: &[Resumable]) -> Option<Sent> {
        // The layout is the format byte, 8 bytes of key, and 8 more. For `OriginId` those are the digest of the body, or 0 if it
        // is encrypted. For `Id` they are the unused half of the digest.
        let (kind, key) = stored.key.split_first()?;
        let (key, readable) = key.split_at_checked(8)?;
        let key = Key::new(u64::from_be_bytes(key.try_into().ok()?))?;
        let has_format = |wanted: KeyFormat| *kind == wanted as u8;
        // Only the time is checked, because a stored key does not reveal its sender. The sender's JID is part of the digest.
        let is_from_failed_session = || failed.iter().any(|failed| stored.at >= failed.since);
        let identity = has_format(KeyFormat::OriginId).then(|| OriginIdentity {
            key,
            readable: (readable.try_into().ok())
                .and_then(|readable| Key::new(u64::from_be_bytes(readable))),
        });
        let exact = has_format(KeyFormat::Id) && is_from_failed_session();
        Sent::if_comparable(stored.at, identity, exact.then_some(key))
    }

    fn if_comparable(
        at: Timestamp,
        identity: Option<OriginIdentity>,
        exact: Option<Key>,
    ) -> Option<Sent> {
        (identity.is_some() || exact.is_some()).then_some(Sent {
            at,
            identity,
            exact,
        })
    }

    /// The keys under which the message can be found.
    pub fn keys(&self) -> impl Iterator<Item = Key> {
        let identity = self.identity.map(|identity| identity.key);
        identity.into_iter().chain(self.exact)
    }
}

/// A message that is to be compared with those sent before.
pub struct Fingerprint {
    identity: Option<OriginIdentity>,
    /// Every exact digest that the original can have, each with the earliest time at which it can have been sent. There are
    /// several, because any of the `failed` sessions may have sent it, and it may have been retracted.
    exact: SmallVec<(Timestamp, Key), 3>,
}

impl Fingerprint {
    /// `stanza` must have `from` and `to`. `failed` lists the sessions that its stream failed to resume.
    pub fn new(stanza: &Stanza, failed: &[Resumable]) -> Fingerprint {
        let mut exact = SmallVec::new();
        for session in failed {
            let digests = [
                id_digest(stanza, session.jid),
                tombstone_digest(stanza, session.jid),
            ];
            let keys = digests.into_iter().flatten();
            exact.extend(keys.map(|digest| (session.since, short_key(digest))));
        }
        Fingerprint {
            identity: identity(stanza),
            exact,
        }
    }

    /// The keys under which its original could be found.
    pub fn keys(&self) -> impl Iterator<Item = Key> {
        let identity = self.identity.map(|identity| identity.key);
        identity
            .into_iter()
            .chain(self.exact.iter().map(|(_, key)| *key))
    }

    /// Whether this message is a duplicate of `sent`.
    pub fn is(&self, sent: &Sent) -> bool {
        // The bodies count only if both are readable, because a message that is encrypted again has another ciphertext.
        let same_origin_id = match (self.identity, sent.identity) {
            (Some(own), Some(earlier)) if own.key == earlier.key => {
                own.readable.is_none()
                    || earlier.readable.is_none()
                    || own.readable == earlier.readable
            }
            _ => false,
        };
        let matches_exactly =
            |(since, key): &(Timestamp, Key)| sent.at >= *since && sent.exact == Some(*key);
        same_origin_id || self.exact.iter().any(matches_exactly)
    }
}

/// Whether a message can be a duplicate. Without a usable id or origin-id, it is always new.
pub fn is_comparable(stanza: &Stanza, failed: &[Resumable]) -> bool {
    (!failed.is_empty() && stanza.id().is_some()) || origin_id(stanza).is_some()
}

/// The key to store for a message that its account does not archive. `stanza` must have `from` and `to`.
pub fn resend_key(account: AccountId, stanza: &Stanza, at: Timestamp) -> Option<ResendKey> {
    let mut key = Vec::with_capacity(17);
    match identity(stanza) {
        Some(identity) => {
            key.push(KeyFormat::OriginId as u8);
            key.extend(identity.key.get().to_be_bytes());
            key.extend(identity.readable.map_or(0, Key::get).to_be_bytes());
        }
        None => {
            let jid = jid_digest(stanza.from()?.as_str());
            key.push(KeyFormat::Id as u8);
            key.extend(id_digest(stanza, jid)?);
        }
    }
    Some(ResendKey { account, key, at })
}

/// The key of a message from a remote server: a digest of sender, addressee, id and payload.
pub fn received_key(stanza: &Stanza) -> Option<Key> {
    id_digest(stanza, jid_digest(stanza.from()?.as_str())).map(short_key)
}

/// The [`received_key`] that a message has once it is retracted.
pub fn retracted_key(stanza: &Stanza) -> Option<Key> {
    tombstone_digest(stanza, jid_digest(stanza.from()?.as_str())).map(short_key)
}

/// The [`received_key`] that a message has when `sender` repeats it. An origin-id is valid in all sessions of an account, but a
/// plain id is not.
pub fn repeated_key(stanza: &Stanza, sender: &Jid) -> Option<Key> {
    if origin_id(stanza).is_none() {
        return received_key(stanza);
    }
    id_digest(stanza, jid_digest(sender.as_str())).map(short_key)
}

/// The key to store for a message from a remote server, if the account does not archive it.
pub fn arrival_key(account: AccountId, stanza: &Stanza, at: Timestamp) -> Option<ResendKey> {
    let mut key = vec![KeyFormat::Arrived as u8];
    key.extend(received_key(stanza)?.get().to_be_bytes());
    Some(ResendKey { account, key, at })
}

/// Parses the result of [`arrival_key`]. `None` for the key of a message that the account has sent.
pub fn parse_arrival_key(stored: &ResendKey) -> Option<Key> {
    let key = stored.key.strip_prefix(&[KeyFormat::Arrived as u8])?;
    Key::new(u64::from_be_bytes(key.try_into().ok()?))
}

fn origin_id(stanza: &Stanza) -> Option<String> {
    stanza_id::origin_id(stanza).filter(|id| !id.is_empty())
}

fn identity(stanza: &Stanza) -> Option<OriginIdentity> {
    // `|_| false` leaves out the whole payload, so the key covers only the origin-id, the addressee and the type.
    let key = digest(stanza, &origin_id(stanza)?, None, |_| false)?;
    let bodies = || {
        let bodies = stanza
            .children()
            .filter(|child| child.is("body", ns::CLIENT));
        bodies.map(|body| body.text())
    };
    // OTR has no element of its own. Its ciphertext is the body, which starts with `?OTR`.
    let is_encrypted = stanza.children().any(|child| is_encryption(&child))
        || bodies().any(|body| body.starts_with("?OTR"));
    let readable = (!is_encrypted && !retraction::is_tombstone(stanza)).then(|| {
        let mut digest = Context::new(&SHA256);
        bodies().for_each(|body| hash_field(&mut digest, body.as_bytes()));
        short_key(truncated(digest))
    });
    Some(OriginIdentity {
        key: short_key(key),
        readable,
    })
}

/// Whether an element marks a message as encrypted (XEP-0380 §3.2), or is an encrypted payload, which some clients send without
/// the mark. The body of such a message is only a fallback text, which does not tell it from other messages.
fn is_encryption(child: &Child<'_>) -> bool {
    [
        ns::EME,
        ns::OMEMO_OLD,
        ns::OMEMO_1,
        ns::OMEMO,
        ns::OPENPGP,
        ns::OPENPGP_OLD,
    ]
    .contains(&child.ns.as_ref())
}

/// The digest of the plain id and the payload without chat states. It includes `jid`, the digest of the sender's JID, because an
/// id is unique only within its session.
fn id_digest(stanza: &Stanza, jid: u64) -> Option<[u8; 16]> {
    if retraction::is_tombstone(stanza) {
        return tombstone_digest(stanza, jid);
    }
    let is_included = |child: &Child<'_>| child.ns != ns::CHAT_STATES;
    digest(stanza, &stanza.id()?, Some(jid), is_included)
}

/// The [`id_digest`] that a message has once it is retracted. The NUL, which no id can have, tells it from an empty message's.
fn tombstone_digest(stanza: &Stanza, jid: u64) -> Option<[u8; 16]> {
    digest(stanza, &format!("{}\0", stanza.id()?), Some(jid), |_| false)
}

/// Hashes `id`, the sender if given, `to`, `type`, and the children that `is_included` selects. Delays are always left out.
fn digest(
    stanza: &Stanza,
    id: &str,
    jid: Option<u64>,
    is_included: impl Fn(&Child<'_>) -> bool,
) -> Option<[u8; 16]> {
    let mut digest = Context::new(&SHA256);
    hash_field(&mut digest, id.as_bytes());
    if let Some(jid) = jid {
        hash_field(&mut digest, &jid.to_be_bytes());
    }
    hash_field(&mut digest, stanza.to()?.as_str().as_bytes());
    let kind = stanza.type_attr().unwrap_or_default();
    hash_field(&mut digest, kind.as_bytes());
    let payload = stanza.children().filter(|child| child.ns != ns::DELAY);
    for child in payload.filter(|child| is_included(child)) {
        hash_field(&mut digest, child.bytes);
    }
    Some(truncated(digest))
}

fn hash_field(digest: &mut Context, bytes: &[u8]) {
    digest.update(&(bytes.len() as u64).to_be_bytes());
    digest.update(bytes);
}

fn truncated(digest: Context) -> [u8; 16] {
    let digest = digest.finish();
    let (first, _) = digest.as_ref().split_at(16);
    first.try_into().expect("sixteen bytes")
}

fn short_key(digest: [u8; 16]) -> Key {
    let (first, _) = digest.split_at(8);
    let first = u64::from_be_bytes(first.try_into().expect("eight bytes"));
    Key::new(first).unwrap_or(Key::MIN)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const TO: &str = "from='a@h/1' to='b@h' type='chat'";
    const ACTIVE: &str = "<active xmlns='http://jabber.org/protocol/chatstates'/>";
    const DELAY: &str = "<delay xmlns='urn:xmpp:delay' stamp='2026-01-01T00:00:00Z'/>";
    const ORIGIN: &str = "<origin-id xmlns='urn:xmpp:sid:0' id='o'/>";

    fn stanza(xml: &str) -> Stanza {
        Stanza::parse_stored(Bytes::copy_from_slice(xml.as_bytes())).expect("well-formed")
    }

    fn chat(payload: &str) -> Stanza {
        stanza(&format!("<message {TO} id='1'>{payload}</message>"))
    }

    fn encrypted(data: &str, fallback: &str) -> Stanza {
        chat(&format!(
            "<encrypted xmlns='eu.siacs.conversations.axolotl'>{data}</encrypted>{ORIGIN}<body>{fallback}</body>"
        ))
    }

    /// A session of a@h/1.
    fn session(since: i64) -> Resumable {
        Resumable {
            jid: jid_digest("a@h/1"),
            since: Timestamp(since),
        }
    }

    /// Whether `other` is a duplicate of `sent`, which was sent at time 11. Asserts that the archive and the stored key agree.
    fn is_duplicate(sent: &Stanza, other: &Stanza, failed: &[Resumable]) -> bool {
        let key = resend_key(AccountId(1), sent, Timestamp(11));
        let candidate = Fingerprint::new(other, failed);
        let matches = |sent: Option<Sent>| sent.is_some_and(|sent| candidate.is(&sent));
        let archived = matches(Sent::stanza(sent, Timestamp(11), failed));
        assert_eq!(
            matches(key.and_then(|key| Sent::key(&key, failed))),
            archived
        );
        archived
    }

    #[test]
    fn a_tombstone_stands_for_the_retracted_message() {
        let retracted = "<retracted xmlns='urn:xmpp:message-retract:1' id='r'/>";
        for (origin, failed) in [(ORIGIN, &[][..]), ("", &[session(10)])] {
            let tombstone = chat(&format!("{origin}{retracted}"));
            let again = chat(&format!("<body>x</body>{origin}"));
            assert!(is_duplicate(&tombstone, &again, failed), "{origin}");
            assert_eq!(received_key(&tombstone), retracted_key(&again));

            let beside_text = chat(&format!("<body>y</body>{origin}{retracted}"));
            assert!(!is_duplicate(&beside_text, &again, failed), "{origin}");
        }
        assert!(!is_duplicate(
            &chat(ACTIVE),
            &chat("<body>x</body>"),
            &[session(10)]
        ));
    }

    #[test]
    fn an_origin_id_identifies_a_rebuilt_message() {
        let sent = chat(&format!("<body>x</body>{ACTIVE}{ORIGIN}"));
        let again = format!("<message {TO} id='2'>{ORIGIN}{DELAY}<body>x</body></message>");
        assert!(is_duplicate(&sent, &stanza(&again), &[]));
        for (changed, to) in [
            ("<body>x</body>", "<body>y</body>"),
            ("<body>x</body>", ""),
            ("'b@h'", "'c@h'"),
            ("type='chat'", ""),
            ("id='o'", "id='p'"),
        ] {
            let other = again.replace(changed, to);
            assert!(!is_duplicate(&sent, &stanza(&other), &[]), "{other}");
        }
    }

    #[test]
    fn a_message_that_is_encrypted_again_is_a_duplicate() {
        let sent = encrypted("AAAA", "You cannot read this.");
        assert!(is_duplicate(
            &sent,
            &encrypted("BBBB", "Das liest du nicht."),
            &[]
        ));
        let marked = format!("<encryption xmlns='urn:xmpp:eme:0'/>{ORIGIN}<body>z</body>");
        assert!(is_duplicate(&chat(&marked), &encrypted("BBBB", ""), &[]));
        let otr = |text| chat(&format!("<body>?OTR:{text}</body>{ORIGIN}"));
        assert!(is_duplicate(&otr("AAAA"), &otr("BBBB"), &[]));
    }

    #[test]
    fn an_empty_origin_id_is_ignored() {
        let empty = chat("<body>x</body><origin-id xmlns='urn:xmpp:sid:0' id=''/>");
        assert!(!is_duplicate(&empty, &empty, &[]));
        assert!(!is_comparable(&empty, &[]) && is_comparable(&empty, &[session(1)]));
    }

    #[test]
    fn an_id_counts_only_for_what_a_lost_session_sent() {
        let plain = chat("<body>x</body>");
        let other = Resumable {
            jid: jid_digest("a@h/3"),
            ..session(10)
        };
        let archived = |failed: &[Resumable]| {
            let sent = Sent::stanza(&plain, Timestamp(11), failed);
            sent.is_some_and(|sent| Fingerprint::new(&plain, failed).is(&sent))
        };
        assert!(is_duplicate(&plain, &plain, &[session(10)]));
        assert!(!is_duplicate(&plain, &plain, &[]));
        assert!(!is_duplicate(&plain, &plain, &[session(12)]));
        assert!(is_duplicate(&plain, &plain, &[session(12), session(10)]));
        assert!(!archived(&[other]));
        // The sending session was closed cleanly. That a lost session with another JID began earlier does not matter.
        assert!(!is_duplicate(&plain, &plain, &[session(12), other]));
    }

    #[test]
    fn a_plain_id_compares_the_payload_except_chat_states_and_delays() {
        let sent = chat(&format!("<body>x</body>{ACTIVE}"));
        let failed = [session(10)];
        assert!(is_duplicate(
            &sent,
            &chat(&format!("{DELAY}<body>x</body>")),
            &failed
        ));
        for other in ["<body>y</body>", "<body>x</body><x xmlns='y'/>", ACTIVE] {
            assert!(!is_duplicate(&sent, &chat(other), &failed), "{other}");
        }
    }
}

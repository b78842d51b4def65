//! Stores the message of a request with an `Idempotency-Key` exactly once, however often the request runs.
//!
//! Each run of the request is an *attempt*. All attempts run on the same cluster member, one at a time, or on its successor once
//! that member can no longer write. So no other attempt can store the message while one is looking for it.
//!
//! An attempt first searches the archive that is written last: the room's, the sending account's, or else the recipient's. If the
//! message is there, it has been stored completely. If not, an earlier attempt may still have stored only the recipient's copy.
//! The message is therefore marked as a possible resend, so that the recipient's home drops it if it already has it.

use std::collections::BTreeSet;

use eider_base::clock;
use eider_core::account::changes::Account;
use eider_core::sessions::resends::arrival_key;
use eider_storage::{AccountId, ArchiveFilter, ArchivedRow, Direction, PageRequest, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::hints;
use eider_xmpp::stanza::Stanza;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::Route;
use crate::operations::{Context, rooms};
use crate::protocol::{Failure, FailureKind};

/// A first attempt can be delayed for so long that the request is repeated, and the repeat stores the message first. One that
/// gets here within this time cannot have been overtaken like that, and needs no search.
const ON_TIME_SECONDS: u64 = 2;
/// The tolerated difference between the clocks of two members.
const SKEW_SECONDS: u64 = 60;
/// The limits of the search. It starts at the time of the first attempt.
const PAGE_ROWS: u32 = 500;
const PAGES_MAX: u32 = 200;

/// The ids of the attempts that are running in this process. The API limits their number.
static RUNNING: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// One attempt at a request with an `Idempotency-Key`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct KeyedAttempt {
    /// The same in all attempts at the request. It is also the default for the message's `id`.
    pub id: String,
    /// When the first attempt began.
    pub first_at: Timestamp,
    /// Whether an earlier attempt may have sent the message.
    pub is_repeat: bool,
}

/// Keeps other attempts at the same request from running until it is dropped.
pub(super) struct Running(String);

impl Drop for Running {
    fn drop(&mut self) {
        RUNNING.lock().remove(&self.0);
    }
}

impl KeyedAttempt {
    pub(super) fn start(&self) -> Result<Running, Failure> {
        if RUNNING.lock().insert(self.id.clone()) {
            return Ok(Running(self.id.clone()));
        }
        let what = "another request with this Idempotency-Key is still running";
        Err(Failure::new(FailureKind::OutcomeUnknown, what).hint("repeat this request later"))
    }
}

fn cannot_tell() -> Failure {
    let what = "the archive does not show whether an earlier request with this Idempotency-Key has sent the message";
    Failure::new(FailureKind::OutcomeUnknown, what).hint("to send it anyway, use a new key")
}

/// Whether `stored` is `message`, or what is left of it after a retraction. A caller may use an id for several messages.
fn is_same(stored: &Stanza, message: &Stanza) -> bool {
    let body = |stanza: &Stanza| stanza.find("body", ns::CLIENT).map(|body| body.text());
    stored.id() == message.id()
        && (body(stored) == body(message) || stored.has("retracted", ns::RETRACTION))
}

/// One direction of a conversation in an archive.
struct Side<'a> {
    /// The account or room whose archive it is.
    owner: AccountId,
    /// The bare JID of the other party. In a room's archive, that is the sender.
    peer: &'a str,
    outgoing: bool,
}

impl Side<'_> {
    /// Whether this side has stored the message since that time. Fails if there are too many rows to search.
    async fn has(
        &self,
        context: &Context,
        message: &Stanza,
        since: Timestamp,
    ) -> Result<bool, Failure> {
        let filter = ArchiveFilter {
            with: Some((self.peer.to_owned(), None)),
            start: Some(since),
            ..ArchiveFilter::default()
        };
        let mut request = PageRequest {
            direction: Direction::Forward,
            anchor: None,
            limit: PAGE_ROWS,
            bytes_max: 1 << 20,
            count_max: 0,
        };
        let is_message = |row: &ArchivedRow| {
            row.flags.outgoing == self.outgoing
                && Stanza::parse_stored(row.bytes.clone()).is_ok_and(|row| is_same(&row, message))
        };
        let storage = context.storage();
        for _ in 0..PAGES_MAX {
            let page = storage.archive_query(self.owner, &filter, &request).await?;
            if page.rows.iter().any(is_message) {
                return Ok(true);
            }
            request.anchor = page.rows.last().map(|row| row.pos);
            if page.complete || request.anchor.is_none() {
                return Ok(false);
            }
        }
        Err(cannot_tell())
    }
}

impl Route {
    /// Sends the message, unless another attempt has stored it.
    pub(super) async fn send_once(
        &self,
        context: &Context,
        message: Element,
        attempt: &KeyedAttempt,
    ) -> Result<(), Failure> {
        let is_on_time = attempt.first_at > clock::timestamp().minus_seconds(ON_TIME_SECONDS);
        if is_on_time && !attempt.is_repeat {
            return self.send(context, message, None).await;
        }
        let since = attempt.first_at.minus_seconds(SKEW_SECONDS);
        let stanza = Stanza::from_element(&message.clone().with_attr("from", self.sender.as_str()));
        let would_be_stored = hints::is_kept(&stanza) && self.keeps_messages(context).await?;
        if self.is_stored(context, &stanza, since).await? {
            return Ok(());
        }
        // If such a message is never stored, an earlier attempt may have sent it without leaving a trace. The search then proves
        // nothing, and sending the message again could duplicate it.
        if attempt.is_repeat && !would_be_stored {
            return Err(cannot_tell());
        }
        // With `since`, it counts as a resend, and is dropped if the same message has arrived since then.
        self.send(context, message, Some(since)).await
    }

    /// Whether a message to this recipient leaves a trace. That is false only for a room without an archive. An account without
    /// one stores a resend key instead, by which a duplicate is recognised.
    async fn keeps_messages(&self, context: &Context) -> Result<bool, Failure> {
        if !self.is_to_room() {
            return Ok(true);
        }
        let room = self.to.bare();
        let settings = rooms::show_settings(context.storage(), &room)
            .await?
            .settings;
        let mut settings = settings.iter();
        Ok(rooms::host_of(&context.config, &room).archives()
            && settings.any(|one| one.name == "enablearchiving" && one.values == ["1"]))
    }

    fn is_to_room(&self) -> bool {
        self.kind == "groupchat"
    }

    /// Whether an earlier attempt has stored the message in the archive that is written last.
    async fn is_stored(
        &self,
        context: &Context,
        message: &Stanza,
        since: Timestamp,
    ) -> Result<bool, Failure> {
        let incoming = |owner| Side {
            owner,
            peer: self.sender.as_str(),
            outgoing: false,
        };
        if self.is_to_room() {
            let unavailable = || Failure::new(FailureKind::Database, "the room cannot be read now");
            let side = incoming(self.room.ok_or_else(unavailable)?);
            return side.has(context, message, since).await;
        }
        if self.sender.localpart().is_some() {
            let side = Side {
                owner: context.account_id(&Account::of(&self.sender)).await?,
                peer: self.to.bare_str(),
                // A message to oneself has only the recipient's row.
                outgoing: self.to.bare_str() != self.sender.as_str(),
            };
            return side.has(context, message, since).await;
        }
        // The sender is a host, which has no archive, so look at the recipient's side. A recipient that does not archive the
        // message stores only a key for duplicate detection.
        let owner = context.account_id(&Account::of(&self.to.bare())).await?;
        let key = arrival_key(owner, message, since).map(|own| own.key);
        let storage = context.storage();
        let keys = storage
            .archive_resend_keys(owner, PAGE_ROWS * PAGES_MAX, since)
            .await?;
        Ok(keys.iter().any(|one| Some(&one.key) == key.as_ref())
            || incoming(owner).has(context, message, since).await?)
    }
}

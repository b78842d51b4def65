//! The operations that retract messages in rooms: one message, or all of one sender.

use eider_base::text::is_printable;
use eider_config::Config;
use eider_core::peers::messages::RetractMessage;
use eider_muc::Rooms;
use eider_storage::{RoomsListed, Storage, Timestamp};
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Operation};
use crate::protocol::{Count, Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<RoomRetract>(), Entry::of::<RoomModerate>()];

/// The longest reason. It is stored four times per message: in the announcement and the tombstone, each in two protocol versions.
const REASON_BYTES: usize = 200;
/// Rooms looked up in one step.
const ROOMS_PER_STEP: u32 = 100;

inputs! {
    /// Retracts all messages that one user has sent in rooms. If it is interrupted, run it again.
    pub struct RoomRetract {
        /// The user's bare JID, on any server. The account need not exist any more.
        pub sender: String,
        /// Only the rooms of this host; by default, those of all hosts.
        pub host: Option<String>,
        /// The reason to show to occupants.
        pub reason: Option<String>,
    }

    /// Retracts one message in a room, and returns 0 if it was already gone.
    pub struct RoomModerate {
        /// The room's address.
        pub room: String,
        /// The message's id in the room's archive, as a report shows it.
        pub id: String,
        /// The reason to show to occupants.
        pub reason: Option<String>,
    }
}

/// The result of a retraction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Retracted {
    /// The user's bare JID.
    pub sender: String,
    /// The number of retracted messages.
    pub messages: u64,
    /// The number of rooms that they were in.
    pub rooms: u64,
}

fn check_reason(reason: Option<&str>) -> Result<(), Failure> {
    let reason = reason.unwrap_or_default();
    if reason.len() > REASON_BYTES || !reason.chars().all(is_printable) {
        let what =
            format!("the reason must have at most {REASON_BYTES} bytes, and no control characters");
        return Err(Failure::usage(what));
    }
    Ok(())
}

impl Operation for RoomModerate {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-moderate")
        .title("Retract message")
        .success("The message was retracted.")
        .warning("The message is retracted for everybody. This cannot be undone.");
    concerns!(room);
    audit!(room, id, reason);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        check_reason(self.reason.as_deref())?;
        let (live, storage) = (context.live()?, context.storage());
        let room = super::rooms::named(&self.room, &context.config)?;
        let missing = || {
            Failure::new(
                FailureKind::NotFound,
                format!("there is no such message in {}", self.room),
            )
        };
        let name = room.localpart().unwrap_or_default();
        let Some(record) = storage.room_record(room.domain(), name).await? else {
            return Err(missing());
        };
        // PostgreSQL rejects a text with NUL.
        let ids = [self.id.replace('\0', " ")];
        let found = live.stanza_ids.find(storage, record.id, &ids).await?;
        let position = found.get(&ids[0]).ok_or_else(missing)?.0;
        let message = RetractMessage {
            room,
            position,
            reason: self.reason,
        };
        let count = live.rooms.retract_message(message).await.ok_or_else(|| {
            Failure::new(
                FailureKind::OutcomeUnknown,
                "the retraction was interrupted",
            )
            .hint("try again")
        })?;
        Ok(Count {
            count: count.into(),
        })
    }
}

impl RoomRetract {
    /// Checks the arguments, and returns the sender.
    fn check(&self, context: &Context) -> Result<BareJid, Failure> {
        if let Some(host) = &self.host {
            context.require_host(host)?;
        }
        check_reason(self.reason.as_deref())?;
        context.live()?;
        let sender = BareJid::parse(&self.sender).ok();
        sender
            .filter(|jid| jid.localpart().is_some())
            .ok_or_else(|| {
                let what = format!("\"{}\" is not an account's address", self.sender);
                Failure::new(FailureKind::Usage, what)
                    .hint("use the real address, not the nickname in a room")
            })
    }
}

impl Operation for RoomRetract {
    type Output = Retracted;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-retract")
        .title("Retract a user's messages")
        .warning(
            "All messages that this user has sent in rooms are retracted. This cannot be undone.",
        );

    fn concerns(&self) -> Vec<&str> {
        Vec::from_iter(self.host.as_deref())
    }

    fn audit(&self) -> Value {
        json!(self)
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let sender = self.check(context)?;
        let messages = Retraction {
            rooms: &context.live()?.rooms,
            storage: context.storage(),
            config: &context.config,
            sender: &sender,
            host: self.host.as_deref(),
            until: None,
        };
        let done = messages.run(self.reason.as_deref(), false).await?;
        tracing::info!(%sender, messages = done.messages, "room messages retracted by command");
        Ok(done)
    }
}

/// The messages of one sender in the rooms of one host, or of all hosts.
pub(crate) struct Retraction<'a> {
    pub rooms: &'a Rooms,
    pub storage: &'a dyn Storage,
    pub config: &'a Config,
    pub sender: &'a BareJid,
    pub host: Option<&'a str>,
    /// Leaves the messages after this time, which are from a later holder of the name.
    pub until: Option<Timestamp>,
}

impl Retraction<'_> {
    /// Retracts the messages. With `erase`, it also removes the sender from their tombstones, and a room that fails does not
    /// keep it from the others.
    pub(crate) async fn run(
        &self,
        reason: Option<&str>,
        erase: bool,
    ) -> Result<Retracted, Failure> {
        let (rooms, sender) = (self.rooms, self.sender);
        let mut done = Retracted {
            sender: sender.as_str().to_owned(),
            ..Retracted::default()
        };
        let mut first_failure = None;
        for host in &self.config.hosts {
            if self.host.is_some_and(|only| only != host.name) {
                continue;
            }
            let (service, mut after) = (host.rooms_domain(), String::new());
            loop {
                let found = self.storage.room_list_with_sender(
                    &service,
                    sender.as_str(),
                    &after,
                    ROOMS_PER_STEP,
                );
                let found = found.await?;
                if found.is_empty() {
                    break;
                }
                for record in found {
                    after = record.name;
                    let Ok(room) = BareJid::new(Some(&after), &service) else {
                        continue;
                    };
                    let (mut retracted, mut erased) = (0_u64, 0_u64);
                    // The flag is `erase`. The first pass announces the retractions. The second announces nothing, and removes
                    // the sender's identity from the archive. Each returns false if it was interrupted.
                    let mut is_done = rooms
                        .retract_all(&room, sender, self.until, reason, false, &mut retracted)
                        .await;
                    if is_done && erase {
                        is_done = rooms
                            .retract_all(&room, sender, self.until, None, true, &mut erased)
                            .await;
                    }
                    // The erased rows include those that have just been retracted.
                    let messages = retracted.max(erased);
                    done.messages += messages;
                    if !is_done {
                        let what = format!(
                            "the retraction was interrupted in {room} after {} messages",
                            done.messages
                        );
                        let failure = Failure::new(FailureKind::OutcomeUnknown, what);
                        let failure = failure.hint("run the command again to retract the rest");
                        if !erase {
                            return Err(failure);
                        }
                        first_failure.get_or_insert(failure);
                    }
                    done.rooms += u64::from(messages > 0);
                }
            }
            if erase && let Err(failure) = self.erase_subject_authors(&service).await {
                first_failure.get_or_insert(failure);
            }
        }
        first_failure.map_or(Ok(done), Err)
    }

    /// Takes the sender off the subjects of a service's rooms, also of those without her messages. It reads each room's record,
    /// but loads only the rooms whose subject is hers.
    async fn erase_subject_authors(&self, service: &str) -> Result<(), Failure> {
        let (rooms, sender) = (self.rooms, self.sender);
        let (mut after, mut outcome) = (String::new(), Ok(()));
        loop {
            let page =
                self.storage
                    .room_list(service, RoomsListed::All, Some(&after), ROOMS_PER_STEP);
            let page = page.await?;
            for record in &page {
                if rooms.has_subject_by(record, sender)
                    && let Ok(room) = BareJid::new(Some(&record.name), service)
                    && !rooms
                        .retract_all(&room, sender, self.until, None, true, &mut 0)
                        .await
                {
                    let what = format!("the erasure was interrupted in {room}");
                    outcome = Err(Failure::new(FailureKind::OutcomeUnknown, what)
                        .hint("run the command again"));
                }
            }
            let Some(last) = page.last() else {
                return outcome;
            };
            after.clone_from(&last.name);
        }
    }
}

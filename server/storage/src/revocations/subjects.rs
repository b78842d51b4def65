//! The subjects of revocations, and their kinds.
//!
//! | Subject | Stands for |
//! |---|---|
//! | `account ACCOUNT`, `token ID` | An account's logins, and an API token |
//! | `meta KEY` | The time up to which an account's JWTs or page logins are revoked, or a mark of a name or of a declaration |
//! | `logout SESSION EXPIRY` | A console session that has been ended |
//! | `links ACCOUNT`, `link ID` | An account's links, and a link that was used or has no account |
//! | `list KEY` | The hooks, the components, or the stored hosts with their administrators and options |
//! | `host DIGEST` | The erasure of a host |
//! | `groups ACCOUNT` | An account's shared groups |
//! | `viewers HOST ID` | Who sees a shared group |
//! | `blocks ACCOUNT`, `contacts ACCOUNT` | An account's privacy choices with its roster groups, and its former contacts |
//! | `kept blocks ACCOUNT DIGEST DIGEST` | A mark that an account with such choices is removed, and not erased |
//! | `room ROOM`, `temporary ROOM` | A persistent or a temporary room, and its settings |
//! | `address ROOM` | The address and the owner of a persistent room |
//! | `autojoin ACCOUNT` | The rooms that an account's bookmarks join |
//! | `member ROOM ACCOUNT`, `member ROOM ADDRESS` | The affiliation and mute of an account, a remote user or a domain |
//! | `node NODE ACCOUNT`, `node NODE ADDRESS` | An affiliation and subscription in a pubsub node |
//! | `policy ACCOUNT`, `default HOST`, `default HOST GROUP`, `access NODE` | A contact policy, and a node's access rules |
//! | `trust ACCOUNT` | The limits of an account's messages to strangers |
//! | `deleted NODE`, `purged NODE`, `item NODE DIGEST` | A deleted node, the purge of its items, and a retracted item |
//! | `message OWNER POSITION`, `chat ACCOUNT POSITION` | A retracted message, and the chats that were deleted up to a position |
//! | `cleared OWNER`, `cleared ACCOUNT FIELD` | A cleared archive, and a field that was removed from a vCard |
//! | `cleared ACCOUNT delivered FIRST-LAST,…` | A cleared archive, with the positions that were delivered by then |
//! | `profile ACCOUNT COLUMN`, `subject ROOM`, `report ID` | A cleared field of a profile, a cleared subject, and a closed report |
//! | `file OWNER CREATED DIGEST`, `purged-file …`, `files ACCOUNT` | A deleted upload, and a mark that a user deletes all with her account |
//!
//! An account, room or node is written as `ID CREATED`. Its id alone would not do, because a restored database assigns ids again.

use super::details::Detail;
use super::files::DeletedFile;
use super::items::Content;
use super::lists::List;
use super::messages::parse_ranges;
use super::policies::Holder;
use super::rooms::Member;
use super::viewers::Shown;
use super::{COMPONENTS_KEY, HOOKS_KEY, Stamp};
use crate::{HOSTS_VERSION_KEY, PosRange, Position, Timestamp};

/// The kinds of subjects. Each has its own limit, so that the frequent ones cannot displace the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RevocationKind {
    Rights,
    /// Rooms, shared groups and pubsub nodes.
    Memberships,
    TemporaryRooms,
    /// Block lists and rosters.
    Contacts,
    Messages,
    /// Deleted chats, cleared archives and fields of vCards.
    Chats,
    /// Deleted pubsub nodes and items, and other details.
    Items,
    Files,
    /// The names of new accounts, which a restore holds if it loses these.
    Names,
    /// The same for persistent rooms.
    RoomAddresses,
}

impl RevocationKind {
    pub fn of(subject: &str) -> RevocationKind {
        match subject.split(' ').next() {
            Some("room" | "member" | "groups" | "viewers" | "node" | "access" | "autojoin") => {
                RevocationKind::Memberships
            }
            Some("address") => RevocationKind::RoomAddresses,
            Some("temporary") => RevocationKind::TemporaryRooms,
            Some("blocks" | "contacts" | "kept") => RevocationKind::Contacts,
            Some("message") => RevocationKind::Messages,
            Some("chat" | "cleared") => RevocationKind::Chats,
            Some("deleted" | "purged" | "item" | "profile" | "subject" | "report") => {
                RevocationKind::Items
            }
            Some("file" | "purged-file" | "files") => RevocationKind::Files,
            _ if subject.starts_with("meta name_taken/") => RevocationKind::Names,
            _ => RevocationKind::Rights,
        }
    }

    /// Whether a lost revocation of this kind is a [`LostDeletion`](crate::LostDeletion), which this crate cannot repeat.
    pub fn deletes_texts(self) -> bool {
        matches!(self, RevocationKind::Messages | RevocationKind::Chats)
    }
}

/// Whether the subject's row may be deleted again. The time of any other subject only rises, until it is forgotten.
pub fn is_temporary_mark(subject: &str) -> bool {
    subject.starts_with("files ") || subject.starts_with("kept ")
}

pub(super) enum Subject<'a> {
    Account(Stamp),
    Token(&'a str),
    /// A console session, and its expiry.
    Logout(&'a str, Timestamp),
    Meta(&'a str),
    Link(&'a str),
    List(List),
    Hosts,
    ErasedHost,
    Room(Stamp),
    RoomAddress(Stamp),
    Autojoin(Stamp),
    Member(Stamp, Member<'a>),
    Affiliate(Stamp, Member<'a>),
    Blocks(Stamp),
    Contacts(Stamp),
    Policy(Holder<'a>),
    Content(Stamp, Content),
    Message(Stamp, Position),
    Chats(Stamp, Position),
    Cleared(Stamp, Vec<PosRange>),
    VCardField(Stamp, &'a str),
    File(DeletedFile),
    Detail(Detail<'a>),
    Viewers(Shown<'a>),
}

impl Subject<'_> {
    pub(super) fn parse(text: &str) -> Option<Subject<'_>> {
        if let Some(key) = text.strip_prefix("meta ") {
            return Some(Subject::Meta(key));
        }
        if let Some(group) = text.strip_prefix("viewers ") {
            let (host, id) = group.split_once(' ')?;
            return Some(Subject::Viewers(Shown { host, id }));
        }
        let stamp = Stamp::parse;
        let position = |text: &str| text.parse().ok().map(Position);
        Some(match Vec::from_iter(text.split(' '))[..] {
            ["account", id, at] => Subject::Account(stamp(id, at)?),
            ["token", id] => Subject::Token(id),
            ["logout", id, expiry] => Subject::Logout(id, Timestamp(expiry.parse().ok()?)),
            ["link", id] => Subject::Link(id),
            ["links", id, at] => Subject::List(List::Links(stamp(id, at)?)),
            ["groups", id, at] => Subject::List(List::Groups(stamp(id, at)?)),
            ["list", HOOKS_KEY] => Subject::List(List::Hooks),
            ["list", COMPONENTS_KEY] => Subject::List(List::Components),
            ["list", HOSTS_VERSION_KEY] => Subject::Hosts,
            ["host", _] => Subject::ErasedHost,
            ["room" | "temporary", id, at] => Subject::Room(stamp(id, at)?),
            ["address", id, at] => Subject::RoomAddress(stamp(id, at)?),
            ["autojoin", id, at] => Subject::Autojoin(stamp(id, at)?),
            ["member", room, at, address] => {
                Subject::Member(stamp(room, at)?, Member::Address(address))
            }
            ["member", room, at, id, created_at] => {
                Subject::Member(stamp(room, at)?, Member::Account(stamp(id, created_at)?))
            }
            ["node", node, at, address] => {
                Subject::Affiliate(stamp(node, at)?, Member::Address(address))
            }
            ["node", node, at, id, created_at] => {
                Subject::Affiliate(stamp(node, at)?, Member::Account(stamp(id, created_at)?))
            }
            ["blocks", id, at] => Subject::Blocks(stamp(id, at)?),
            ["contacts", id, at] => Subject::Contacts(stamp(id, at)?),
            ["deleted", id, at] => Subject::Content(stamp(id, at)?, Content::Node),
            ["purged", id, at] => Subject::Content(stamp(id, at)?, Content::AllItems),
            ["item", id, at, digest] => {
                Subject::Content(stamp(id, at)?, Content::Item(digest.parse().ok()?))
            }
            ["message", id, at, pos] => Subject::Message(stamp(id, at)?, position(pos)?),
            ["cleared", id, at] => Subject::Cleared(stamp(id, at)?, Vec::new()),
            ["cleared", id, at, "delivered", ranges] => {
                Subject::Cleared(stamp(id, at)?, parse_ranges(ranges)?)
            }
            ["cleared", id, at, name] => Subject::VCardField(stamp(id, at)?, name),
            ["profile", id, at, column] => {
                Subject::Detail(Detail::of_profile(stamp(id, at)?, column)?)
            }
            ["subject", id, at] => Subject::Detail(Detail::RoomSubject(stamp(id, at)?)),
            ["report", id] => Subject::Detail(Detail::Report(id)),
            ["chat", id, at, pos] => Subject::Chats(stamp(id, at)?, position(pos)?),
            [word @ ("file" | "purged-file"), id, at, digest] => Subject::File(DeletedFile {
                made: stamp(id, at)?,
                digest: digest.parse().ok()?,
                is_purged: word != "file",
            }),
            _ => Subject::Policy(Holder::parse(text)?),
        })
    }
}

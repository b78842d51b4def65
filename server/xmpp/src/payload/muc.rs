//! XEP-0045: Multi-User Chat

pub mod admin;
pub mod entrants;
pub mod owner;
pub mod sub;
pub mod user;

use crate::datetime;
use crate::element::Element;
use crate::ns;

/// §5.2: a user's long-lived status in a room, in ascending order of privilege.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Affiliation {
    /// Banned.
    Outcast,
    #[default]
    None,
    /// May enter a members-only room.
    Member,
    /// May ban users, and appoint members and moderators.
    Admin,
    /// May also configure and destroy the room.
    Owner,
}

impl Affiliation {
    /// All values, in ascending order.
    pub const ALL: [Affiliation; 5] = [
        Affiliation::Outcast,
        Affiliation::None,
        Affiliation::Member,
        Affiliation::Admin,
        Affiliation::Owner,
    ];

    /// The name on the wire.
    pub const fn as_str(self) -> &'static str {
        match self {
            Affiliation::Outcast => "outcast",
            Affiliation::None => "none",
            Affiliation::Member => "member",
            Affiliation::Admin => "admin",
            Affiliation::Owner => "owner",
        }
    }

    /// The affiliation of that name.
    pub fn from_name(name: &str) -> Option<Affiliation> {
        Affiliation::ALL
            .into_iter()
            .find(|one| one.as_str() == name)
    }
}

/// §5.1: what an occupant may do during this visit, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Not in the room.
    None,
    /// Can only read.
    Visitor,
    /// Can send messages.
    Participant,
    /// Can kick occupants and grant voice.
    Moderator,
}

impl Role {
    /// All values, in ascending order.
    pub const ALL: [Role; 4] = [
        Role::None,
        Role::Visitor,
        Role::Participant,
        Role::Moderator,
    ];

    /// The name on the wire.
    pub const fn as_str(self) -> &'static str {
        match self {
            Role::None => "none",
            Role::Visitor => "visitor",
            Role::Participant => "participant",
            Role::Moderator => "moderator",
        }
    }

    /// The role of that name.
    pub fn from_name(name: &str) -> Option<Role> {
        Role::ALL.into_iter().find(|one| one.as_str() == name)
    }
}

/// §7.2.14: the limits on the history that a joining client receives.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HistoryWanted {
    /// The maximum number of characters in all stanzas together.
    pub max_chars: Option<usize>,
    /// The maximum number of stanzas.
    pub max_stanzas: Option<usize>,
    /// The maximum age of messages, in seconds.
    pub seconds: Option<u32>,
    /// Sent at this time or later, in microseconds since 1970.
    pub since: Option<i64>,
}

/// §7.2.1: the payload of a presence that joins a room.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Join {
    /// §7.2.5.
    pub password: Option<String>,
    /// How much of the room's history the client wants to receive.
    pub history: HistoryWanted,
}

impl Join {
    /// Parses `<x/>`. Invalid numbers and times are ignored.
    pub fn parse(x: &Element) -> Join {
        let history = x.child("history", ns::MUC);
        let value = |name| history.and_then(|history| history.attr(name));
        let number = |name| value(name).and_then(|text: &str| text.trim().parse().ok());
        Join {
            password: x.child_text("password", ns::MUC),
            history: HistoryWanted {
                max_chars: number("maxchars"),
                max_stanzas: number("maxstanzas"),
                seconds: value("seconds").and_then(|text| text.trim().parse().ok()),
                since: value("since").and_then(|text| datetime::parse(text).ok()),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_join_request_is_parsed() {
        let parse = |xml: &str| Join::parse(&Element::parse(xml).expect("test input"));
        let join = parse(
            "<x xmlns='http://jabber.org/protocol/muc'><password>cauldronburn</password>\
             <history maxstanzas='20' seconds='180' since='1970-01-01T00:00:01Z' maxchars='many'/></x>",
        );
        assert_eq!(join.password.as_deref(), Some("cauldronburn"));
        let wanted = HistoryWanted {
            max_chars: None,
            max_stanzas: Some(20),
            seconds: Some(180),
            since: Some(1_000_000),
        };
        assert_eq!(join.history, wanted);
        assert_eq!(
            parse("<x xmlns='http://jabber.org/protocol/muc'/>"),
            Join::default()
        );
    }

    #[test]
    fn names_read_back() {
        for one in Affiliation::ALL {
            assert_eq!(Affiliation::from_name(one.as_str()), Some(one));
        }
        for one in Role::ALL {
            assert_eq!(Role::from_name(one.as_str()), Some(one));
        }
        assert_eq!(Affiliation::from_name("king"), None);
    }
}

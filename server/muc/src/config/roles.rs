//! The settings of a room that name a set of roles.

use eider_xmpp::payload::muc::Role;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Roles {
    moderator: bool,
    participant: bool,
    visitor: bool,
}

impl Default for Roles {
    fn default() -> Roles {
        Roles {
            moderator: true,
            participant: true,
            visitor: true,
        }
    }
}

impl Roles {
    pub fn has(self, role: Role) -> bool {
        match role {
            Role::None => false,
            Role::Visitor => self.visitor,
            Role::Participant => self.participant,
            Role::Moderator => self.moderator,
        }
    }

    pub(crate) fn at_most_moderators(self) -> Roles {
        Roles {
            participant: false,
            visitor: false,
            ..self
        }
    }

    pub(super) fn names(self) -> impl Iterator<Item = &'static str> {
        let all = [Role::Moderator, Role::Participant, Role::Visitor];
        all.into_iter()
            .filter(move |role| self.has(*role))
            .map(Role::as_str)
    }

    pub(super) fn parse(names: &[String]) -> Option<Roles> {
        let known =
            |name: &String| matches!(Role::from_name(name), Some(role) if role != Role::None);
        let has = |role: Role| names.iter().any(|name| name == role.as_str());
        names
            .iter()
            .filter(|name| !name.is_empty())
            .all(known)
            .then(|| Roles {
                moderator: has(Role::Moderator),
                participant: has(Role::Participant),
                visitor: has(Role::Visitor),
            })
    }
}

/// Who may send private messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PrivateSenders {
    Anyone,
    Participants,
    Moderators,
    None,
}

impl PrivateSenders {
    pub(super) const ALL: [(&'static str, PrivateSenders); 4] = [
        ("anyone", PrivateSenders::Anyone),
        ("participants", PrivateSenders::Participants),
        ("moderators", PrivateSenders::Moderators),
        ("none", PrivateSenders::None),
    ];

    /// Whether an occupant with this role may send them.
    pub fn has(self, role: Role) -> bool {
        match self {
            PrivateSenders::Anyone => role > Role::None,
            PrivateSenders::Participants => role >= Role::Participant,
            PrivateSenders::Moderators => role == Role::Moderator,
            PrivateSenders::None => false,
        }
    }

    /// The value of the form field.
    pub fn as_str(self) -> &'static str {
        let mut all = PrivateSenders::ALL.into_iter();
        all.find(|(_, one)| *one == self)
            .map_or("", |(name, _)| name)
    }
}

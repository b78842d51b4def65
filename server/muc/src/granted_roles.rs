//! Preserves granted roles, which are those that do not follow from an affiliation, across a crash. XEP-0045 §5.1 lets a role end
//! with the visit, but a crash is not the user's choice to leave. A user who rejoins soon after one gets the role back.

use std::collections::BTreeMap;

use bytes::Bytes;
use eider_storage::{Position, RoomOccupant, Timestamp};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::muc::{Affiliation, Role};

use crate::role;
use crate::room::Room;

/// How long after loading a room keeps the roles of users who have not rejoined.
const WAIT_SECONDS: u64 = 600;

/// The granted roles of users who have not rejoined yet.
#[derive(Default)]
pub struct GrantedRoles {
    /// By account. A role is restored only if the affiliation is still the same.
    absent: BTreeMap<String, (Role, Affiliation)>,
    since: Timestamp,
}

impl Room {
    /// The granted roles as entries of the stored occupant list. These have a bare JID and no nickname.
    pub(crate) fn granted(&self) -> Vec<RoomOccupant> {
        // A mute is stored with the affiliation, and can end while its user is absent.
        let inside = self.occupants.notable();
        let inside = inside.filter(|one| !self.affiliations.is_muted(&one.account));
        let inside = inside.map(|one| (one.account.as_str(), (one.role, one.affiliation)));
        let absent = self.granted.absent.iter();
        let all = inside.chain(absent.map(|(account, had)| (account.as_str(), *had)));
        let granted = all.filter(|(_, (has, rank))| *has != role::initial(*rank, &self.config));
        let granted: BTreeMap<_, _> = granted.collect();
        let stored = |(account, (role, _)): (&str, (Role, Affiliation))| RoomOccupant {
            jid: account.to_owned(),
            nick: String::new(),
            role: role.as_str().to_owned(),
            presence: Bytes::new(),
            sent_up_to: Position::default(),
            knows_occupants: false,
            arrival: 0,
            known_below: 1,
        };
        granted.into_iter().map(stored).collect()
    }

    /// The granted roles, if they may have changed since the last call. A room can have thousands, for example after it has become
    /// moderated, so an ordinary join must not list them.
    pub(crate) fn take_changed_roles(&mut self) -> Option<Vec<RoomOccupant>> {
        std::mem::take(&mut self.occupants.have_roles_changed).then(|| self.granted())
    }

    /// Loads the stored roles of users who are not in the room.
    pub(crate) fn load_granted(&mut self, stored: &[RoomOccupant], now: Timestamp) {
        let read = |one: &RoomOccupant| {
            let affiliation = self.affiliations.of(&BareJid::parse(&one.jid).ok()?);
            Some((
                one.jid.clone(),
                (self.restored_role(&one.role)?, affiliation),
            ))
        };
        let granted = stored.iter().filter(|one| one.nick.is_empty());
        let mut absent: BTreeMap<_, _> = granted.filter_map(read).collect();
        for (_, occupant) in self.occupants.iter() {
            absent.remove(occupant.account.as_str());
        }
        self.granted = GrantedRoles { absent, since: now };
    }

    /// Takes the role that was kept for a joining user.
    pub(crate) fn take_granted(&mut self, account: &BareJid) -> Option<Role> {
        let (role, affiliation) = self.granted.absent.remove(account.as_str())?;
        self.occupants.have_roles_changed = true;
        (affiliation == self.affiliations.of(account)).then_some(role)
    }
}

impl GrantedRoles {
    /// Drops the kept roles once the time to rejoin has passed.
    pub(crate) fn drop_if_expired(&mut self, now: Timestamp) {
        if self.since <= now.minus_seconds(WAIT_SECONDS) {
            self.absent.clear();
        }
    }
}

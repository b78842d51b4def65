//! XEP-0045 §8.4: stores that a user's voice was revoked, because rejoining would otherwise end the mute. A muted user can still
//! retract their messages and mark others as read, but cannot invite, or show the room a status text or a new nickname.

use std::collections::BTreeMap;

use eider_storage::RoomAffiliation;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::payload::{retraction, visible};
use eider_xmpp::stanza::{Child, Fragment, Stanza};

use crate::affiliation::{Affiliations, Entry};
use crate::change::{NewRole, RankChanges};
use crate::occupant::Occupant;
use crate::room::Room;
use crate::{refuse, role};

/// The most mutes that a room stores for users without an affiliation. An additional one ends with the visit, or is
/// refused if it names an account.
const UNAFFILIATED_MAX: usize = 1_000;

pub(crate) fn refusal() -> StanzaError {
    refuse(StanzaCondition::Forbidden).text("a moderator has muted you in this room")
}

/// The part of a muted user's message that the room passes on. A retraction loses its fallback text, which could say anything.
pub(crate) fn permitted_part(message: Stanza) -> Result<Stanza, StanzaError> {
    if visible::is_only_marker(&message) {
        return Ok(message);
    }
    retraction::target(&message).ok_or_else(refusal)?;
    Ok(retraction::without_content(&message))
}

/// A message whose content is replaced. It keeps its ids and hints.
pub(crate) fn with_only(message: &Stanza, content: &Fragment) -> Stanza {
    let is_content =
        |child: &Child<'_>| !matches!(&*child.ns, ns::STANZA_ID | ns::OCCUPANT_ID | ns::HINTS);
    message.rewrite().strip(&is_content).append(content).build()
}

/// The children of a muted user's presence that the room drops: all that could show a text.
pub(crate) fn is_status(child: &Child<'_>) -> bool {
    !matches!(
        (&*child.ns, child.name),
        (ns::CLIENT, "show" | "priority") | (ns::CAPS | ns::CAPS2 | ns::VCARD_UPDATE | ns::HATS, _)
    )
}

impl Occupant {
    /// Returns the previous role. If the change is a mute, the status that the occupant has set is dropped too.
    pub(crate) fn set_role(&mut self, role: Role, affiliations: &Affiliations) -> Role {
        if affiliations.is_muted(&self.account) {
            for client in &mut self.clients {
                let presence = client.last_presence();
                client.presence = presence.rewrite().strip(&is_status).build().into_bytes();
            }
        }
        self.clear_cached_presence();
        std::mem::replace(&mut self.role, role)
    }
}

/// Whether a stored row records a mute.
pub fn is_muted(row: &RoomAffiliation) -> bool {
    Entry::from(row).is_muted
}

impl Affiliations {
    fn unaffiliated_mutes(&self) -> usize {
        let unaffiliated = self.list(Affiliation::None);
        unaffiliated.filter(|(_, entry)| entry.is_muted).count()
    }

    /// An account's entry once `rows` are stored.
    fn entry_after(&self, account: &str, rows: &[RoomAffiliation]) -> Entry {
        match rows.iter().rfind(|row| row.jid == account) {
            Some(row) => Entry::from(row),
            None => self.get(account).cloned().unwrap_or_default(),
        }
    }

    /// Adds the rows that mute (`true`) or unmute these accounts to those of a change.
    pub(crate) fn set_mutes(
        &self,
        wanted: &[(String, bool)],
        rows: &mut Vec<RoomAffiliation>,
    ) -> Result<(), StanzaError> {
        if wanted.is_empty() {
            return Ok(());
        }

        let mut unaffiliated = self.unaffiliated_mutes();
        for (jid, is_muted) in wanted {
            let account = BareJid::parse(jid).ok();
            let Some(account) = account.filter(|jid| jid.localpart().is_some()) else {
                let text = format!("{jid} is not a valid account address");
                return Err(refuse(StanzaCondition::NotAcceptable).text(text));
            };

            let mut entry = self.entry_after(account.as_str(), rows);
            if *is_muted && entry.affiliation >= Affiliation::Admin {
                let text = "admins and owners cannot be muted";
                return Err(refuse(StanzaCondition::NotAllowed).text(text));
            }
            if *is_muted && !entry.is_muted && entry.affiliation == Affiliation::None {
                unaffiliated += 1;
                if unaffiliated > UNAFFILIATED_MAX {
                    let text = format!(
                        "a room can mute at most {UNAFFILIATED_MAX} users who are not members; ban this one instead"
                    );
                    return Err(refuse(StanzaCondition::ResourceConstraint).text(text));
                }
            }

            entry.is_muted = *is_muted;
            rows.retain(|row| row.jid != account.as_str());
            rows.push(entry.stored(account.as_str()));
        }
        Ok(())
    }
}

impl Room {
    pub(crate) fn check_not_muted(&self, account: &BareJid) -> Result<(), StanzaError> {
        if self.affiliations.is_muted(account) {
            return Err(refusal());
        }
        Ok(())
    }

    /// The accounts that these roles mute (`true`) or unmute.
    pub(crate) fn changed_mutes(&self, roles: &[NewRole]) -> BTreeMap<&str, bool> {
        let mut changed = BTreeMap::new();
        for new in roles {
            let Some(target) = self.occupants.get(&new.key) else {
                continue;
            };

            let account = target.account.as_str();
            if new.role == Role::Visitor && self.stores_mute_of(target, changed.len()) {
                changed.insert(account, true);
            } else if new.role > Role::Visitor
                && (self.affiliations.is_muted(&target.account) || changed.contains_key(account))
            {
                changed.insert(account, false);
            }
        }
        changed
    }

    /// Whether a revocation of this occupant's voice is stored, after `earlier` ones of the same request. It need not be for a
    /// user who joins without voice anyway.
    fn stores_mute_of(&self, target: &Occupant, earlier: usize) -> bool {
        let joins_with_voice = role::initial(target.affiliation, &self.config) == Role::Participant;
        let is_below_limit = || self.affiliations.unaffiliated_mutes() + earlier < UNAFFILIATED_MAX;
        joins_with_voice && (target.affiliation == Affiliation::Member || is_below_limit())
    }

    /// Makes a change's rows and roles agree: adds the rows that record its mutes, and the roles that follow from its rows.
    pub(crate) fn add_mutes(&self, ranks: &mut RankChanges) {
        for (account, is_muted) in self.changed_mutes(&ranks.roles) {
            let mut entry = self.affiliations.entry_after(account, &ranks.affiliations);
            entry.is_muted = is_muted;
            ranks.affiliations.retain(|row| row.jid != account);
            ranks.affiliations.push(entry.stored(account));
        }

        for row in &ranks.affiliations {
            let new = Entry::from(row);
            let old = self.affiliations.get(&row.jid);
            let was_muted = old.is_some_and(|old| old.is_muted);
            // A new admin's role follows from the affiliation.
            if new.is_muted != was_muted && new.affiliation < Affiliation::Admin {
                self.add_roles(&row.jid, new.is_muted, &mut ranks.roles);
            }
        }
    }

    /// Applies a mute, or its end, to those of an account's nicknames that `roles` does not name.
    fn add_roles(&self, account: &str, is_muted: bool, roles: &mut Vec<NewRole>) {
        for (key, occupant) in self.occupants.iter() {
            if occupant.account.as_str() != account || roles.iter().any(|new| new.key == *key) {
                continue;
            }

            let role = if is_muted {
                Role::Visitor
            } else {
                role::initial(occupant.affiliation, &self.config)
            };
            if role != occupant.role {
                roles.push(NewRole {
                    key: key.clone(),
                    role,
                    reason: None,
                });
            }
        }
    }
}

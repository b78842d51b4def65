//! XEP-0045 §5.1: the role that an occupant starts with, and the rules for changing it.

use eider_xmpp::error::StanzaCondition;
use eider_xmpp::payload::muc::{Affiliation, Role};

use crate::config::RoomConfig;

/// A user's affiliation and role, which together decide permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rank {
    pub affiliation: Affiliation,
    pub role: Role,
}

/// §5.1.2: the role on joining.
pub fn initial(affiliation: Affiliation, config: &RoomConfig) -> Role {
    match affiliation {
        Affiliation::Outcast => Role::None,
        Affiliation::Admin | Affiliation::Owner => Role::Moderator,
        _ if config.admins_write => Role::Visitor,
        Affiliation::Member => Role::Participant,
        Affiliation::None if config.moderated => Role::Visitor,
        Affiliation::None => Role::Participant,
    }
}

/// An occupant's role after a change of affiliation. It can only rise, unless the occupant is no longer an admin or owner.
pub fn after(role: Role, old: Affiliation, new: Affiliation, config: &RoomConfig) -> Role {
    let initial = initial(new, config);
    if old >= Affiliation::Admin && new < Affiliation::Admin {
        initial
    } else {
        role.max(initial)
    }
}

/// §5.1.3: checks that `requester` may give `target` the role `new`.
///
/// # Errors
/// `forbidden` if the requester's rank is too low, and `not-allowed` if the target ranks as high or higher.
pub fn may_change(requester: Rank, target: Rank, new: Role) -> Result<(), StanzaCondition> {
    let is_admin = requester.affiliation >= Affiliation::Admin;
    if requester.role != Role::Moderator || (new == Role::Moderator && !is_admin) {
        return Err(StanzaCondition::Forbidden);
    }
    if new >= target.role {
        return Ok(());
    }
    let is_protected = new != Role::None && target.affiliation >= Affiliation::Admin;
    let is_unaffiliated = target.affiliation <= Affiliation::None;
    let outranks = is_unaffiliated || requester.affiliation > target.affiliation;
    let is_moderator = target.role == Role::Moderator;
    if is_protected || !outranks || (is_moderator && !is_admin) {
        return Err(StanzaCondition::NotAllowed);
    }
    Ok(())
}

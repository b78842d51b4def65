//! XEP-0045: requests to list and change roles and affiliations

use crate::element::Element;
use crate::jid::Jid;
use crate::ns;
use crate::payload::muc::{Affiliation, Role};

/// The maximum number of changes in one request.
const ITEMS_MAX: usize = 1024;

/// Which list is asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum List {
    /// Occupants of this role (§8.5, §9.8).
    Role(Role),
    /// JIDs of this affiliation (§9.2, §9.5, §10.5, §10.8).
    Affiliation(Affiliation),
}

/// A change of one role or affiliation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Changes the role of an occupant, who is identified by nickname (§17.4, rule 5).
    Role {
        /// The occupant's nickname.
        nick: String,
        role: Role,
        /// The stated reason.
        reason: Option<String>,
    },
    /// Mutes or unmutes an account, which need not be in the room. This extension is a change to the role `visitor` or
    /// `participant` with a JID in place of the nickname.
    Mute { jid: Jid, is_muted: bool },
    /// Changes the affiliation of a user, who is identified by JID (§17.4, rule 6).
    Affiliation {
        /// The user's address.
        jid: Jid,
        affiliation: Affiliation,
        /// The nickname to reserve; an empty one removes the reservation.
        nick: Option<String>,
        /// The stated reason.
        reason: Option<String>,
    },
}

/// Why a request is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Role and affiliation at once, neither, or an unknown one: `bad-request`.
    #[error("invalid role or affiliation request")]
    Malformed,
    /// The address is not a valid JID: `jid-malformed`.
    #[error("this change needs a valid JID")]
    Jid,
    /// More changes than one request may have: `bad-request`.
    #[error(
        "a request can change at most {ITEMS_MAX} roles or affiliations; send several requests"
    )]
    TooMany,
}

fn role(item: &Element) -> Result<Option<Role>, Error> {
    let role = item.attr("role").map(Role::from_name);
    role.map(|role| role.ok_or(Error::Malformed)).transpose()
}

fn affiliation(item: &Element) -> Result<Option<Affiliation>, Error> {
    let affiliation = item.attr("affiliation").map(Affiliation::from_name);
    let found = affiliation.map(|affiliation| affiliation.ok_or(Error::Malformed));
    found.transpose()
}

fn items(query: &Element) -> impl Iterator<Item = &Element> {
    let items = query.children();
    items.filter(|child| child.is("item", ns::MUC_ADMIN))
}

/// Reads `<query/>` of an iq get.
///
/// # Errors
/// Returns an [`Error`] if there is no item, or an item does not name exactly one valid role or affiliation.
pub fn list(query: &Element) -> Result<List, Error> {
    let item = items(query).next().ok_or(Error::Malformed)?;
    match (role(item)?, affiliation(item)?) {
        (Some(role), None) => Ok(List::Role(role)),
        (None, Some(affiliation)) => Ok(List::Affiliation(affiliation)),
        _ => Err(Error::Malformed),
    }
}

/// Reads `<query/>` of an iq set.
///
/// # Errors
/// Returns an [`Error`] if there are no items or too many, or an item is not a valid change of a role or an affiliation.
pub fn changes(query: &Element) -> Result<Vec<Change>, Error> {
    let changes: Vec<Change> = items(query).map(change).collect::<Result<_, _>>()?;
    if changes.is_empty() {
        return Err(Error::Malformed);
    }
    if changes.len() > ITEMS_MAX {
        return Err(Error::TooMany);
    }
    Ok(changes)
}

fn change(item: &Element) -> Result<Change, Error> {
    let reason = item.child_text("reason", ns::MUC_ADMIN);
    let nick = item.attr("nick").map(str::to_owned);
    let jid = || {
        let jid = item.attr("jid").and_then(|jid| Jid::parse(jid).ok());
        jid.ok_or(Error::Jid)
    };
    let is_by_jid = nick.is_none() && item.attr("jid").is_some();

    match (role(item)?, affiliation(item)?) {
        (Some(role @ (Role::Visitor | Role::Participant)), None) if is_by_jid => Ok(Change::Mute {
            jid: jid()?,
            is_muted: role == Role::Visitor,
        }),
        (Some(role), None) => Ok(Change::Role {
            nick: nick.ok_or(Error::Malformed)?,
            role,
            reason,
        }),
        (None, Some(affiliation)) => Ok(Change::Affiliation {
            jid: jid()?,
            affiliation,
            nick,
            reason,
        }),
        _ => Err(Error::Malformed),
    }
}

/// An entry in a requested list of roles or affiliations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The user's address.
    pub jid: Option<&'a str>,
    pub affiliation: Affiliation,
    /// The role in a list of roles. In a list of affiliations, `visitor` marks a muted user.
    pub role: Option<Role>,
    pub nick: Option<&'a str>,
    /// The reason for the role or affiliation.
    pub reason: Option<&'a str>,
}

/// `<query/>` of the answer.
pub fn answer<'a>(entries: impl IntoIterator<Item = Entry<'a>>) -> Element {
    let item = |entry: Entry<'a>| {
        let reason = entry.reason;
        let reason = reason.map(|text| Element::new("reason", ns::MUC_ADMIN).with_text(text));
        Element::new("item", ns::MUC_ADMIN)
            .with_attr("affiliation", entry.affiliation.as_str())
            .with_attr_opt("jid", entry.jid)
            .with_attr_opt("nick", entry.nick)
            .with_attr_opt("role", entry.role.map(Role::as_str))
            .with_children(reason)
    };
    Element::new("query", ns::MUC_ADMIN).with_children(entries.into_iter().map(item))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(inner: &str) -> Element {
        let xml = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{inner}</query>");
        Element::parse(xml).expect("test input")
    }

    #[test]
    fn changes_are_of_one_kind_each() {
        let read = |inner: &str| changes(&query(inner));
        let kick = Change::Role {
            nick: "pistol".into(),
            role: Role::None,
            reason: Some("Avaunt".into()),
        };
        assert_eq!(
            read("<item nick='pistol' role='none'><reason>Avaunt</reason></item>"),
            Ok(vec![kick])
        );
        for bad in [
            "",
            "<item/>",
            "<item nick='a' role='king'/>",
            "<item role='visitor'/>",
            "<item jid='a@b' role='moderator'/>",
            "<item jid='a@b' affiliation='king'/>",
            "<item nick='a' jid='a@b' role='none' affiliation='none'/>",
        ] {
            assert_eq!(read(bad), Err(Error::Malformed), "{bad}");
        }
        assert_eq!(read("<item affiliation='member'/>"), Err(Error::Jid));
        let many = "<item nick='a' role='none'/>".repeat(ITEMS_MAX + 1);
        assert_eq!(read(&many), Err(Error::TooMany));
    }

    #[test]
    fn lists_are_asked_for_and_answered() {
        let voices = list(&query("<item role='participant'/>"));
        assert_eq!(voices, Ok(List::Role(Role::Participant)));
        assert_eq!(list(&query("<item/>")), Err(Error::Malformed));
        let entry = Entry {
            jid: Some("a@b"),
            affiliation: Affiliation::Outcast,
            role: None,
            nick: None,
            reason: Some("Treason"),
        };
        assert_eq!(
            answer([entry]).to_xml(),
            "<query xmlns='http://jabber.org/protocol/muc#admin'>\
             <item affiliation='outcast' jid='a@b'><reason>Treason</reason></item></query>"
        );
    }
}

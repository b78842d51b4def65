//! Finds the users who would enter a room, or be added to it, through a stanza. Filters, spam limits and the check of nicknames
//! all use this list, so that none of them misses a kind of request.

use crate::element::Element;
use crate::jid::Jid;
use crate::ns;
use crate::payload::data_forms::Form;
use crate::stanza::{IqType, Kind, Stanza};

/// The field of a registration form that holds the nickname (XEP-0045 §7.10).
pub const NICK_FIELD: &str = "muc#register_roomnick";
/// The fields of the form with which an admin approves a registration (XEP-0045 §9.9).
pub const JID_FIELD: &str = "muc#jid";
pub const ALLOW_FIELD: &str = "muc#register_allow";
/// The fields of a configuration form that list a room's admins and owners (XEP-0045 §10.2).
pub const ADMINS_FIELD: &str = "muc#roomconfig_roomadmins";
pub const OWNERS_FIELD: &str = "muc#roomconfig_roomowners";

/// A user who would enter a room, or be added to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entrant {
    /// The user's bare JID, or `None` for the stanza's sender.
    pub jid: Option<Jid>,
    pub nick: Option<String>,
}

impl Entrant {
    fn sender(nick: Option<&str>) -> Entrant {
        Entrant {
            jid: None,
            nick: nick.map(str::to_owned),
        }
    }

    /// `None` if the address is invalid, in which case the room refuses the request.
    fn named(jid: &str, nick: Option<&str>) -> Option<Entrant> {
        Some(Entrant {
            jid: Some(Jid::parse(jid).ok()?.bare().to_jid()),
            ..Entrant::sender(nick)
        })
    }
}

/// The entrants of a stanza, if its recipient is a room: by a join, an invitation, a registration or its approval,
/// a subscription (MUC/Sub), a new
/// affiliation, or the lists in a configuration form.
pub fn entrants(stanza: &Stanza) -> Vec<Entrant> {
    match stanza.kind() {
        Kind::Presence if stanza.type_attr().is_none() && stanza.has("x", ns::MUC) => {
            vec![Entrant::sender(stanza.to().and_then(Jid::resource))]
        }
        Kind::Message => {
            let x = stanza.child("x", ns::MUC_USER);
            let invitations = x
                .iter()
                .flat_map(Element::children)
                .filter(|one| one.name() == "invite");
            let invitees = invitations.filter_map(|one| Entrant::named(one.attr("to")?, None));
            invitees.chain(approved(stanza)).collect()
        }
        Kind::Iq if stanza.iq_type() == Ok(IqType::Set) => {
            let is_for_rooms = |namespace: &str| {
                matches!(
                    namespace,
                    ns::MUC_ADMIN | ns::MUC_OWNER | ns::MUC_SUB | ns::REGISTER
                )
            };
            let query = stanza
                .children()
                .next()
                .filter(|query| is_for_rooms(&query.ns));
            query.map_or_else(Vec::new, |query| of_request(&query.element()))
        }
        Kind::Presence | Kind::Iq => Vec::new(),
    }
}

/// XEP-0045 §9.9: the user whose request for membership a message approves.
fn approved(message: &Stanza) -> Option<Entrant> {
    let form = Form::parse(&message.child("x", ns::DATA_FORMS)?).ok()?;
    let jid = form
        .value(JID_FIELD)
        .filter(|_| form.boolean(ALLOW_FIELD) == Some(true))?;
    Entrant::named(jid, form.value(NICK_FIELD))
}

fn of_request(query: &Element) -> Vec<Entrant> {
    match query.ns() {
        ns::MUC_SUB if query.name() == "subscribe" => match query.attr("jid") {
            Some(jid) => Vec::from_iter(Entrant::named(jid, query.attr("nick"))),
            None => vec![Entrant::sender(query.attr("nick"))],
        },
        ns::REGISTER => values(query, NICK_FIELD)
            .iter()
            .map(|nick| Entrant::sender(Some(nick)))
            .collect(),
        ns::MUC_ADMIN => {
            let grants = |item: &&Element| {
                let granted = item.attr("affiliation");
                granted.is_some_and(|granted| !matches!(granted, "none" | "outcast"))
            };
            let items = query.children().filter(grants);
            items
                .filter_map(|item| Entrant::named(item.attr("jid")?, item.attr("nick")))
                .collect()
        }
        ns::MUC_OWNER => {
            let listed = [ADMINS_FIELD, OWNERS_FIELD]
                .into_iter()
                .flat_map(|field| values(query, field));
            listed
                .filter_map(|jid| Entrant::named(jid.trim(), None))
                .collect()
        }
        _ => Vec::new(),
    }
}

/// All values of a form field. Repeated fields and forms count too, so that the room cannot read a value that is missing here.
fn values(query: &Element, field: &str) -> Vec<String> {
    let fields = query.children().flat_map(Element::children);
    let values = fields
        .filter(|one| one.attr("var") == Some(field))
        .flat_map(Element::children);
    values
        .filter(|value| value.name() == "value")
        .map(Element::text)
        .collect()
}

//! XEP-0045: the information that a room sends about its occupants, and invitations

use crate::element::{Element, write_attr};
use crate::jid::Jid;
use crate::ns;
use crate::payload::muc::{Affiliation, Role};
use crate::stanza::{Child, Fragment, Stanza};
use crate::xml::text::escape_text;

/// Describes an occupant, or an account that is not in the room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Item<'a> {
    pub affiliation: Affiliation,
    /// `Role::None` if the user is not in the room.
    pub role: Role,
    /// The real JID, if the recipient may see it.
    pub jid: Option<&'a str>,
    /// The nickname, for example the new one after a change.
    pub nick: Option<&'a str>,
    /// The nickname of the user who made the change.
    pub actor: Option<&'a str>,
    /// The stated reason.
    pub reason: Option<&'a str>,
}

/// §10.9: why a room was destroyed, and its replacement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Destroy {
    /// The address of the replacement room.
    pub jid: Option<String>,
    /// The password of the replacement room.
    pub password: Option<String>,
    /// The stated reason.
    pub reason: Option<String>,
}

impl Destroy {
    /// Parses `<destroy/>` in the `muc#user` or the `muc#owner` namespace.
    pub fn parse(destroy: &Element) -> Destroy {
        let text = |name: &str| destroy.child_text(name, destroy.ns());
        Destroy {
            jid: destroy.attr("jid").map(str::to_owned),
            password: text("password"),
            reason: text("reason"),
        }
    }

    fn write(&self, out: &mut String) {
        out.push_str("<destroy");
        if let Some(jid) = &self.jid {
            write_attr(out, "jid", jid);
        }
        out.push('>');
        write_text(out, "password", self.password.as_deref());
        write_text(out, "reason", self.reason.as_deref());
        out.push_str("</destroy>");
    }
}

fn write_text(out: &mut String, name: &str, text: Option<&str>) {
    if let Some(text) = text {
        out.push('<');
        out.push_str(name);
        out.push('>');
        escape_text(out, text);
        out.push_str("</");
        out.push_str(name);
        out.push('>');
    }
}

/// Builds the `<x/>` of a presence or message from a room, with status `codes`. It is written directly as text for speed, because
/// every presence in a room needs one.
pub fn x(item: Option<&Item<'_>>, codes: &[u16], destroy: Option<&Destroy>) -> Fragment {
    let mut xml = String::with_capacity(192);
    xml.push_str("<x xmlns='http://jabber.org/protocol/muc#user'>");
    if let Some(item) = item {
        xml.push_str("<item");
        write_attr(&mut xml, "affiliation", item.affiliation.as_str());
        write_attr(&mut xml, "role", item.role.as_str());
        for (name, value) in [("jid", item.jid), ("nick", item.nick)] {
            if let Some(value) = value {
                write_attr(&mut xml, name, value);
            }
        }
        if item.actor.is_none() && item.reason.is_none() {
            xml.push_str("/>");
        } else {
            xml.push('>');
            if let Some(actor) = item.actor {
                xml.push_str("<actor");
                write_attr(&mut xml, "nick", actor);
                xml.push_str("/>");
            }
            write_text(&mut xml, "reason", item.reason);
            xml.push_str("</item>");
        }
    }
    if let Some(destroy) = destroy {
        destroy.write(&mut xml);
    }
    for code in codes {
        xml.push_str("<status code='");
        xml.push_str(&code.to_string());
        xml.push_str("'/>");
    }
    xml.push_str("</x>");
    Fragment::written("x", ns::MUC_USER, xml)
}

/// Whether a room's presence is about its recipient, which status code 110 marks.
pub fn is_own_presence(presence: &Stanza) -> bool {
    let x = presence.child("x", ns::MUC_USER);
    x.is_some_and(|x| x.children().any(|child| child.attr("code") == Some("110")))
}

/// Turns the presence that removes its recipient because of an error (§11.1) into the answer to a departure (§7.14). `None` for
/// any other presence.
pub fn without_removal_by_error(presence: &Stanza) -> Option<Stanza> {
    let old = presence.child("x", ns::MUC_USER)?;
    let has_status = |code: &str| {
        old.children()
            .any(|child| child.name() == "status" && child.attr("code") == Some(code))
    };
    if !(has_status("110") && has_status("333")) {
        return None;
    }

    let affiliation = old.child("item", ns::MUC_USER)?.attr("affiliation")?;
    let item = Item {
        affiliation: Affiliation::from_name(affiliation)?,
        role: Role::None,
        jid: None,
        nick: None,
        actor: None,
        reason: None,
    };
    let new = x(Some(&item), &[110], None);
    let is_old = |child: &Child<'_>| (child.ns.as_ref(), child.name) == (ns::MUC_USER, "x");
    Some(presence.rewrite().strip(&is_old).append(&new).build())
}

/// The content of an `<invite/>` or a `<decline/>`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InviteContent {
    /// The recipient.
    pub jid: Jid,
    /// The stated reason.
    pub reason: Option<String>,
    /// §7.9: `Some` if the room continues a one-to-one chat, with that chat's thread id if it has one.
    pub continues: Option<Option<String>>,
}

/// §7.8.2: a message that a user asks the room to forward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Invitations.
    Invite(Vec<InviteContent>),
    /// The refusal of an invitation.
    Decline(InviteContent),
}

/// An address is missing or not a valid JID: `jid-malformed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an invitation or a decline needs a valid JID in its to attribute")]
pub struct Error;

/// The most invitations in one message. One more is read, so that the room can refuse the message.
pub const INVITATIONS_MAX: usize = 32;

impl Request {
    /// Reads `<x/>` of a message to a room; `None` if it has neither an invitation nor a decline.
    ///
    /// # Errors
    /// Returns an [`Error`] if an invitation or a decline has no valid `to` address.
    pub fn parse(x: &Element) -> Result<Option<Request>, Error> {
        let letter = |element: &Element| {
            let jid = element.attr("to").and_then(|to| Jid::parse(to).ok());
            let continues = element.child("continue", ns::MUC_USER);
            Ok(InviteContent {
                jid: jid.ok_or(Error)?,
                reason: element.child_text("reason", ns::MUC_USER),
                continues: continues.map(|child| child.attr("thread").map(str::to_owned)),
            })
        };
        if let Some(decline) = x.child("decline", ns::MUC_USER) {
            return letter(decline).map(|letter| Some(Request::Decline(letter)));
        }
        let invites = x
            .children()
            .filter(|child| child.is("invite", ns::MUC_USER));
        let letters: Vec<InviteContent> = invites
            .take(INVITATIONS_MAX + 1)
            .map(letter)
            .collect::<Result<_, Error>>()?;
        Ok((!letters.is_empty()).then_some(Request::Invite(letters)))
    }
}

impl InviteContent {
    /// Builds the `<x/>` that the room forwards. `name` is `invite` or `decline`, and `from` is the original sender.
    pub fn to_element(&self, name: &'static str, from: &str, password: Option<&str>) -> Element {
        let text =
            |name: &'static str, text: &str| Element::new(name, ns::MUC_USER).with_text(text);
        let reason = self.reason.as_deref().map(|reason| text("reason", reason));
        let continues = self.continues.as_ref().map(|thread| {
            Element::new("continue", ns::MUC_USER).with_attr_opt("thread", thread.as_deref())
        });
        let letter = Element::new(name, ns::MUC_USER)
            .with_attr("from", from)
            .with_children(reason)
            .with_children(continues);
        Element::new("x", ns::MUC_USER)
            .with_child(letter)
            .with_children(password.map(|password| text("password", password)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_occupant_as_others_see_it() {
        let item = Item {
            affiliation: Affiliation::None,
            role: Role::None,
            jid: None,
            nick: None,
            actor: Some("Fluellen"),
            reason: Some("Avaunt, you <cullion>!"),
        };
        assert_eq!(
            x(Some(&item), &[110, 307], None).as_str(),
            "<x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='none'>\
             <actor nick='Fluellen'/><reason>Avaunt, you &lt;cullion&gt;!</reason></item>\
             <status code='110'/><status code='307'/></x>"
        );
        let destroy = Destroy {
            jid: Some("coven@chat.shakespeare.lit".into()),
            ..Destroy::default()
        };
        assert_eq!(
            x(None, &[], Some(&destroy)).as_str(),
            "<x xmlns='http://jabber.org/protocol/muc#user'>\
             <destroy jid='coven@chat.shakespeare.lit'></destroy></x>"
        );
    }

    #[test]
    fn invitations() {
        let parse = |inner: &str| {
            let xml = format!("<x xmlns='http://jabber.org/protocol/muc#user'>{inner}</x>");
            Request::parse(&Element::parse(xml).expect("test input"))
        };
        let invite = "<invite to='hecate@shakespeare.lit'><reason>Hey</reason><continue thread='t'/></invite>";
        let Ok(Some(Request::Invite(letters))) = parse(invite) else {
            panic!("an invitation");
        };
        let sent = letters[0].to_element("invite", "crone1@shakespeare.lit", Some("burn"));
        assert_eq!(
            sent.to_xml(),
            "<x xmlns='http://jabber.org/protocol/muc#user'><invite from='crone1@shakespeare.lit'>\
             <reason>Hey</reason><continue thread='t'/></invite><password>burn</password></x>"
        );
        assert_eq!(parse("<invite/>"), Err(Error));
        assert_eq!(parse("<item/>"), Ok(None));
        assert!(matches!(
            parse("<decline to='crone1@shakespeare.lit'/>"),
            Ok(Some(Request::Decline(_)))
        ));
    }
}

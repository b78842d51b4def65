//! Rosters, subscription requests and shared groups.

use eider_xmpp::{Element, ns};

use super::{Outcome, Reader, non_empty, optional, standalone};
use crate::dump::Row;
use crate::erlang::{self, Term};
use crate::held::HeldRow;
use crate::record::{Contact, Kind, Owner, Record};
use crate::sink::Error;

impl Reader<'_> {
    pub(super) fn hold_contact(&mut self, row: &Row) -> Outcome {
        let host = self.host(row)?;
        let group = |column| Ok::<_, String>(format!("{host}/{}", row.text(column)?));
        match row.table() {
            "sr_group" => {
                let values = [host, row.text("name")?, row.text("opts")?];
                return self.hold(row, &group("name")?, &values);
            }
            "sr_user" => return self.hold(row, &group("grp")?, &[row.text("jid")?]),
            _ => {}
        }
        let (user, jid) = (row.text("username")?, row.text("jid")?);
        let key = format!("{user}@{host}/{jid}");
        if row.table() == "rostergroups" {
            return self.hold(row, &key, &[row.text("grp")?]);
        }
        let approved = if row.boolean("approved")? { "yes" } else { "" };
        let (name, status) = (optional(row, "nick")?, optional(row, "askmessage")?);
        let subscription = match row.text("subscription")?.trim() {
            "" => "N",
            letter => letter,
        };
        let ask = optional(row, "ask")?;
        let values = [host, user, jid, name, subscription, ask, status, approved];
        self.hold(row, &key, &values)
    }

    pub(super) fn contacts(&mut self) -> Result<(), Error> {
        self.each_held("rosterusers", Kind::Contact, Self::contact)
    }

    fn contact(&mut self, row: &HeldRow) -> Outcome {
        let [host, user, jid, name, subscription, ask, status, approved] = row.values();
        let owner = Owner::account(user, host);
        if !matches!(subscription, "B" | "T" | "F" | "N") {
            return Err(format!("its subscription {subscription:?} is unknown").into());
        }
        if matches!(ask, "I" | "B") {
            let request = Record::Request {
                from: jid.to_owned(),
                xml: non_empty(status).map(|status| request(jid, &status)),
            };
            self.emit(&owner, request)?;
        }
        // Such a row only holds the request, and ejabberd does not show it in the roster.
        if (subscription, ask, approved) == ("N", "I", "") {
            return Ok(());
        }
        let groups = self.held.with_key("rostergroups", &row.key)?;
        let groups = groups.iter().flat_map(HeldRow::values::<1>);
        let contact = Contact {
            jid: jid.to_owned(),
            name: non_empty(name),
            groups: groups.map(str::to_owned).collect(),
            to: matches!(subscription, "B" | "T"),
            from: matches!(subscription, "B" | "F"),
            ask: matches!(ask, "O" | "B" | "S"),
            approved: !approved.is_empty(),
        };
        self.emit(&owner, Record::Contact(contact))
    }

    pub(super) fn shared_groups(&mut self) -> Result<(), Error> {
        self.each_held("sr_group", Kind::Group, Self::shared_group)
    }

    /// The members of Eider's groups see each other. In ejabberd they see the groups in `displayed_groups`.
    fn shared_group(&mut self, row: &HeldRow) -> Outcome {
        let [host, id, options] = row.values();
        let options = erlang::parse(options.as_bytes())?;
        let text = |name| options.property(name).and_then(Term::text);
        if [text("all_users"), text("online_users")].contains(&Some("true")) {
            return Err(format!("the group {id} has no fixed list of members").into());
        }
        let displayed = options.property("displayed_groups");
        let displayed = displayed.map(Term::elements).unwrap_or_default();
        if !displayed.iter().any(|group| group.text() == Some(id)) {
            return Err(format!("the members of the group {id} do not see each other").into());
        }
        if displayed.len() > 1 {
            self.warn(&format!("the group {id} no longer sees other groups"))?;
        }
        let mut members = Vec::new();
        for member in self.held.with_key("sr_user", &row.key)? {
            let [jid] = member.values();
            match jid.split_once('@') {
                Some((user, domain)) if domain == host => members.push(user.to_owned()),
                _ => {
                    let reason = format!("{jid} in the group {id} is not an account of its host");
                    self.settle(host, Kind::Group, Err(reason.into()))?;
                }
            }
        }
        let label = text("label").or(text("name")).and_then(non_empty);
        let name = label.unwrap_or_else(|| id.to_owned());
        // Groups with equal names would be merged, and their members would see each other.
        let label_key = format!("{host}/{name}");
        let is_taken = !self.held.with_key("group names", &label_key)?.is_empty();
        self.held.add("group names", &label_key, row.line, &[])?;
        let name = if is_taken {
            format!("{name} ({id})")
        } else {
            name
        };
        self.emit(&Owner::host(host), Record::Group { name, members })
    }
}

fn request(from: &str, status: &str) -> String {
    let presence = Element::new("presence", ns::CLIENT)
        .with_attr("from", from)
        .with_attr("type", "subscribe")
        .with_child(Element::new("status", ns::CLIENT).with_text(status));
    standalone(&presence)
}

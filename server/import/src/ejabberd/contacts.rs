//! Reads ejabberd's rosters and subscription requests. Rows are held until the end of the dump, and then joined with their
//! groups.
//!
//! The column `subscription` is B (both), T (to), F (from) or N (none). The column `ask` shows unanswered requests: I (incoming),
//! O or S (outgoing), or B (both).

use eider_xmpp::{Element, ns};

use super::{Outcome, Reader, non_empty, optional, standalone};
use crate::dump::Row;
use crate::join_buffer::HeldRow;
use crate::record::{Contact, Kind, Owner, Record};
use crate::sink::Error;

impl Reader<'_> {
    pub(super) fn hold_contact(&mut self, row: &Row) -> Outcome {
        let host = self.host(row)?;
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
}

fn request(from: &str, status: &str) -> String {
    let presence = Element::new("presence", ns::CLIENT)
        .with_attr("from", from)
        .with_attr("type", "subscribe")
        .with_child(Element::new("status", ns::CLIENT).with_text(status));
    standalone(&presence)
}

//! Reads Openfire's rosters, shared groups and privacy lists.

use eider_xmpp::Element;

use super::{Outcome, Reader, non_empty, optional, parse, standalone};
use crate::dump::Row;
use crate::record::{Contact, Kind, Owner, Record, Viewers};

impl Reader<'_> {
    /// Reads a row of `ofRoster`. `ask` is 0 if the user's own subscription request is unanswered, and `recv` is 1 if the
    /// contact's is. Both are -1 without a request.
    pub(super) fn contact(&mut self, row: &Row) -> Outcome {
        let (owner, jid) = (self.user(row)?, row.text("jid")?);
        let (to, from) = match row.integer("sub")? {
            0 => (false, false),
            1 => (true, false),
            2 => (false, true),
            3 => (true, true),
            other => return Err(format!("its subscription {other} is unknown").into()),
        };
        let contact = Contact {
            jid: jid.to_owned(),
            name: non_empty(optional(row, "nick")?),
            groups: self.held_values("ofrostergroups", row.text("rosterid")?)?,
            to,
            from,
            ask: row.integer("ask")? == 0,
            approved: false,
        };
        if row.integer("recv")? == 1 && !from {
            let request = Record::Request {
                from: jid.to_owned(),
                xml: parse(optional(row, "stanza")?)
                    .ok()
                    .as_ref()
                    .map(standalone),
            };
            self.emit(&owner, request)?;
            // Openfire keeps a non-contact's subscription request in a hidden roster item.
            if !to && !contact.ask && contact.name.is_none() && contact.groups.is_empty() {
                return Ok(());
            }
        }
        self.emit(&owner, Record::Contact(contact))
    }

    pub(super) fn group(&mut self, row: &Row) -> Outcome {
        let group = row.text("groupname")?;
        let property = |name: &str| {
            let values = self.held_values("ofgroupprop", &format!("{group}\nsharedRoster.{name}"));
            values.map(|values| values.concat())
        };
        let (shown, others) = (property("showInRoster")?, property("groupList")?);
        let mut name = property("displayName")?;
        if !matches!(shown.as_str(), "onlyGroup" | "everybody") {
            return Err(format!("the group {group} is not shared in rosters").into());
        }
        let others = others
            .split(',')
            .map(str::trim)
            .filter(|other| !other.is_empty() && *other != group);
        let viewers = Viewers {
            id: group.to_owned(),
            groups: others.map(str::to_owned).collect(),
            everybody: shown == "everybody",
        };
        // Groups with the same name would be merged, and their members would see each other. So use the unique name instead.
        if name.is_empty() || !self.held_values("group names", &name)?.is_empty() {
            group.clone_into(&mut name);
        }
        if !self.held_values("group names", &name)?.is_empty() {
            return Err(format!("another group is displayed as {name}").into());
        }
        self.held.add("group names", &name, 0, &[])?;
        let mut members = Vec::new();
        for member in self.held_values("ofgroupuser", group)? {
            match self.local(&member) {
                Some(account) => members.push(account.name),
                None if !member.contains('@') => members.push(member),
                None => self.skip(
                    Kind::Other,
                    &format!("{member} in the group {group} is on another server"),
                )?,
            }
        }
        // An administrator of the group may also be listed as a member.
        members.sort();
        members.dedup();
        self.emit(
            &Owner::host(&self.host),
            Record::Group {
                name,
                members,
                viewers,
            },
        )
    }

    /// Reads a privacy list. If it is the default list and only denies JIDs, it becomes the block list.
    pub(super) fn privacy_list(&mut self, row: &Row) -> Outcome {
        let (owner, list) = (self.user(row)?, parse(row.text("list")?)?);
        let is_default = row.boolean("isdefault")?;
        let blocked = |item: &Element| {
            let rule = (item.attr("type"), item.attr("action"), item.first_child());
            let jid = item.attr("value").map(str::to_owned);
            jid.filter(|_| matches!(rule, (Some("jid"), Some("deny"), None)))
        };
        if is_default && let Some(jids) = list.children().map(blocked).collect::<Option<Vec<_>>>() {
            return jids
                .into_iter()
                .try_for_each(|jid| self.emit(&owner, Record::Blocked { jid }));
        }
        let record = Record::PrivacyList {
            name: row.text("name")?.to_owned(),
            is_default,
            xml: standalone(&list),
        };
        self.emit(&owner, record)
    }
}

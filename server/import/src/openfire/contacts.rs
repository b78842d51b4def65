//! Reads Openfire's rosters, shared groups and privacy lists.
//!
//! The dump is read twice, and these functions run in the second pass, each for one row. The first pass has saved the rows of
//! related tables in `held`, a temporary database. `held_values(table, key)` returns one column of the saved rows with that key:
//! the group names of a roster item (`ofrostergroups`), the value of a group's property (`ofgroupprop`), or a group's members
//! (`ofgroupuser`). A key that consists of two columns has a newline between them.
//!
//! An error that is made from a text skips only the current row, and the text is reported as the reason.

use eider_xmpp::Element;

use super::{Outcome, Reader, non_empty, optional, parse, standalone};
use crate::Error;
use crate::dump::Row;
use crate::group_rooms::Group;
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
            // `standalone` serialises the stored stanza with its namespace. If the stanza is missing or invalid, the request is
            // imported without it.
            let request = Record::Request {
                from: jid.to_owned(),
                xml: parse(optional(row, "stanza")?)
                    .ok()
                    .as_ref()
                    .map(standalone),
            };
            self.emit(&owner, request)?;
            // Openfire keeps a non-contact's subscription request in a hidden roster item. An item with nothing but the request
            // is therefore not imported as a contact.
            if !to && !contact.ask && contact.name.is_none() && contact.groups.is_empty() {
                return Ok(());
            }
        }
        self.emit(&owner, Record::Contact(contact))
    }

    /// Reads a row of `ofGroup`. Only a group that is shared in rosters is imported.
    ///
    /// Three properties that begin with `sharedRoster.` describe the sharing. `showInRoster` is `everybody`, or `onlyGroup` if
    /// only the group's own members and those of the groups in `groupList` see it. `displayName` is its name in rosters. That
    /// name need not be unique, unlike `groupname`, by which `groupList` refers to groups.
    pub(super) fn group(&mut self, row: &Row) -> Outcome {
        let group = row.text("groupname")?;
        let property = |name: &str| {
            let values = self.held_values("ofgroupprop", &format!("{group}\nsharedRoster.{name}"));
            values.map(|values| values.concat())
        };
        let (shown, others) = (property("showInRoster")?, property("groupList")?);
        let mut name = property("displayName")?;
        if !self.is_shared(group)? {
            let reason = format!("the group {group} is not shared in rosters");
            let place = self.place();
            return Ok(self.sink.omit(place, &self.host, Kind::Group, &reason)?);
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
        // Eider would merge groups with the same name, and their members would see each other. So if an earlier group has taken
        // the display name, use the unique `groupname` instead. "group names" is no table of Openfire: it is the set of names
        // that are taken so far, stored in `held` as keys without values.
        if name.is_empty() || !self.held_values("group names", &name)?.is_empty() {
            group.clone_into(&mut name);
        }
        if !self.held_values("group names", &name)?.is_empty() {
            return Err(format!("another group is displayed as {name}").into());
        }
        self.held.add("group names", &name, 0, &[])?;
        let mut members = Vec::new();
        for member in self.held_values("ofgroupuser", group)? {
            // A member is listed by its JID or, if it is a local user, by its user name alone. `local` recognises a local JID.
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
        let room = self.room_of_group(group)?.map(|(_, address)| address);
        let imported = Group {
            place: self.place(),
            host: self.host.clone(),
            name: name.clone(),
            members: members.clone(),
            room: room.clone(),
        };
        self.groups.insert(group.to_owned(), imported);
        self.emit(
            &Owner::host(&self.host),
            Record::Group {
                name,
                members,
                viewers,
                room,
            },
        )
    }

    /// Whether a group is shown in rosters, and so becomes a shared group.
    pub(super) fn is_shared(&self, group: &str) -> Result<bool, Error> {
        let shown = self.held_values(
            "ofgroupprop",
            &format!("{group}\nsharedRoster.showInRoster"),
        )?;
        Ok(matches!(shown.concat().as_str(), "onlyGroup" | "everybody"))
    }

    /// Reads a privacy list (XEP-0016). If it is the default list and only denies JIDs, it becomes the block list.
    pub(super) fn privacy_list(&mut self, row: &Row) -> Outcome {
        let (owner, list) = (self.user(row)?, parse(row.text("list")?)?);
        let is_default = row.boolean("isdefault")?;
        // The JID that an item blocks entirely. An item with child elements applies only to some kinds of stanzas.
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

//! Reads ejabberd's shared roster groups. In Eider, a group's members always see each other. In ejabberd they see only the groups
//! in `displayed_groups`, so a group that is not displayed to its own members is skipped.

use std::collections::BTreeSet;

use super::{Failure, Outcome, Reader, non_empty};
use crate::dump::Row;
use crate::erlang::{self, Term};
use crate::join_buffer::HeldRow;
use crate::record::{Kind, Owner, Record, Viewers};
use crate::sink::Error;

/// The most members that a group can have on Eider.
const MEMBERS_MAX: usize = 2_000;

// Names of temporary tables in `JoinBuffer`. Under a group's key, `host/id`, they have a row for each group that displays it. The
// name says who sees it through that group: its own members, that other group (whose key is the row's value), or the whole host.
const SHOWN_TO_MEMBERS: &str = "shown to members";
const SHOWN_TO_OTHERS: &str = "shown to others";
const SHOWN_TO_ALL: &str = "shown to all";

impl Reader<'_> {
    /// Holds a member (`sr_user`) or a group (`sr_group`), and records to whom the groups in its `displayed_groups` are shown.
    pub(super) fn hold_group(&mut self, row: &Row) -> Outcome {
        let host = self.host(row)?;
        if row.table() == "sr_user" {
            let key = format!("{host}/{}", row.text("grp")?);
            return self.hold(row, &key, &[row.text("jid")?]);
        }
        let (id, text) = (row.text("name")?, row.text("opts")?);
        let options = erlang::parse(text.as_bytes())?;
        if options
            .elements()
            .iter()
            .any(|option| option.text() == Some("disabled"))
        {
            return self.omit_group(host, &format!("the group {id} is disabled"));
        }
        let has_everybody = is_on(&options, "all_users") || is_on(&options, "online_users");
        let displayed = options.property("displayed_groups").map(Term::elements);
        for shown in displayed.unwrap_or_default().iter().filter_map(Term::text) {
            let (shown, shown_host) = shown.split_once('@').unwrap_or((shown, host));
            let key = format!("{shown_host}/{shown}");
            if shown_host == host && (shown == id || has_everybody) {
                self.held.add(SHOWN_TO_MEMBERS, &key, self.line, &[])?;
            }
            if shown_host == host && has_everybody {
                self.held.add(SHOWN_TO_ALL, &key, self.line, &[])?;
            } else if (shown, shown_host) != (id, host) {
                self.held
                    .add(SHOWN_TO_OTHERS, &key, self.line, &[&format!("{host}/{id}")])?;
            }
        }
        self.hold(row, &format!("{host}/{id}"), &[host, id, text])
    }

    pub(super) fn shared_groups(&mut self) -> Result<(), Error> {
        let held = self.held;
        held.each("sr_group", None, &mut |row| {
            self.line = row.line;
            let outcome = self.shared_group(&row);
            // An unread group may have any account of the host as a member.
            let [host] = row.values();
            self.report_outcome(&Owner::host(host), Kind::Group, outcome)
        })
    }

    fn shared_group(&mut self, row: &HeldRow) -> Outcome {
        let [host, id, options] = row.values();
        let options = erlang::parse(options.as_bytes())?;
        if self.held.with_key(SHOWN_TO_MEMBERS, &row.key)?.is_empty() {
            let reason = format!("the members of the group {id} do not see each other");
            return self.omit_group(host, &reason);
        }
        let members = if is_on(&options, "all_users") {
            self.all_accounts(host, id)?
        } else if is_on(&options, "online_users") {
            let reason = format!("the group {id} has no fixed list of members");
            return self.omit_group(host, &reason);
        } else {
            self.listed_members(row)?
        };
        let text = |name| options.property(name).and_then(Term::text);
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
        let others = self.held.with_key(SHOWN_TO_OTHERS, &row.key)?;
        let viewers = Viewers {
            id: row.key.clone(),
            groups: others
                .iter()
                .map(|other| other.values::<1>()[0].to_owned())
                .collect(),
            everybody: !self.held.with_key(SHOWN_TO_ALL, &row.key)?.is_empty(),
        };
        self.emit(
            &Owner::host(host),
            Record::Group {
                name,
                members,
                viewers,
                room: None,
            },
        )
    }

    fn omit_group(&mut self, host: &str, reason: &str) -> Outcome {
        Ok(self.sink.omit(self.place(), host, Kind::Group, reason)?)
    }

    /// The members of a group with `@all@`: all accounts of the host, without the duplicates from accounts with several rows.
    fn all_accounts(&mut self, host: &str, id: &str) -> Result<Vec<String>, Failure> {
        let mut names = BTreeSet::new();
        self.held.each("users", Some(host), &mut |account| {
            if names.len() <= MEMBERS_MAX {
                names.extend(account.values::<1>().map(str::to_owned));
            }
            Ok(())
        })?;
        if names.is_empty() {
            return Err(
                format!("the group {id} is for all accounts, and this file has none").into(),
            );
        }
        if names.len() > MEMBERS_MAX {
            return Err(format!("the group {id} has more than {MEMBERS_MAX} members").into());
        }
        self.warn(&format!(
            "the group {id} gets all imported accounts; new accounts do not join it automatically"
        ))?;
        Ok(names.into_iter().collect())
    }

    fn listed_members(&mut self, group: &HeldRow) -> Result<Vec<String>, Error> {
        let [host, id] = group.values();
        let mut members = Vec::new();
        for member in self.held.with_key("sr_user", &group.key)? {
            let [jid] = member.values();
            match jid.split_once('@') {
                Some((user, domain)) if domain == host => members.push(user.to_owned()),
                _ => {
                    let reason = format!("{jid} in the group {id} is not an account of its host");
                    self.sink.omit(self.place(), host, Kind::Group, &reason)?;
                }
            }
        }
        Ok(members)
    }
}

fn is_on(options: &Term, name: &str) -> bool {
    options.property(name).and_then(Term::text) == Some("true")
}

//! Compares the declared state with the stored one, without any I/O, and returns the operations that remove the difference.

mod accounts;
mod groups;
mod rooms;
#[cfg(test)]
mod tests;
mod tokens;

use std::collections::BTreeMap;
use std::fmt;

use eider_config::{Config, Secret};
use eider_storage::{AccountSource, NamedBy};

use super::stored::{Holder, Person, Stored, StoredRoom, parts};
use crate::operations::declared::{ConfigChanges, Conflict, PlannedChange};
use crate::operations::{Operation, Request};
use crate::protocol::Failure;

/// The most addresses that one line names.
const NAMES_SHOWN: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Token,
    Account,
    Group,
    Room,
}

impl Kind {
    /// The order of a plan. A token that was taken out must not wait, and the others depend on those before them.
    pub const ALL: [Kind; 4] = [Kind::Token, Kind::Account, Kind::Group, Kind::Room];
}

/// Names one declaration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub kind: Kind,
    pub name: String,
}

impl Entry {
    fn new(kind: Kind, name: &str) -> Entry {
        let name = name.to_owned();
        Entry { kind, name }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = ["token", "account", "group", "room"][self.kind as usize];
        write!(f, "{kind} {}", self.name)
    }
}

/// The entries whose last operation has failed.
pub(crate) type Failures = BTreeMap<Entry, Failure>;

#[derive(Debug)]
pub(crate) enum Action {
    /// An operation, and its description for people.
    Run(Request, String),
    /// Records that the account or room that has this name now is the declared one, or that it is gone.
    Claim(Entry),
    /// Records that the entry's account or room has been given this password.
    RememberPassword(Secret),
}

/// If a step fails, the later ones of its entry are skipped.
#[derive(Debug)]
pub(crate) struct Step {
    pub entry: Entry,
    pub action: Action,
}

#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub steps: Vec<Step>,
    pub conflicts: Vec<Conflict>,
}

impl Plan {
    /// The plan for people, without the steps that only keep records.
    pub fn describe(self) -> ConfigChanges {
        let change = |step: Step| match step.action {
            Action::Run(request, what) => Some(PlannedChange {
                entry: step.entry.to_string(),
                operation: request.declaration().name.to_owned(),
                what,
            }),
            Action::Claim(_) | Action::RememberPassword(_) => None,
        };
        ConfigChanges {
            changes: self.steps.into_iter().filter_map(change).collect(),
            conflicts: self.conflicts,
        }
    }
}

/// Plans all entries, as if each step succeeds. An entry among `failures` becomes a conflict, and nothing depends on it.
pub(crate) fn plan(config: &Config, stored: &Stored, failures: &Failures) -> Plan {
    let mut planner = Planner {
        config,
        stored,
        failures,
        plan: Plan::default(),
        accounts: BTreeMap::new(),
        group_rooms: BTreeMap::new(),
    };
    planner.tokens();
    planner.accounts();
    planner.groups();
    planner.rooms();

    for (entry, failure) in failures {
        let retry = "remove the cause; the server tries again by itself";
        let cure = failure.hint.as_deref().unwrap_or(retry);
        planner.conflict(entry, format!("the last attempt failed: {failure}"), cure);
    }
    planner.plan
}

/// Why somebody on a member list is not added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Refusal {
    /// Whoever registers the name later would inherit the membership.
    NoAccount,
    SelfRegistered,
    /// It is older than the records of who has chosen a name, so it does not get a rank in a room.
    UnknownOrigin,
    Disabled,
    Banned,
}

type Refused = BTreeMap<Refusal, Vec<String>>;

struct Planner<'a> {
    config: &'a Config,
    stored: &'a Stored,
    failures: &'a Failures,
    plan: Plan,
    /// For each declared account, why member lists cannot add it, if they cannot.
    accounts: BTreeMap<&'a str, Option<Refusal>>,
    /// The rooms that the steps of groups create.
    group_rooms: BTreeMap<&'a str, StoredRoom>,
}

impl Planner<'_> {
    fn step(&mut self, entry: &Entry, action: Action) {
        if !self.failures.contains_key(entry) {
            let entry = entry.clone();
            self.plan.steps.push(Step { entry, action });
        }
    }

    /// Adds an operation. `verb` and `details` describe it, and must not contain a secret.
    fn run(&mut self, entry: &Entry, verb: &str, details: &[String], operation: impl Operation) {
        let what = match details {
            [] => format!("{verb} {entry}"),
            _ => format!("{verb} {entry}: {}", shortened(details)),
        };
        self.step(entry, Action::Run(Request::new(operation), what));
    }

    fn conflict(&mut self, entry: &Entry, what: impl Into<String>, cure: impl Into<String>) {
        self.plan.conflicts.push(Conflict {
            entry: entry.to_string(),
            what: what.into(),
            cure: cure.into(),
        });
    }

    /// A restore has made the declared password unusable. It may have been replaced because it had leaked, so it is not set again.
    fn report_void_password(&mut self, entry: &Entry) {
        let what = "its password does not work, because it was replaced after the restored backup";
        self.conflict(entry, what, "declare a new password");
    }

    /// Why a list cannot give this address an affiliation, apart from bans. A group's list gives `member`.
    fn refusal(&self, jid: &str, affiliation: &str) -> Option<Refusal> {
        if let Some(refusal) = self.accounts.get(jid) {
            return *refusal;
        }
        // Nothing is known about the users of other servers.
        self.config.host(parts(jid).1)?;
        let Some(Person { status, named_by }) = self.stored.people.get(jid) else {
            return Some(Refusal::NoAccount);
        };
        if status.disabled_by.is_some() {
            return Some(Refusal::Disabled);
        }
        match named_by {
            _ if status.source != AccountSource::Local => None,
            NamedBy::User => Some(Refusal::SelfRegistered),
            NamedBy::Unknown if affiliation != "member" => Some(Refusal::UnknownOrigin),
            NamedBy::Unknown | NamedBy::Administrator => None,
        }
    }

    fn report_refused(&mut self, entry: &Entry, refused: Refused) {
        let adopt = "if it is the right person, declare the account with `adopt = true`";
        for (refusal, people) in refused {
            let (why, cure) = match refusal {
                Refusal::NoAccount => (
                    "no such account",
                    "declare the account, or run `eider user add ADDRESS`".to_owned(),
                ),
                Refusal::SelfRegistered => ("self-registered", adopt.to_owned()),
                Refusal::UnknownOrigin => (
                    "imported or older than version 0.7.0, and may be self-registered",
                    adopt.to_owned(),
                ),
                Refusal::Disabled => ("disabled", "run `eider user enable ADDRESS`".to_owned()),
                Refusal::Banned => (
                    "banned",
                    format!("run `eider room set {} --member ADDRESS`", entry.name),
                ),
            };
            let what = format!("not added ({why}): {}", shortened(&people));
            let cure = format!("{cure}; or take the address off the list");
            self.conflict(entry, what, cure);
        }
    }

    fn room_holder(&self, room: &str) -> Holder<StoredRoom> {
        match self.group_rooms.get(room) {
            Some(new) => Holder::Exists(new.clone()),
            None => self
                .stored
                .rooms
                .get(room)
                .cloned()
                .unwrap_or(Holder::Nothing),
        }
    }
}

fn shortened(items: &[String]) -> String {
    let shown = items[..items.len().min(NAMES_SHOWN)].join(", ");
    match items.len().saturating_sub(NAMES_SHOWN) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

//! The names of API tokens and hooks. Each host has its own namespace, and so has the server as a whole.
//!
//! Stored names are unique on the server. If another owner has the name already, `@` and the host are appended to it.

use std::collections::HashMap;

use crate::protocol::{Failure, FailureKind};

/// The stored name of a token or a hook, and its owner.
#[derive(Clone, Copy)]
pub(crate) struct Name<'a> {
    stored: &'a str,
    /// The first of its hosts, or empty for the whole server.
    owner: &'a str,
}

impl<'a> Name<'a> {
    pub(crate) fn new(stored: &'a str, hosts: &'a [String]) -> Self {
        let owner = hosts.first().map_or("", String::as_str);
        Self { stored, owner }
    }

    /// The name that its creator chose.
    fn chosen(self) -> &'a str {
        self.stored.split('@').next().unwrap_or_default()
    }

    fn qualified(self) -> String {
        format!("{}@{}", self.chosen(), self.owner)
    }

    /// The name under which to store a new item, or `None` if its owner has one of this name.
    pub(crate) fn unique_among(self, all: &[Name<'_>]) -> Option<String> {
        let same = || all.iter().filter(|one| one.chosen() == self.stored);
        if same().any(|one| one.owner == self.owner) {
            None
        } else if same().next().is_some() {
            Some(self.qualified())
        } else {
            Some(self.stored.to_owned())
        }
    }
}

/// The names to show in a list. A host's item is `NAME@HOST` if the list has its name twice.
pub(crate) fn labels(all: &[Name<'_>]) -> Vec<String> {
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for one in all {
        *counts.entry(one.chosen()).or_default() += 1;
    }
    let label = |one: &Name<'_>| {
        if one.owner.is_empty() || counts[one.chosen()] == 1 {
            one.chosen().to_owned()
        } else {
            one.qualified()
        }
    };
    all.iter().map(label).collect()
}

/// The position of the item that `text` names. It fails if that could be the item of several hosts.
pub(crate) fn find(all: &[Name<'_>], text: &str) -> Result<Option<usize>, Failure> {
    let found = labels(all).iter().position(|label| label == text);
    let found = found.or_else(|| all.iter().position(|one| one.qualified() == text));
    if found.is_none() && all.iter().any(|one| one.chosen() == text) {
        let what = format!("several hosts use the name {text}");
        return Err(Failure::new(FailureKind::Usage, what).hint(format!("write {text}@HOST")));
    }
    Ok(found)
}

//! Decides with which of its join secrets a member writes, or that it must refuse them. Secrets are named by their digests.

use std::path::Path;

use eider_admin::member_record::JoinSecrets;
use serde::{Deserialize, Serialize};

/// The secret with which a member has last written. It tells a changed secret from one that has long been wrong.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct LastUse {
    in_use: Option<String>,
    /// Whether the member has run with secrets that cannot open the CA.
    was_mismatched: bool,
    /// Until when a founder waits for the other members, in Unix microseconds.
    pub switch_at: Option<i64>,
    /// The cluster in which the member has run. A recovery keeps this file, and creates another cluster.
    pub cluster: Option<[u8; 16]>,
}

impl LastUse {
    pub const NEW_MEMBER: LastUse = LastUse {
        in_use: None,
        was_mismatched: false,
        switch_at: None,
        cluster: None,
    };

    pub fn of(report: &JoinSecrets, before: Option<&LastUse>, cluster: [u8; 16]) -> LastUse {
        let switch_at = match before {
            Some(before) if report.awaits_members => before.switch_at,
            _ => None,
        };
        LastUse {
            switch_at,
            cluster: Some(cluster),
            in_use: Some(report.in_use.clone()),
            was_mismatched: report.authority.is_none(),
        }
    }

    /// `None` after an upgrade from 0.6.0, which has no such file.
    pub fn read(file: &Path) -> Option<LastUse> {
        serde_json::from_slice(&std::fs::read(file).ok()?).ok()
    }

    pub fn write(&self, file: &Path) -> Result<(), eider_tls::Error> {
        let json = serde_json::to_vec(self).expect("plain values");
        eider_tls::local::write(file, json, 0o600)
    }
}

/// Completes "cluster.join_secret …".
#[derive(Debug, PartialEq, thiserror::Error)]
pub(super) enum Refusal {
    #[error(
        "cannot open the cluster's CA. To change the secret, list the new one and then the old one on every member, each on its \
         own line, until `eider check` says that the old one can go. If the old secret is lost, stop all members and run \
         `eider cluster recover` on one"
    )]
    CannotOpen,
    #[error("lacks the secret that other members use. Copy the option from one of them")]
    NotInUse,
}

/// The secret with which to write. `authority` is the one of `listed` that opens the CA. `others` are the other members' reports.
pub(super) fn choose(
    listed: &[String],
    authority: Option<&String>,
    last_use: Option<&LastUse>,
    others: &[Option<JoinSecrets>],
    awaits_members: bool,
) -> Result<String, Refusal> {
    let kept = match last_use {
        Some(last) => last.in_use.as_ref().filter(|last| listed.contains(last)),
        None => authority.or(listed.first()),
    };
    // A cluster that 0.6.0 has left with the wrong secret must keep running until it is repaired.
    let was_mismatched = last_use.is_none_or(|last| last.was_mismatched);
    let usable = match authority {
        Some(authority) => kept.unwrap_or(authority),
        None if was_mismatched => kept.ok_or(Refusal::CannotOpen)?,
        None => return Err(Refusal::CannotOpen),
    };
    let mut in_use = others.iter().flatten().map(|other| &other.in_use);
    if kept.is_none() && in_use.any(|secret| !listed.contains(secret)) {
        return Err(Refusal::NotInUse);
    }

    let agrees = |other: &Option<JoinSecrets>| {
        other
            .as_ref()
            .is_some_and(|other| other.listed.first() == listed.first() && !other.awaits_members)
    };
    let chosen = if !awaits_members && others.iter().all(agrees) {
        &listed[0]
    } else {
        usable
    };
    Ok(chosen.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    /// The choice of a member that lists `listed`, in a cluster whose CA is encrypted with `old`. Each other member lists its
    /// secrets and uses the last of them; an empty text is a member without a report.
    fn chosen(listed: &str, last_use: Option<LastUse>, others: &[&str]) -> Result<String, Refusal> {
        let listed = list(listed);
        let report = |text: &&str| {
            let listed = list(text);
            let in_use = listed.last().unwrap().clone();
            (!text.is_empty()).then(|| JoinSecrets {
                listed,
                in_use,
                ..JoinSecrets::default()
            })
        };
        let others: Vec<_> = others.iter().map(report).collect();
        let authority = listed.iter().find(|secret| *secret == "old");
        choose(&listed, authority, last_use.as_ref(), &others, false)
    }

    fn used(secret: &str, was_mismatched: bool) -> Option<LastUse> {
        Some(LastUse {
            in_use: Some(secret.to_owned()),
            was_mismatched,
            ..LastUse::NEW_MEMBER
        })
    }

    #[test]
    fn the_new_secret_writes_once_all_members_list_it_first() {
        for (others, expected) in [
            (["new old", "new old"], "new"),
            (["new old", "old"], "old"),
            (["new old", "old new"], "old"),
            (["new old", ""], "old"),
        ] {
            assert_eq!(
                chosen("new old", used("old", false), &others).unwrap(),
                expected
            );
        }
        // A member that has switched does not go back when another restarts.
        assert_eq!(chosen("new old", used("new", false), &[""]).unwrap(), "new");
    }

    #[test]
    fn nobody_switches_while_a_founder_awaits_members() {
        let (listed, new_member) = (list("new old"), Some(&LastUse::NEW_MEMBER));
        let founder = JoinSecrets {
            listed: listed.clone(),
            in_use: "old".to_owned(),
            awaits_members: true,
            ..JoinSecrets::default()
        };
        let choice = |others, awaits| choose(&listed, listed.last(), new_member, others, awaits);
        let others = [Some(founder)];
        assert_eq!(choice(&[], true).unwrap(), "old");
        assert_eq!(choice(&others, false).unwrap(), "old");
        assert_eq!(choice(&[], false).unwrap(), "new");
    }

    #[test]
    fn a_secret_that_is_still_needed_cannot_be_dropped() {
        for last_use in [
            used("old", false),
            used("new", false),
            Some(LastUse::NEW_MEMBER),
        ] {
            assert_eq!(
                chosen("new", last_use, &["new old"]),
                Err(Refusal::CannotOpen)
            );
        }
        assert_eq!(
            chosen("old", used("new", false), &["new"]),
            Err(Refusal::NotInUse)
        );
        assert_eq!(
            chosen("old", used("old", false), &["new old"]).unwrap(),
            "old"
        );
    }

    #[test]
    fn a_secret_that_was_wrong_before_keeps_working_until_it_is_repaired() {
        assert_eq!(chosen("wrong", None, &[""]).unwrap(), "wrong");
        assert_eq!(
            chosen("wrong", used("wrong", true), &["wrong"]).unwrap(),
            "wrong"
        );
        assert_eq!(
            chosen("wrong old", used("wrong", true), &["wrong", ""]).unwrap(),
            "wrong"
        );
        assert_eq!(
            chosen("third", used("wrong", true), &["wrong"]),
            Err(Refusal::CannotOpen)
        );
    }
}

//! RFC 6066 §3: selects the certificate to present for a name if several cover it. The server and `eider check` share this
//! code, so they always agree.

use std::collections::HashMap;
use std::time::SystemTime;

/// A certificate's source, in ascending order of preference. The operator's own files win.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// The local CA.
    Local,
    /// A public CA, through ACME.
    Ordered,
    /// A file of the certificate directory.
    File,
}

impl Origin {
    /// The name that administrators see.
    pub fn as_str(self) -> &'static str {
        match self {
            Origin::Local => "local",
            Origin::Ordered => "ordered",
            Origin::File => "file",
        }
    }
}

/// A certificate's rank among those for one name. The highest is presented. Fields are compared in the order of declaration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    pub is_valid: bool,
    pub origin: Origin,
    /// A newer certificate wins, even if a forgotten one expires later.
    pub not_before: SystemTime,
    /// Whether its files are named `HOST.pem`, `HOST.crt` and `HOST.key`, or `HOST/fullchain.pem` and `HOST/privkey.pem`.
    pub has_preferred_name: bool,
    pub not_after: SystemTime,
}

/// The certificates to choose from, by their names.
#[derive(Debug)]
pub struct Choice<T> {
    /// The best certificate for each name in ASCII form. Keys that start with `*.` are wildcards.
    by_name: HashMap<String, (Rank, T)>,
}

impl<T> Default for Choice<T> {
    fn default() -> Self {
        Choice {
            by_name: HashMap::new(),
        }
    }
}

impl<T: Clone> Choice<T> {
    /// Adds a certificate for these names. If two have the same rank, the earlier one stays.
    pub fn offer(&mut self, names: &[String], rank: Rank, certificate: &T) {
        for name in names {
            let best = self.by_name.get(name);
            if best.is_none_or(|(best, _)| *best < rank) {
                self.by_name
                    .insert(name.clone(), (rank, certificate.clone()));
            }
        }
    }

    /// The certificate for a name in ASCII form: an exact match, or else a wildcard (RFC 9525 §6.3). A valid wildcard is
    /// preferred to an invalid exact match.
    pub fn find(&self, name: &str) -> Option<&(Rank, T)> {
        let exact = self.by_name.get(name);
        if exact.is_some_and(|(rank, _)| rank.is_valid) {
            return exact;
        }
        let parent = name.split_once('.').map(|(_, parent)| parent);
        let wildcard = parent.and_then(|parent| self.by_name.get(&format!("*.{parent}")));
        wildcard
            .filter(|(rank, _)| rank.is_valid || exact.is_none())
            .or(exact)
    }
}

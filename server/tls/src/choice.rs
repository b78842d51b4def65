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
    /// The word for it.
    pub fn as_str(self) -> &'static str {
        match self {
            Origin::Local => "local",
            Origin::Ordered => "ordered",
            Origin::File => "file",
        }
    }
}

/// A certificate's rank among those for one name. The highest is presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Worth {
    pub is_valid: bool,
    pub origin: Origin,
    /// A newer certificate wins, even if a forgotten one expires later.
    pub not_before: SystemTime,
    /// Whether its files have one of the preferred names in the option reference.
    pub is_named: bool,
    pub not_after: SystemTime,
}

/// The certificates to choose from, by their names.
#[derive(Debug)]
pub struct Choice<T> {
    /// In ASCII form; `*.` keys are wildcards.
    by_name: HashMap<String, (Worth, T)>,
}

impl<T> Default for Choice<T> {
    fn default() -> Self {
        Choice {
            by_name: HashMap::new(),
        }
    }
}

impl<T: Clone> Choice<T> {
    /// Adds a certificate; of two that are worth the same the earlier stays.
    pub fn offer(&mut self, names: &[String], worth: Worth, one: &T) {
        for name in names {
            let known = self.by_name.get(name);
            if known.is_none_or(|(known, _)| *known < worth) {
                self.by_name.insert(name.clone(), (worth, one.clone()));
            }
        }
    }

    /// The certificate for a name in ASCII form: an exact match, or else a wildcard (RFC 9525 §6.3). A valid wildcard is
    /// preferred to an invalid exact match.
    pub fn find(&self, name: &str) -> Option<&(Worth, T)> {
        let exact = self.by_name.get(name);
        if exact.is_some_and(|(worth, _)| worth.is_valid) {
            return exact;
        }
        let parent = name.split_once('.').map(|(_, parent)| parent);
        let wildcard = parent.and_then(|parent| self.by_name.get(&format!("*.{parent}")));
        wildcard
            .filter(|(worth, _)| worth.is_valid || exact.is_none())
            .or(exact)
    }
}

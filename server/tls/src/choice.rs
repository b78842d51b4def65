//! RFC 6066 §3: selects the certificate to present for a name if several cover it. The server and `eider check` share this
//! code, so they always agree.

use std::collections::HashMap;
use std::time::SystemTime;

/// Where a certificate is from; who puts one there himself wants it shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// The local authority.
    Local,
    /// A public authority, which was asked by this server.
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

/// Of two certificates for one name the greater is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Worth {
    pub is_valid: bool,
    pub origin: Origin,
    /// Who puts a new certificate there wants it shown, also where one that was forgotten there ends later.
    pub not_before: SystemTime,
    /// Whether its files are named as the option reference names them first.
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

    /// What is shown for a name in ASCII form: the certificate that has it, else the one with a wildcard for its first
    /// label (RFC 9525 §6.3). One that clients refuse gives way to one that they take.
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

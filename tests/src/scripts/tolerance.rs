//! The differences from a script that are not held against another server. The default allows none.
//!
//! An entry describes the beginning of an element (`<text xmlns='…'`) or of an attribute (`item@jid=`), and may contain `{any}`.

use super::pattern::{Values, fits};
use super::xml::Node;
use serde::Deserialize;

/// The table `tolerance` of `tests/scripts/compare.toml`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tolerance {
    /// Elements and attributes that the script does not mention are accepted, except these. `None` accepts none.
    significant: Option<Vec<String>>,
    /// What a script expects, but a server may omit or write differently.
    optional: Vec<String>,
    /// Values with the same meaning.
    synonyms: Vec<Vec<String>>,
}

impl Tolerance {
    /// Whether this unexpected element is harmless.
    pub fn allows_element(&self, node: &Node) -> bool {
        let significant = self.significant.as_deref();
        significant.is_some_and(|entries| !describes(entries, &node.to_string()))
    }

    /// Whether this unexpected attribute is harmless.
    pub fn allows_attribute(&self, node: &Node, key: &str, value: &str) -> bool {
        let significant = self.significant.as_deref();
        significant.is_some_and(|entries| !describes(entries, &attribute(node, key, value)))
    }

    /// Whether this expected element is optional.
    pub fn waives_element(&self, node: &Node) -> bool {
        !self.optional.is_empty() && describes(&self.optional, &node.to_string())
    }

    /// Whether this expected attribute is optional.
    pub fn waives_attribute(&self, node: &Node, key: &str, value: &str) -> bool {
        !self.optional.is_empty() && describes(&self.optional, &attribute(node, key, value))
    }

    /// Whether two values are synonyms.
    pub fn equates(&self, one: &str, other: &str) -> bool {
        let mut groups = self.synonyms.iter();
        groups.any(|group| {
            group.iter().any(|word| word == one) && group.iter().any(|word| word == other)
        })
    }
}

fn attribute(node: &Node, key: &str, value: &str) -> String {
    format!("{}@{key}={value}", node.name)
}

fn describes(entries: &[String], text: &str) -> bool {
    let mut patterns = entries.iter().map(|entry| format!("{entry}{{any}}"));
    patterns.any(|pattern| fits(&pattern, text, &mut Values::new()))
}

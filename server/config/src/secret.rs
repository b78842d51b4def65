//! The type of secret options, such as connection strings that contain a password. It keeps them out of logs and output.

use std::fmt;

use eider_aws::secrets::REFERENCE;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::schema::{Describe, Shape};

/// The placeholder that is printed instead of a secret.
pub const HIDDEN: &str = "(secret)";

/// A secret text. Printing, logging and serialising it shows [`HIDDEN`].
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Whether this is an `aws-secret:` reference that was not resolved, because `Sources::secrets` excludes it.
    pub(crate) fn is_reference(&self) -> bool {
        self.0.starts_with(REFERENCE)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The secret in clear text.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(HIDDEN)
    }
}

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self)
    }
}

impl Describe for Secret {
    fn shape() -> Shape {
        Shape::Secret
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_never_shown() {
        let secret = Secret::new("postgres://eider:hunter2@db/eider");
        assert!(!format!("{secret:?}").contains("hunter2"));
        assert!(!serde_json::to_string(&secret).unwrap().contains("hunter2"));
        assert!(secret.reveal().contains("hunter2"));
    }
}

//! The record that each cluster member publishes about itself. The other members read it, and so do `eider cluster status` and
//! `eider check` on any member.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use eider_net::calls::Endpoint;
use serde::{Deserialize, Serialize};

/// The format version, stored in the record's first byte. JSON follows. Members ignore fields that they do not know, so the
/// version changes only if an older member would misread the record.
const FORMAT: u8 = 1;

/// A member's version, configuration digests, certificates, clock offset and health, as it reports them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct MemberDetails {
    /// The version of its binary.
    #[schema(required = false)]
    pub version: String,
    /// A digest of each section of its configuration, without the options that are specific to one machine.
    #[serde(default)]
    pub configuration: BTreeMap<String, String>,
    /// The certificate that it presents for each host, except those from the cluster's local CA.
    #[serde(default)]
    pub certificates: BTreeMap<String, Certificate>,
    /// Its clock offset; null until it has been measured.
    #[serde(default)]
    pub clock: Option<Clock>,
    /// The members that are up, but that it cannot reach.
    #[serde(default)]
    pub unheard: BTreeSet<String>,
    /// Why it is not ready, for example because it cannot store messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub degraded: Option<String>,
    /// Its built-in STUN and TURN server, unless it is stopping.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turn: Option<Endpoint>,
    /// Its settings and capabilities for sharing the load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<Part>,
    /// The names of the archive databases in its configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_databases: Option<Vec<String>>,
    /// The state of its join secrets. Version 0.6.0 reports none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join_secrets: Option<JoinSecrets>,
}

/// What a member reports about its join secrets. Each is named by a digest.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct JoinSecrets {
    /// The secrets in its configuration, the new one first.
    pub listed: Vec<String>,
    /// The one with which it encrypts and issues tokens.
    pub in_use: String,
    /// The one that opens the cluster's CA, if any does.
    pub authority: Option<String>,
    /// Whether it has just created the cluster, and delays the switch to the new secret so that others can join with the old one.
    #[serde(default)]
    pub awaits_members: bool,
    /// Set once only logins can depend on the second secret.
    pub old_logins: Option<OldLogins>,
}

/// The logins that may depend on the old join secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OldLogins {
    /// The number of devices with such a login token.
    pub devices: u64,
    /// When the last of these tokens and web sessions expires; null if none is left.
    pub until: Option<String>,
}

/// A member's settings and capabilities for serving slots, the units in which accounts and rooms are distributed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Part {
    /// Whether it is configured to spread slots over all members.
    pub spreads: bool,
    /// Whether it has been ready for long enough to take its share.
    pub takes: bool,
    /// Whether it can take over the vote of a lone voter that stops.
    #[serde(default)]
    pub takes_vote: bool,
    /// The feature level of its version.
    #[serde(default)]
    pub level: Option<u32>,
    /// Where clients reach it; `None` also while it is degraded or stopping.
    #[serde(default)]
    pub client_address: Option<String>,
}

/// Identifies a certificate, so that members can compare theirs.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema,
)]
pub struct Certificate {
    /// The start of its digest; empty if its signature algorithm defines none.
    pub digest: String,
    /// Until when it is valid: `2026-03-01T12:00:00Z`.
    pub until: String,
}

/// The offset of a member's clock from the database's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Clock {
    /// Milliseconds that it is ahead; below 0 it is behind.
    pub ahead_ms: i64,
    /// The margin of error, in milliseconds.
    pub within_ms: u64,
}

impl MemberDetails {
    /// Serialises the record for the other members.
    pub fn encode(&self) -> Bytes {
        let mut bytes = vec![FORMAT];
        bytes.extend(serde_json::to_vec(self).expect("texts and numbers"));
        bytes.into()
    }

    /// Parses a record. Returns `None` if it is malformed or has an unknown format version.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (format, about) = bytes.split_first()?;
        let about = (*format == FORMAT).then_some(about)?;
        serde_json::from_slice(about).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbouring_versions_read_each_other() {
        // A record from the first release that published one. It must always decode to the same values.
        let first = br#"{"version":"0.1.0","configuration":{"limits":"a1b2"},"certificates":{"example.org":{"digest":"c3d4","until":"2026-03-01T12:00:00Z"}},"clock":{"ahead_ms":-7,"within_ms":101},"unheard":["00000000000000ab"]}"#;
        let first = [b"\x01", &first[..]].concat();
        let about = MemberDetails::decode(&first).unwrap();
        assert_eq!(about.version, "0.1.0");
        assert_eq!(about.configuration["limits"], "a1b2");
        assert_eq!(about.certificates["example.org"].digest, "c3d4");
        let clock = Clock {
            ahead_ms: -7,
            within_ms: 101,
        };
        assert_eq!(about.clock, Some(clock));
        assert!(about.unheard.contains("00000000000000ab"));
        assert_eq!(about.encode(), first);

        let newer = MemberDetails::decode(b"\x01{\"version\":\"9.0\",\"mood\":{\"now\":1}}");
        assert_eq!(newer.unwrap().version, "9.0");
        assert_eq!(MemberDetails::decode(b"\x02{\"version\":\"9.0\"}"), None);
        assert_eq!(MemberDetails::decode(b""), None);
    }
}

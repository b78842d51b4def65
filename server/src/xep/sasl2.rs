//! Declares SASL2 and its extensions. They are negotiated as stream features, and implemented in `stream/` and `c2s/bind/`.

use crate::xep::{Spec, Status};

/// Declares support for XEP-0386.
pub const BIND_SPEC: Spec = Spec {
    number: 386,
    name: "Bind 2",
    version: "1.1.0",
    status: Status::Complete,
    note: "offline messages that the client does not fetch from the archive are still delivered",
    features: &[],
    switch: None,
};

/// Declares support for XEP-0388.
pub const SPEC: Spec = Spec {
    number: 388,
    name: "Extensible SASL Profile",
    version: "1.0.4",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: None,
};

/// Declares support for XEP-0480.
pub const UPGRADE_SPEC: Spec = Spec {
    number: 480,
    name: "SASL Upgrade Tasks",
    version: "0.2.0",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: None,
};

/// Declares support for XEP-0484.
pub const FAST_SPEC: Spec = Spec {
    number: 484,
    name: "Fast Authentication Streamlining Tokens",
    version: "0.2.0",
    status: Status::Complete,
    note: "without TLS early data",
    features: &[],
    switch: None,
};

/// Declares support for XEP-0493.
pub const OAUTH_SPEC: Spec = Spec {
    number: 493,
    name: "OAuth Client Login",
    version: "0.1.1",
    status: Status::Partial,
    note: "with an external OpenID Connect provider; no scopes for account-only access",
    features: &[],
    switch: None,
};

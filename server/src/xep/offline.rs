//! XEP-0160: Best Practices for Handling Offline Messages

use crate::xep::{Spec, Status, Target};

/// Declares support for XEP-0160.
pub const SPEC: Spec = Spec {
    number: 160,
    name: "Best Practices for Handling Offline Messages",
    version: "1.0.1",
    status: Status::Complete,
    note: "",
    features: &[(Target::Server, "msgoffline")],
    switch: None,
};

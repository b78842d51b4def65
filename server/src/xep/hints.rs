//! XEP-0334: Message Processing Hints

use crate::xep::{Spec, Status};

/// Declares support for XEP-0334.
pub const SPEC: Spec = Spec {
    number: 334,
    name: "Message Processing Hints",
    version: "0.4.1",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: None,
};

//! XEP-0500: MUC Slow Mode

use crate::config::Feature;
use crate::spec::{Spec, Status};

/// Declares support for XEP-0500.
pub const SPEC: Spec = Spec {
    number: 500,
    name: "MUC Slow Mode",
    version: "0.1.1",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::Rooms),
};

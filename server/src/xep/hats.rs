//! XEP-0317: Hats. The implementation is in `muc/`.

use crate::config::Feature;
use crate::spec::{Spec, Status};

/// Declares support for XEP-0317.
pub const SPEC: Spec = Spec {
    number: 317,
    name: "Hats",
    version: "0.3.1",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::Rooms),
};

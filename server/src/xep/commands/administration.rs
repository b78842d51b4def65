//! XEP-0133: Service Administration. The commands are in `admin/ad_hoc.rs`.

use crate::config::Feature;
use crate::xep::{Spec, Status};

/// Declares support for XEP-0133.
pub const SPEC: Spec = Spec {
    number: 133,
    name: "Service Administration",
    version: "1.3.1",
    status: Status::Complete,
    note: "the blacklist, whitelist and administrators of a host in the configuration file are read-only",
    features: &[],
    switch: Some(Feature::Commands),
};

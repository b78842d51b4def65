//! Alerts, and the metrics that administrators see.

pub mod alerts;
pub mod backups;
pub mod metrics;

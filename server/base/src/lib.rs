//! Foundations that every other crate of the server can use: time, tasks, metrics, the life of the process, DNS and HTTPS.

pub mod byte_stream;
pub mod clock;
pub mod dns;
pub mod errors;
pub mod fault;
pub mod https;
pub mod lifecycle;
pub mod metrics;
pub mod orphans;
pub mod programs;
pub mod random;
pub mod retry;
pub mod sealed_ids;
pub mod slots;
pub mod tasks;
pub mod text;
pub mod trace;
pub mod units;
pub mod waiting;
pub mod weak_map;

pub use eider_storage::networks;

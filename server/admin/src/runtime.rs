//! Work that runs without an administrator: configuration reloads.

pub mod reload;

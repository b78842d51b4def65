//! Moving between servers: import and export.

pub mod export;
pub mod import;

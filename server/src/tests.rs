//! Tests that need several crates of the server in one process.

mod bind;
pub mod login;

//! Real servers, real clients, protocol scripts, bad input, load and loss.

// `cargo test --lib` ignores `test = false` in Cargo.toml, and would compile this library a second time.
#![cfg(not(test))]

pub mod federation;
pub mod fuzz;
pub mod gateways;
pub mod harness;
pub mod hostile;
pub mod load;
pub mod loss;
pub mod scripts;
pub mod visibility;

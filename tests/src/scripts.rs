//! Protocol scripts: text files of `tests/scripts/` that say what clients send and what they must get.
//!
//! The language is described in `tests/scripts/README.md`.

pub mod bosh;
pub mod checks;
pub mod client;
pub mod compare;
pub mod component;
pub mod control;
pub mod database;
pub mod elsewhere;
pub mod options;
pub mod parse;
pub mod pattern;
pub mod run;
pub mod sasl2;
pub mod steps;
pub mod tolerance;
pub mod transcript;
pub mod websocket;
pub mod xml;

pub use parse::Script;

//! The path of a message: `pipeline` applies the rules, `writer` commits it, and `delivery` passes it to sessions.

pub mod cross_member;
pub mod deletion;
pub mod delivery;
pub mod federation;
pub mod file_use;
pub mod message;
pub mod notices;
pub mod origin_ids;
pub mod pipeline;
pub mod quotations;
pub mod recent;
pub mod refusals;
pub mod retraction;
pub mod selection;
pub mod stanza_ids;
pub mod versions;
pub mod with_files;
pub mod withdrawn;
pub mod without_markers;
pub mod writer;

#[cfg(test)]
mod tests;

//! Administration of a server: the operations with their control socket and HTTP API, `eider check`, alerts, import and export,
//! and configuration reloads.

pub mod account_status;
pub mod accounts;
mod acting;
pub mod ad_hoc;
pub mod address;
pub mod api;
pub mod audit;
mod backup_space;
pub mod backups;
mod calls;
pub mod check;
pub mod cluster_recovery;
pub mod commands;
pub mod console_links;
pub mod declared;
pub mod erasure;
pub mod grant;
pub mod groups;
pub mod hook_messages;
pub mod hosts;
pub mod member_record;
pub mod migration;
pub mod monitoring;
mod namespace;
pub mod operations;
mod paging;
pub mod protocol;
pub mod revocations;
pub mod runtime;
mod server_admins;
pub mod socket;
#[cfg(test)]
mod test_database;

//! Local accounts: their cached data, changes to them, their clients, groups, invitations, privacy lists and account sources.

pub mod assigned_names;
pub mod cache;
pub mod changes;
pub mod clients;
mod copied_details;
pub mod former_profile;
pub mod groups;
pub mod invitations;
pub mod last_login;
pub mod leftovers;
pub mod privacy;
pub mod profile;
pub mod reach;
mod restricted_nodes;
pub mod sourced;
pub mod stored_admins;
pub mod succession;
pub mod user_search;
pub mod vcard_fields;

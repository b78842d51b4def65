//! Finds the title, success message and warning of a form by its key. The key is usually the name of an operation, which declares
//! these texts. The exceptions are here.

use eider_admin::operations::Wording;
use eider_admin::operations::hosts::HostRemove;
use eider_admin::operations::users::UserEnable;

use crate::visit::Pairs;
use crate::{format, visit};

pub const USER_DISABLE: &str = "user-disable";
const HOST_ERASE: &str = "host-erase";
pub const REPORT_RESOLVE: &str = "report-resolve";
pub const REPEAT: &str = "repeat";

/// The key for an operation with these fixed arguments.
pub fn key(operation: &'static str, query: &Pairs) -> &'static str {
    match operation {
        UserEnable::NAME if query.get("enabled") == Some("false") => USER_DISABLE,
        HostRemove::NAME if query.get("erase") == Some("true") => HOST_ERASE,
        _ => operation,
    }
}

pub fn of(key: &str) -> Wording {
    match key {
        USER_DISABLE => Wording {
            title: "Disable account",
            success: "The account was disabled.",
            warning: "Its sessions are closed, and it cannot log in until you enable it.",
        },
        HOST_ERASE => Wording {
            title: "Erase host",
            success: "The host and its data were erased.",
            warning: "All accounts, rooms, messages and files of this host are deleted. This cannot be undone.",
        },
        REPORT_RESOLVE => Wording {
            success: "The selected actions were carried out.",
            ..Wording::NONE
        },
        REPEAT => Wording {
            success: "This form had already been sent, and was not run again. To repeat the action, open the form again.",
            ..Wording::NONE
        },
        _ => visit::entry(key).map_or(Wording::NONE, |entry| entry.declaration.wording),
    }
}

pub fn title(key: &str) -> String {
    match of(key).title {
        "" => format::label(key),
        title => title.to_owned(),
    }
}

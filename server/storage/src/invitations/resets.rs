//! Tells the reset links that open somebody's data from those that serve as invitations.

use crate::AccountId;
use crate::sql::{Dialect, Statement, statement};

/// Whether the account `a` has been used or imported, or has private data. Contacts from shared groups do not count, because the
/// new accounts of a spreadsheet have them too.
const HAS_DATA: &str = "coalesce(a.last_login, a.last_at) IS NOT NULL
    OR EXISTS (SELECT 1 FROM imported_mark m WHERE m.owner = a.id)
    OR EXISTS (SELECT 1 FROM archive r WHERE r.owner = a.id)
    OR EXISTS (SELECT 1 FROM roster r WHERE r.account = a.id AND r.shared IS NULL)
    OR EXISTS (SELECT 1 FROM private_xml x WHERE x.account = a.id)";

/// Deletes the reset links that `creator` has created for other accounts that have data.
pub(super) fn revoke_created(dialect: Dialect, creator: AccountId) -> Statement {
    let has_moved_messages = match dialect {
        Dialect::Sqlite => "false",
        Dialect::Postgres => {
            "EXISTS (SELECT 1 FROM archive_placement p WHERE p.owner = a.id AND p.moved_up_to > 0)"
        }
    };
    let sql = format!(
        "DELETE FROM invitation WHERE creator_account = $1 AND account <> $1 AND kind = 2 AND EXISTS
         (SELECT 1 FROM account a WHERE a.id = invitation.account AND ({HAS_DATA} OR {has_moved_messages}))"
    );
    statement!(sql, creator)
}

//! Tells the reset links that open somebody's data from those that serve as invitations.
//!
//! A link of the second kind is *spared* when its creator's password changes. It gets a finished *spared row*, and ends once its
//! account is in use, because whoever had the old password may have created it.

use crate::AccountId;
use crate::account_status::IS_IN_USE;
use crate::sql::{Dialect, Statement, statement};

/// Follows a link's id in the id of its spared row.
const SUFFIX: &str = "/spared";
/// Whether the account `a` has private data. Contacts from shared groups do not count, because the new accounts of a spreadsheet
/// have them too.
const HAS_DATA: &str = "EXISTS (SELECT 1 FROM archive r WHERE r.owner = a.id)
    OR EXISTS (SELECT 1 FROM roster r WHERE r.account = a.id AND r.shared IS NULL)
    OR EXISTS (SELECT 1 FROM private_xml x WHERE x.account = a.id)";

/// Deletes the reset links that `creator` has created for other accounts that are in use or have data, and spares the rest.
pub(super) fn revoke_created(dialect: Dialect, creator: AccountId) -> [Statement; 2] {
    let has_moved_messages = match dialect {
        Dialect::Sqlite => "false",
        Dialect::Postgres => {
            "EXISTS (SELECT 1 FROM archive_placement p WHERE p.owner = a.id AND p.moved_up_to > 0)"
        }
    };
    let is_for_another = "creator_account = $1 AND account <> $1 AND kind = 2";
    let delete = format!(
        "DELETE FROM invitation WHERE {is_for_another} AND EXISTS
         (SELECT 1 FROM account a WHERE a.id = invitation.account AND ({IS_IN_USE} OR {HAS_DATA} OR {has_moved_messages}))"
    );
    let spare = format!(
        "INSERT INTO invitation (id, kind, host, created_at, expires_at, state)
         SELECT id || '{SUFFIX}', kind, host, created_at, expires_at, 3 FROM invitation WHERE {is_for_another}
         ON CONFLICT DO NOTHING"
    );
    [statement!(delete, creator), statement!(spare, creator)]
}

/// The condition that a row of `invitation` is not a spared link for an account in use. Data alone does not end the link, or
/// anybody could cancel a printed code by writing to its account.
pub(super) fn not_ended() -> String {
    format!(
        "NOT EXISTS (SELECT 1 FROM invitation s WHERE s.id = invitation.id || '{SUFFIX}'
         AND EXISTS (SELECT 1 FROM account a WHERE a.id = invitation.account AND ({IS_IN_USE})))"
    )
}

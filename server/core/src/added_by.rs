//! Who has made somebody a member, admin or owner of a room. Any user can do that to a stranger, so it matters for trust.
//!
//! The record is a word among the hats of her row, and names no address. It has no colon, so no user can create a hat with that
//! URI. A room's creator, and members that an older version or an import has added,
//! have no record.

use eider_storage::RoomAffiliation;

/// The origin of a membership. A later change of rank keeps it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddedBy {
    /// A command, the API, a shared group, or an invitation link that the member has used.
    Operator,
    /// A request from a user's client, or from an administrator of other hosts than the member's.
    User,
}

impl AddedBy {
    /// The stored word.
    pub fn mark(self) -> &'static str {
        match self {
            AddedBy::Operator => "added-by-operator",
            AddedBy::User => "added-by-user",
        }
    }

    pub fn from_mark(word: &str) -> Option<AddedBy> {
        [AddedBy::Operator, AddedBy::User]
            .into_iter()
            .find(|origin| origin.mark() == word)
    }

    /// A row's hats without the record.
    pub fn strip(hats: &str) -> String {
        let words = hats.split_whitespace();
        let others: Vec<&str> = words
            .filter(|word| AddedBy::from_mark(word).is_none())
            .collect();
        others.join(" ")
    }

    /// The record in a row. One that Eider 0.5 has kept after the end of the membership is ignored.
    pub fn of(row: &RoomAffiliation) -> Option<AddedBy> {
        if !matches!(row.affiliation.as_str(), "owner" | "admin" | "member") {
            return None;
        }
        row.hats.split_whitespace().find_map(AddedBy::from_mark)
    }
}

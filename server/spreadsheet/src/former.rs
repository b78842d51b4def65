//! Works out which account version 0.2 would have created for a row of a spreadsheet, so that importing the same list again gives
//! nobody a second account.
//!
//! If a row has no user name, an import derives one from the person's name. Version 0.2 knew fewer headings (`FIRST_HEADINGS`),
//! read encodings differently, and derived some user names differently. This file repeats that behaviour, with its mistakes, and
//! must not be improved. Its results are only candidates: the import uses one if the row's current address has no account, the
//! candidate does, and that account has the person's name.

use std::collections::BTreeSet;

use encoding_rs::WINDOWS_1252;
use unicode_normalization::UnicodeNormalization as _;

use super::columns::Column;
use super::table::Row;
use super::vocabulary::FIRST_HEADINGS;
use super::{encoding, person, value};

/// The number of characters of a name from which the user name is derived.
const NAME_CHARACTERS: usize = 40;

/// A row as version 0.2 may have imported it: the account's bare JID, and the display name that it got.
pub(crate) struct LegacyRow {
    pub account: String,
    pub name: String,
}

/// The indexes of the columns from which version 0.2 read the user name, the whole name, the first name and the last name.
pub(super) struct FormerLayout {
    pub user: Option<usize>,
    name: Option<usize>,
    first: Option<usize>,
    last: Option<usize>,
}

impl FormerLayout {
    /// Finds the columns in a header row. `None` if version 0.2 refused a file with this header.
    pub fn of(header: &Row) -> Option<Self> {
        // A heading is compared in lower case and by its letters alone. Each entry of `FIRST_HEADINGS` has the headings for one
        // meaning, separated by spaces.
        let meaning = |cell: &String| {
            let key = cell
                .to_lowercase()
                .replace(|c: char| !c.is_alphabetic(), "");
            let mut known = FIRST_HEADINGS.iter().filter(|_| !key.is_empty());
            known
                .find(|(_, words)| words.split(' ').any(|word| word == key))
                .map(|(column, _)| *column)
        };
        let columns = Vec::from_iter(header.cells.iter().map(meaning));
        let find = |column: Column| columns.iter().position(|one| *one == Some(column));
        let [user, name, first, last] = [
            Column::User,
            Column::Name,
            Column::FirstName,
            Column::LastName,
        ]
        .map(find);
        // Version 0.2 needed a column with the whole name or the first name. Next to a whole name, the first and the last name
        // had to be both present or both absent.
        let was_accepted = match name {
            Some(_) => first.is_some() == last.is_some(),
            None => first.is_some(),
        };
        was_accepted.then_some(Self {
            user,
            name,
            first,
            last,
        })
    }

    /// The accounts that version 0.2 may have created for a row.
    ///
    /// It read every file that was not in Unicode as Windows-1252, which garbled names: `Kučera` in Windows-1250 became `Kuèera`.
    /// The encoding of the file that was imported then is unknown. So besides the correct name, there is a candidate for each
    /// code page: the name is encoded in that code page, and decoded as Windows-1252.
    pub fn read(&self, row: &Row, host: &str) -> Vec<LegacyRow> {
        let Some(name) = self.name(row) else {
            return Vec::new();
        };
        let mut spellings = BTreeSet::from([name.clone()]);
        for code_page in encoding::code_pages() {
            // `false` means that the code page has all characters of the name.
            if let (bytes, _, false) = code_page.encode(&name) {
                spellings.insert(
                    WINDOWS_1252
                        .decode_without_bom_handling(&bytes)
                        .0
                        .into_owned(),
                );
            }
        }
        let former = |name: String| {
            let account = person::account(&localpart(&name), host).ok()?;
            Some(LegacyRow { account, name })
        };
        spellings.into_iter().filter_map(former).collect()
    }

    /// The name from which version 0.2 derived the user name. `None` if the row has a user name, so that nothing was derived, or
    /// if `value`, which cleans a cell, rejects one as damaged.
    fn name(&self, row: &Row) -> Option<String> {
        let text = |index: Option<usize>| value(index.map_or("", |index| row.cell(index))).ok();
        if !text(self.user)?.is_empty() {
            return None;
        }
        let mut name = text(self.name)?;
        if name.is_empty() {
            name = format!("{} {}", text(self.first)?, text(self.last)?)
                .trim()
                .to_owned();
        }
        Some(name)
    }
}

/// Derives a user name as version 0.2 did: `Zoë Berg` becomes `zoe.berg`.
///
/// Unlike today's `localpart_from_name`, it treats every character that is not alphanumeric as a separator. That includes some
/// marks within words, such as the virama of Indic scripts.
fn localpart(name: &str) -> String {
    let lower = name
        .to_lowercase()
        .replace('ß', "ss")
        .replace(['\'', '’'], "");
    let lower = String::from_iter(lower.chars().take(NAME_CHARACTERS));
    // Remove accents, which NFD turns into separate combining characters. A name that is not ASCII even then keeps them.
    let plain = String::from_iter(lower.nfd().filter(|c| !('\u{300}'..='\u{36f}').contains(c)));
    let letters = if plain.is_ascii() { plain } else { lower };
    let words = letters.split(|c: char| !c.is_alphanumeric());
    Vec::from_iter(words.filter(|word| !word.is_empty())).join(".")
}

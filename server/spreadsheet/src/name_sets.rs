//! Finds lists with two sets of names, such as those of pupils and of their parents, in a header of two rows.
//!
//! A *set* is the columns below one upper heading. The lower headings, such as `First name`, do not say whose names they are.

use super::columns::{Column, MappedColumn};
use super::table::{Row, Table, plain_heading};
use super::vocabulary::{LISTED_PERSON, NOT_A_PERSON, is_among};

/// Whether the column alone gives a person a name.
fn is_name(column: Column) -> bool {
    matches!(column, Column::Name | Column::FirstName)
}

/// Whether a heading means the people whom the list is about.
pub(super) fn is_own(heading: &str) -> bool {
    is_among(heading, LISTED_PERSON)
        || plain_heading(heading)
            .is_some_and(|column| is_name(column) || column == Column::LastName)
}

/// Removes the columns that may describe another person. Returns why the list is ambiguous, unless the administrator has
/// assigned the names.
pub(super) fn resolve(table: &Table, columns: &mut Vec<MappedColumn>) -> Option<String> {
    let names = Vec::from_iter(columns.iter().copied().filter(|one| is_name(one.column)));
    let is_chosen = |set: &str| {
        let mut assigned = names.iter().filter(|one| one.is_assigned());
        assigned.any(|one| table.upper_heading(one.index) == set)
    };
    let has_choice = names.iter().any(MappedColumn::is_assigned);

    let mut ambiguity = None;
    for name in &names {
        let set = table.upper_heading(name.index);
        if set.is_empty() || is_chosen(set) {
            continue;
        }
        if !has_choice {
            if is_own(set) {
                continue;
            }
            let Some(other) = other_names(table, set) else {
                continue;
            };
            ambiguity = Some(format!(
                "the list has two sets of names, in column {} and under {set:?} in column {}; choose who gets the accounts",
                other + 1,
                name.index + 1
            ));
        }
        columns.retain(|one| {
            let is_personal = one.column.identifies() || one.column == Column::LastName;
            one.is_assigned() || !is_personal || table.upper_heading(one.index) != set
        });
    }
    ambiguity
}

/// The first column outside a set that has names too, by its heading or, if that is unknown, by its cells.
fn other_names(table: &Table, set: &str) -> Option<usize> {
    (0..table.upper.len()).find(|&index| {
        let upper = table.upper_heading(index);
        let lower = table.header.cell(index);
        if upper == set {
            return false;
        }
        match plain_heading(lower) {
            Some(column) => is_name(column),
            None if is_among(lower, NOT_A_PERSON) => false,
            None if is_own(lower) || is_own(&table.upper[index]) => true,
            None => table.mostly(|row: &Row| looks_like_name(row.cell(index))),
        }
    })
}

/// Whether a cell has several capitalised words and no digit.
pub(super) fn looks_like_name(cell: &str) -> bool {
    let is_word =
        |word: &str| word.starts_with(char::is_alphabetic) && !word.starts_with(char::is_lowercase);
    !cell.contains(char::is_numeric)
        && cell.split_whitespace().filter(|word| is_word(word)).count() > 1
}

//! Decides what each column of a list means, from its heading, its cells and the administrator's assignments.
//!
//! Columns *compete* if only one of them can be used, such as `Login` and `Email` for the user name. The lowest *rank* wins. An
//! assigned column has rank 0, the basic headings of `FIRST_HEADINGS` (`User name`, `Name`, `Class`) have the ranks up to that
//! table's length, and less certain ones, such as `Email` or `Student ID`, follow.

use std::collections::BTreeMap;

use eider_core::account::groups::GROUPS_MAX;
use serde::{Deserialize, Serialize};

use super::person::is_east_asian;
use super::table::{Row, Table};
use super::vocabulary::{
    self, EMAIL, FAMILY_NAME_FIRST, FIRST_HEADINGS, GRADE_OR_OTHER, Heading, NAME_OR_PART, SECTION,
    is_among,
};
use super::{COLUMNS_SHOWN, name_sets};
use crate::Error;

/// The most columns with a meaning. An export can have one for each group.
const COLUMNS_MAX: usize = GROUPS_MAX + 100;
/// The rank of an assigned column, which wins over every heading.
const ASSIGNED: usize = 0;
/// A higher number under a heading such as "Grade" is a mark.
const SCHOOL_YEAR_MAX: u8 = 13;

/// The meaning of a column.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema, clap::ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub enum Column {
    /// Not used
    Ignore,
    /// User name
    User,
    /// User name, before the @
    Email,
    /// Whole name
    Name,
    /// First name
    FirstName,
    /// Last name
    LastName,
    /// Group or class
    Group,
    /// Several groups
    Groups,
    /// Grade, put before the class
    Grade,
    /// Password
    Password,
    /// Status, or "enabled"
    Enabled,
    /// "Disabled" or "blocked"
    Disabled,
}

impl Column {
    /// The name and the description of each meaning.
    pub fn choices() -> Vec<(String, String)> {
        let values = <Self as clap::ValueEnum>::value_variants()
            .iter()
            .filter_map(clap::ValueEnum::to_possible_value);
        values
            .map(|one| {
                (
                    one.get_name().to_owned(),
                    one.get_help().map(ToString::to_string).unwrap_or_default(),
                )
            })
            .collect()
    }

    /// The word with which `--column` assigns it.
    pub(super) fn word(self) -> String {
        let value = clap::ValueEnum::to_possible_value(&self);
        value.map_or_else(String::new, |one| one.get_name().to_owned())
    }

    /// Whether it is the whole name, the first name or the last name.
    pub(super) fn is_part_of_name(self) -> bool {
        matches!(self, Self::Name | Self::FirstName | Self::LastName)
    }

    /// Whether it says who a row's person is.
    pub(super) fn identifies(self) -> bool {
        matches!(
            self,
            Self::User | Self::Email | Self::Name | Self::FirstName
        )
    }

    pub(super) fn is_status(self) -> bool {
        matches!(self, Self::Enabled | Self::Disabled)
    }

    /// Whether only one of these two can be used.
    fn competes_with(self, other: Self) -> bool {
        match self {
            Self::User | Self::Email => matches!(other, Self::User | Self::Email),
            Self::Group | Self::Groups | Self::Enabled | Self::Disabled => false,
            _ => self == other,
        }
    }
}

/// The meanings that the administrator gives to columns, by their headings or their numbers from 1.
pub type Assignments = BTreeMap<String, Column>;

/// A column with a meaning.
#[derive(Clone, Copy)]
pub(super) struct MappedColumn {
    pub index: usize,
    pub column: Column,
    /// Among competing columns, the lowest rank wins.
    rank: usize,
}

impl MappedColumn {
    pub fn is_assigned(&self) -> bool {
        self.rank == ASSIGNED
    }
}

/// The meaning of a file's columns. A file can have very many, so only those that are used are listed.
pub(super) struct Layout {
    // Sorted by index.
    pub used: Vec<MappedColumn>,
    // Whether a heading is Hungarian or Vietnamese, so that whole names begin with the family name.
    pub is_family_name_first: bool,
    // The column that gives the user names because most of its email addresses are the organisation's own.
    pub own_emails: Option<usize>,
    // The unused columns that could give the user names, the best one first.
    pub spare_users: Vec<MappedColumn>,
    // The indexes of the columns that the administrator has assigned as `ignore`, in order.
    ignored: Vec<usize>,
    // Why it is unclear whose names the list has.
    ambiguity: Option<String>,
}

impl Layout {
    pub fn new(table: &Table, assignments: &Assignments, host: &str) -> Result<Self, Error> {
        let (mut candidates, ignored) = candidates(&table.header, assignments)?;
        let ambiguity = name_sets::resolve(table, &mut candidates);
        candidates.retain(|mapped| is_usable(mapped, table, host));
        candidates.sort_by_key(|mapped| mapped.rank);
        let mut spare_users = candidates.clone();
        remove_last_resorts(&table.header, &mut candidates);
        let mut used: Vec<MappedColumn> = Vec::new();
        for mapped in candidates {
            // Competing columns of the same rank are both kept: `check` reports them, or they are two family names.
            let keeps_equals =
                mapped.rank <= FIRST_HEADINGS.len() || mapped.column == Column::LastName;
            let competitor = used
                .iter()
                .find(|other| other.column.competes_with(mapped.column));
            let is_repeated = |other: &MappedColumn| {
                matches!(
                    mapped.column,
                    Column::User | Column::Name | Column::FirstName
                ) && table.header.cell(other.index) == table.header.cell(mapped.index)
            };
            if competitor.is_none_or(|other| {
                other.rank == mapped.rank && (keeps_equals || is_repeated(other))
            }) {
                used.push(mapped);
            }
        }
        used.sort_by_key(|mapped| mapped.index);
        spare_users.retain(|spare| {
            spare.column.competes_with(Column::User)
                && used.iter().all(|one| one.index != spare.index)
        });
        let is_family_name_first = used
            .iter()
            .any(|mapped| is_among(table.header.cell(mapped.index), FAMILY_NAME_FIRST));
        let own_emails = used
            .iter()
            .find(|one| one.rank != ASSIGNED && is_among(table.header.cell(one.index), EMAIL))
            .map(|one| one.index);
        let mut layout = Self {
            own_emails,
            spare_users,
            ignored,
            ambiguity,
            used,
            is_family_name_first,
        };
        layout.add_listed_names(table);
        layout.resolve_name(table);
        layout.resolve_section(table);
        layout.resolve_grade(table);
        Ok(layout)
    }

    /// The index of the first column with this meaning.
    pub fn find(&self, column: Column) -> Option<usize> {
        self.used
            .iter()
            .find(|one| one.column == column)
            .map(|one| one.index)
    }

    /// The column that gives the user names.
    pub fn user_column(&self) -> Option<&MappedColumn> {
        let mut used = self.used.iter();
        used.find(|one| one.column.competes_with(Column::User))
    }

    pub fn column(&self, index: usize) -> Column {
        let found = self.used.binary_search_by_key(&index, |one| one.index);
        found.map_or(Column::Ignore, |at| self.used[at].column)
    }

    /// The columns that are neither used nor assigned.
    pub fn open_columns(&self, table: &Table) -> Vec<usize> {
        let is_open = |index: &usize| {
            self.column(*index) == Column::Ignore && self.ignored.binary_search(index).is_err()
        };
        Vec::from_iter((0..table.header.cells.len().min(COLUMNS_SHOWN)).filter(is_open))
    }

    /// Uses a heading such as "Student first name" if no other column has a name. "Student" alone is used only above whole
    /// names, and only in a list without user names, which could be those of the parents.
    fn add_listed_names(&mut self, table: &Table) {
        if self.used.iter().any(|one| one.column.is_part_of_name()) {
            return;
        }
        let has_user = self.used.iter().any(|one| one.column.identifies());
        let is_whole =
            |cell: &str| name_sets::looks_like_name(cell) || cell.starts_with(is_east_asian);
        for index in self.open_columns(table) {
            let Some(listed) = vocabulary::listed_name(table.header.cell(index)) else {
                continue;
            };
            if listed.says_name || (!has_user && table.mostly(|row| is_whole(row.cell(index)))) {
                self.used.push(MappedColumn {
                    index,
                    column: listed.column,
                    rank: usize::MAX,
                });
            }
        }
        self.used.sort_by_key(|one| one.index);
    }

    /// Decides what a heading such as "Name" means if only one part of the name has its own column. It then means the missing
    /// part: the last name in `Name;Vorname`, the first name in `Nombre;Apellidos`. It stays the whole name if most of its cells
    /// contain that other column's part and look like whole names.
    fn resolve_name(&mut self, table: &Table) {
        let (part, missing) = match (self.find(Column::FirstName), self.find(Column::LastName)) {
            (Some(first), None) => (first, Column::LastName),
            (None, Some(last)) => (last, Column::FirstName),
            _ => return,
        };
        for name in self
            .used
            .iter_mut()
            .filter(|one| one.column == Column::Name && one.rank != ASSIGNED)
        {
            let is_whole = |row: &Row| {
                let (name, part) = (row.cell(name.index), row.cell(part));
                name.contains(part) && (name.contains(' ') || name.chars().all(is_east_asian))
            };
            if is_among(table.header.cell(name.index), NAME_OR_PART) && !table.mostly(is_whole) {
                name.column = missing;
            }
        }
    }

    /// Uses a heading such as "Section" only if it has single letters or digits, and the grade or the only class column has
    /// school years. `Class,Section` then means the same as `Grade,Class`.
    fn resolve_section(&mut self, table: &Table) {
        let is_section = |one: &MappedColumn| {
            !one.is_assigned() && is_among(table.header.cell(one.index), SECTION)
        };
        let section = self.used.iter().copied().find(is_section);
        self.used.retain(|one| !is_section(one));
        let Some(section) = section.filter(|one| mostly(table, one.index, is_one_character)) else {
            return;
        };

        let is_class =
            |one: &&mut MappedColumn| matches!(one.column, Column::Grade | Column::Group);
        let mut classes = self.used.iter_mut().filter(is_class);
        let (Some(year), None) = (classes.next(), classes.next()) else {
            return;
        };
        // A class such as `5a` has its letter already.
        let is_year =
            |cell: &str| is_school_year(cell) && !cell.ends_with(|c: char| c.is_ascii_alphabetic());
        let is_assigned_class = year.is_assigned() && year.column == Column::Group;
        if !is_assigned_class && mostly(table, year.index, is_year) {
            year.column = Column::Grade;
            self.used.push(section);
            self.used.sort_by_key(|one| one.index);
        }
    }

    /// Uses a heading such as "Grade" only if it has school years, and the classes are single letters or digits, which every year
    /// has.
    fn resolve_grade(&mut self, table: &Table) {
        let is_uncertain = |one: &MappedColumn| {
            one.rank != ASSIGNED && is_among(table.header.cell(one.index), GRADE_OR_OTHER)
        };
        let Some(at) = self.used.iter().position(is_uncertain) else {
            return;
        };

        let grade = self.used[at].index;
        let has_years = mostly(table, grade, is_school_year);
        let needs_year = self
            .find(Column::Group)
            .is_some_and(|class| mostly(table, class, is_one_character));
        if !has_years || !needs_year {
            self.used.remove(at);
        }
    }

    /// Rejects a layout in which two columns compete, or none identifies the person. Several last names are allowed.
    pub fn check(&self, header: &Row) -> Result<(), Error> {
        let hint = "assign the columns, for example with --column 1=user --column 2=name --column 3=ignore";
        let refuse =
            |what: &str| Err(Error::new(format!("line {}: {what}", header.line)).hint(hint));
        if let Some(what) = &self.ambiguity {
            let hint = "assign the columns with their names, for example with --column 1=name, or with --column 1=first-name \
                        --column 2=last-name";
            return Err(Error::new(format!("line {}: {what}", header.line)).hint(hint));
        }
        for (at, one) in self
            .used
            .iter()
            .enumerate()
            .filter(|(_, one)| one.column != Column::LastName)
        {
            if let Some(other) = self.used[..at]
                .iter()
                .find(|other| other.column.competes_with(one.column))
            {
                let (first, second) = (header.cell(other.index), header.cell(one.index));
                if first == second {
                    return refuse(&format!(
                        "two columns have the heading {first:?}; if lists are side by side, put one below the other"
                    ));
                }
                let what = format!(
                    "line {}: the columns {first:?} and {second:?} mean the same; ignore one of them",
                    header.line
                );
                let [left, right] = [other.index + 1, one.index + 1];
                let hint = format!("add --column {left}=ignore or --column {right}=ignore");
                return Err(Error::new(what).hint(hint));
            }
        }
        if self.used.is_empty() {
            return refuse(
                "the file has no header row with known headings, such as User name, Name and Group",
            );
        }
        if !self.used.iter().any(|one| one.column.identifies()) {
            return refuse("the header needs a column \"User name\" or \"Name\"");
        }
        Ok(())
    }
}

/// Whether most cells of a column pass a test. Empty cells do not count, because they may have been merged with the one above.
pub(super) fn mostly(table: &Table, index: usize, test: fn(&str) -> bool) -> bool {
    let cells = table.rows.iter().map(|row| row.cell(index));
    let filled = Vec::from_iter(cells.filter(|cell| !cell.is_empty()));
    filled.iter().filter(|cell| test(cell)).count() * 2 > filled.len()
}

pub(super) fn is_one_character(cell: &str) -> bool {
    cell.chars().count() == 1
}

/// Whether a cell reads like `5`, `1º` or `Year 12`, and not like the marks `85` or `1.3`.
pub(super) fn is_school_year(cell: &str) -> bool {
    let digits = String::from_iter(cell.matches(char::is_numeric));
    let is_mark = digits
        .parse::<u8>()
        .is_ok_and(|number| number > SCHOOL_YEAR_MAX);
    matches!(digits.chars().count(), 1 | 2) && cell.contains(&digits) && !is_mark
}

/// The columns that are assigned or have a known heading, and separately the indexes of those assigned as `ignore`.
fn candidates(
    header: &Row,
    assignments: &Assignments,
) -> Result<(Vec<MappedColumn>, Vec<usize>), Error> {
    let mut unmatched = assignments.clone();
    let mut all = Vec::new();
    let mut ignored = Vec::new();
    for (index, text) in header.cells.iter().enumerate() {
        let number = (index + 1).to_string();
        let mut assigned = unmatched.remove(&number);
        // A number in an assignment always means a position, even if a heading is the same number.
        if assigned.is_none() && text.parse::<usize>().is_err() {
            assigned = unmatched.remove(text);
        }
        if assigned == Some(Column::Ignore) {
            ignored.push(index);
        }
        let heading = assigned
            .map(|column| Heading {
                column,
                rank: ASSIGNED,
            })
            .or_else(|| vocabulary::heading(text));
        if let Some(Heading { column, rank }) = heading.filter(|one| one.column != Column::Ignore) {
            all.push(MappedColumn {
                index,
                column,
                rank,
            });
        }
    }
    if let Some(name) = unmatched.keys().next() {
        return Err(Error::new(format!(
            "the header in line {} has no column {name:?}",
            header.line
        )));
    }
    if all.len() > COLUMNS_MAX {
        return Err(Error::new(format!(
            "at most {COLUMNS_MAX} columns can be used"
        )));
    }
    Ok((all, ignored))
}

/// Removes the columns of names and user names that give way to the others, if any other identifies the people.
fn remove_last_resorts(header: &Row, candidates: &mut Vec<MappedColumn>) {
    let gives_way = |one: &MappedColumn| {
        !one.is_assigned() && vocabulary::is_last_resort(header.cell(one.index))
    };
    let mut others = candidates.iter().filter(|one| !gives_way(one));
    if others.any(|one| one.column.identifies()) {
        candidates.retain(|one| one.column != Column::User || !gives_way(one));
    }

    // Beside `Name`, the headings `ADI` and `SOYADI` have been left unused, and would now lead to other accounts.
    let is_turkish_capitals = |one: &MappedColumn| {
        gives_way(one) && vocabulary::heading(header.cell(one.index)).is_some()
    };
    if candidates
        .iter()
        .any(|one| one.column == Column::Name && !is_turkish_capitals(one))
    {
        candidates.retain(|one| !(one.column.is_part_of_name() && is_turkish_capitals(one)));
    }
}

/// Exports have many columns that could give user names. One is used only if it is filled in, and email addresses only if most
/// are the organisation's own.
fn is_usable(used: &MappedColumn, table: &Table, host: &str) -> bool {
    if used.rank <= FIRST_HEADINGS.len() || !used.column.competes_with(Column::User) {
        return true;
    }
    if is_among(table.header.cell(used.index), EMAIL) {
        return table.mostly(|row| is_own_email(row.cell(used.index), host));
    }
    table.mostly(|row| !row.cell(used.index).is_empty())
}

/// The organisation's domains are the host, its parent domains and its subdomains.
pub(super) fn is_own_email(address: &str, host: &str) -> bool {
    address
        .to_lowercase()
        .split_once('@')
        .is_some_and(|(_, domain)| {
            format!(".{host}").ends_with(&format!(".{domain}"))
                || domain.ends_with(&format!(".{host}"))
        })
}

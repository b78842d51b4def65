//! Refuses a list in which an unused column could be the person's name, the user name or a part of the class.
//!
//! A wrong guess would give the accounts to the parents, or put two classes into one room. The administrator settles a *doubt*
//! by assigning columns, so only *open* columns are examined: those that are neither used nor assigned.

use std::collections::HashSet;

use super::columns::{Column, Layout, is_one_character, is_school_year, mostly};
use super::name_sets::looks_like_name;
use super::person::account;
use super::table::{Row, Table};
use super::vocabulary::{
    self, CLASS_PART, GRADE_OR_OTHER, LISTED_PERSON, NAME_OR_PART, NOT_A_PERSON, OTHER_PERSON,
    OTHER_PERSON_WORDS, SECTION, has_word, is_among, listed_name,
};
use crate::{Error, Options, PROBLEMS_SHOWN};

/// A longer cell is not taken for a name.
const NAME_BYTES: usize = 200;
/// First names repeat in a long list, so more different ones than this are never required.
const DIFFERENT_NAMES: usize = 20;

/// A column whose meaning is unclear, with the ways to decide. Each is a list of assignments, by the columns' indexes.
pub struct Doubt {
    pub what: String,
    /// The assignments with which the column is used. There are none if it cannot be.
    pub using: Vec<(usize, Column)>,
    /// The assignments with which it stays unused.
    pub leaving: Vec<(usize, Column)>,
}

impl Doubt {
    /// The options of the command that decide it.
    fn hint(&self) -> String {
        let [using, leaving] = [&self.using, &self.leaving].map(|assignments| {
            let flags = assignments
                .iter()
                .map(|(index, column)| format!("--column {}={}", index + 1, column.word()));
            Vec::from_iter(flags).join(" ")
        });
        if using.is_empty() {
            format!("add {leaving}")
        } else {
            format!("if it does, add {using}; otherwise add {leaving}")
        }
    }
}

/// All doubts about a list. Each assumes that the columns of the earlier ones are used, so that the answers fit together.
pub(super) fn find(table: &Table, host: &str, options: &Options) -> Vec<Doubt> {
    let mut assignments = options.columns.clone();
    let mut all: Vec<Doubt> = Vec::new();
    while all.len() < PROBLEMS_SHOWN
        && let Ok(layout) = Layout::new(table, &assignments, host)
    {
        let open = layout.open_columns(table);
        let in_class_parts = || {
            open.iter()
                .find_map(|index| class_doubt(table, &layout, *index))
        };
        let doubt = name_doubt(table, &layout, &open)
            .or_else(|| whole_class_doubt(table, &layout, &open))
            .or_else(in_class_parts)
            .or_else(|| user_doubt(table, &layout, host, options))
            // This is no reason to refuse a list, but worth asking if it is refused anyway.
            .or_else(|| spare_user_doubt(table, &layout).filter(|_| !all.is_empty()));
        let Some(doubt) = doubt.filter(|new| all.iter().all(|one| one.what != new.what)) else {
            break;
        };

        let answer = if doubt.using.is_empty() {
            &doubt.leaving
        } else {
            &doubt.using
        };
        for (index, column) in answer {
            assignments.insert((index + 1).to_string(), *column);
        }
        all.push(doubt);
    }
    all
}

/// Fails with all doubts, and names the choices in the same order.
pub(super) fn check(table: &Table, host: &str, options: &Options) -> Result<(), Error> {
    let all = find(table, host, options);
    if all.is_empty() {
        return Ok(());
    }

    let (mut lines, mut hints) = (Vec::new(), Vec::new());
    for (number, doubt) in (1..).zip(&all) {
        let number = if all.len() > 1 {
            format!("({number}) ")
        } else {
            String::new()
        };
        lines.push(format!(
            "{number}line {}: {}",
            table.header.line, doubt.what
        ));
        hints.push(format!("{number}{}", doubt.hint()));
    }
    Err(Error::new(lines.join("\n")).hint(hints.join("\n")))
}

fn is_empty(table: &Table, index: usize) -> bool {
    table.rows.iter().all(|row| row.cell(index).is_empty())
}

/// Finds a column of user names that cannot be used as it is: it is empty, or has the addresses of another domain.
fn user_doubt(table: &Table, layout: &Layout, host: &str, options: &Options) -> Option<Doubt> {
    let user = layout.user_column().filter(|one| !one.is_assigned())?;
    let (column, mut leaving) = (label(table, user.index), vec![(user.index, Column::Ignore)]);
    let is_foreign = |row: &Row| {
        let cell = row.cell(user.index);
        cell.contains('@') && account(cell, host).is_err()
    };
    if user.column == Column::User && most_rows(table, user.index, is_foreign) {
        return Some(Doubt {
            what: format!(
                "{column} may have the user names before the @, but its addresses are not those of {host}; choose whether to use it"
            ),
            using: vec![(user.index, Column::Email)],
            leaving,
        });
    }
    if options.allows_empty_user || !is_empty(table, user.index) {
        return None;
    }

    let spares = &layout.spare_users;
    leaving.extend(spares.iter().map(|one| (one.index, Column::Ignore)));
    let what = match spares.first() {
        Some(spare) => format!(
            "{} may have the user names, because {column} is empty; choose whether to use it, or to derive them from the names",
            label(table, spare.index)
        ),
        None => format!(
            "{column} is empty; fill it in, or ignore it to derive the user names from the names"
        ),
    };
    let using = Vec::from_iter(spares.first().map(|one| (one.index, one.column)));
    Some(Doubt {
        what,
        using,
        leaving,
    })
}

/// Finds an unused column of user names in a list whose user names are derived from the names.
pub(super) fn spare_user_doubt(table: &Table, layout: &Layout) -> Option<Doubt> {
    let spare = layout.spare_users.first()?;
    let user = layout.user_column();
    user.is_none_or(|one| is_empty(table, one.index))
        .then(|| Doubt {
            what: format!(
                "{} may have the user names; assign it, or they are derived from the names",
                label(table, spare.index)
            ),
            using: vec![(spare.index, spare.column)],
            leaving: vec![(spare.index, Column::Ignore)],
        })
}

/// A column's heading. In a header of two rows, it can be in the upper one alone.
fn heading_of(table: &Table, index: usize) -> &str {
    match table.header.cell(index) {
        "" => table.upper.get(index).map_or("", String::as_str),
        heading => heading,
    }
}

pub(super) fn label(table: &Table, index: usize) -> String {
    match heading_of(table, index) {
        "" => format!("column {}", index + 1),
        heading => format!("column {} ({heading:?})", index + 1),
    }
}

/// The column from which the people get their names, or their first names.
fn name_column(layout: &Layout) -> Option<usize> {
    layout.find(Column::Name).or(layout.find(Column::FirstName))
}

fn lacks_last_name(layout: &Layout) -> bool {
    let has = |column| layout.find(column).is_some();
    has(Column::FirstName) && !has(Column::LastName) && !has(Column::Name)
}

fn name_doubt(table: &Table, layout: &Layout, open: &[usize]) -> Option<Doubt> {
    let assigned = || layout.used.iter().filter(|one| one.is_assigned());
    let current = name_column(layout);
    let is_chosen = assigned().any(|one| Some(one.index) == current);
    let mut candidates = Vec::from_iter(
        open.iter()
            .filter_map(|&index| Some((index, possible_name(table, layout, index)?))),
    );
    // A whole name takes precedence even over first names that are assigned.
    let first_names = assigned().filter(|one| one.column == Column::FirstName);
    candidates.extend(first_names.map(|one| (one.index, one.column)));

    let is_repetition = |index: usize| {
        current.is_some_and(|name| {
            most_rows(table, index, |row| agree(row.cell(index), row.cell(name)))
        })
    };
    let last_name = candidates
        .iter()
        .copied()
        .find(|(_, column)| *column == Column::LastName);
    let rival = candidates
        .iter()
        .copied()
        .find(|&(index, column)| column != Column::LastName && !is_chosen && !is_repetition(index));
    let Some((index, column)) = rival else {
        let (index, column) = last_name.filter(|_| lacks_last_name(layout))?;
        return Some(Doubt {
            what: format!(
                "{} may have the last names; choose whether to use it",
                label(table, index)
            ),
            using: vec![(index, column)],
            leaving: vec![(index, Column::Ignore)],
        });
    };

    let mut using = vec![(index, column)];
    using.extend(last_name.filter(|_| column == Column::FirstName));
    let replaced = layout
        .used
        .iter()
        .filter(|one| one.column.is_part_of_name() && !one.is_assigned());
    using.extend(replaced.map(|one| (one.index, Column::Ignore)));
    let (choice, leaving) = match current {
        Some(name) => (
            format!("between it and {}", label(table, name)),
            (name, layout.column(name)),
        ),
        None => ("whether to use it".to_owned(), (index, Column::Ignore)),
    };
    Some(Doubt {
        what: format!(
            "{} may have the names of the people who get the accounts; choose {choice}",
            label(table, index)
        ),
        using,
        leaving: vec![leaving],
    })
}

/// The part of the name that an open column could have, by its heading or, if that says nothing, by its cells.
fn possible_name(table: &Table, layout: &Layout, index: usize) -> Option<Column> {
    let heading = heading_of(table, index);
    let half = table.rows.len() / 2;
    let has_names = || different_names(table, index, |_| true) > half.min(DIFFERENT_NAMES);
    if let Some(listed) = listed_name(heading) {
        return has_names().then_some(listed.column);
    }
    if vocabulary::heading(heading).is_some_and(|known| !known.column.is_part_of_name())
        || is_among(heading, NOT_A_PERSON)
        || has_word(heading, NOT_A_PERSON)
        || has_word(heading, "middle")
        || has_word(heading, OTHER_PERSON_WORDS)
        || vocabulary::mentions(heading, OTHER_PERSON)
    {
        return None;
    }

    // A heading such as "Student name" leaves no doubt about whose names are used.
    let is_certain = name_column(layout).is_some_and(|name| {
        listed_name(table.header.cell(name))
            .or_else(|| listed_name(table.upper_heading(name)))
            .is_some()
    });
    let is_capitalised =
        |cell: &str| cell.starts_with(char::is_uppercase) && !is_one_character(cell);
    let has_whole_names = different_names(table, index, looks_like_name) > half;
    if !is_certain && (has_whole_names || (asks_for_listed_name(heading) && has_names())) {
        Some(Column::Name)
    } else if lacks_last_name(layout) && different_names(table, index, is_capitalised) > half {
        Some(Column::LastName)
    } else {
        None
    }
}

/// Whether a heading reads like `Your child's name` or `Son/Daughter`, under which first names alone are usual.
fn asks_for_listed_name(heading: &str) -> bool {
    let mut words = heading.split(|c: char| !c.is_alphabetic());
    has_word(heading, LISTED_PERSON)
        && (has_word(heading, NAME_OR_PART)
            || words.all(|word| word.is_empty() || is_among(word, LISTED_PERSON)))
}

/// The number of different cells that could be names and pass a test. It is 0 if most rows have no such cell.
fn different_names(table: &Table, index: usize, test: fn(&str) -> bool) -> usize {
    let is_name = |cell: &&str| {
        cell.len() <= NAME_BYTES
            && cell.starts_with(char::is_alphabetic)
            && !cell.contains(|c: char| c.is_numeric() || c == '@')
            && test(cell)
    };
    let names = Vec::from_iter(table.rows.iter().map(|row| row.cell(index)).filter(is_name));
    let different: HashSet<&str> = names.iter().copied().collect();
    // A heading such as "Staff" can also stand above "yes" and "no".
    let is_answer = |cell: &&str| vocabulary::is_disabled(cell, Column::Enabled).is_some();
    if names.len() * 2 < table.rows.len() || different.iter().all(is_answer) {
        return 0;
    }
    different.len()
}

/// Whether two cells name the same person, as `Berg, Anna` and `Anna` do.
fn agree(one: &str, other: &str) -> bool {
    if other.is_empty() || one.len().max(other.len()) > NAME_BYTES {
        return false;
    }
    let (one, other) = (one.to_lowercase(), other.to_lowercase());
    let is_within = |part: &str, whole: &str| {
        part.split(|c: char| !c.is_alphabetic())
            .all(|word| whole.contains(word))
    };
    is_within(&one, &other) || is_within(&other, &one)
}

/// Whether most of the rows that have a value in this column pass a test.
fn most_rows(table: &Table, index: usize, test: impl Fn(&Row) -> bool) -> bool {
    let filled = || table.rows.iter().filter(|row| !row.cell(index).is_empty());
    filled().filter(|row| test(row)).count() * 2 > filled().count()
}

/// Finds classes such as `7A` under a heading such as `Form`, if the list has no other groups, or only years.
fn whole_class_doubt(table: &Table, layout: &Layout, open: &[usize]) -> Option<Doubt> {
    let has_classes = layout.used.iter().any(|one| {
        matches!(one.column, Column::Group | Column::Groups)
            && !mostly(table, one.index, |cell| is_year(cell) && !is_class(cell))
    });
    if has_classes {
        return None;
    }

    let index = open.iter().copied().find(|&index| {
        mostly(table, index, is_class) && !has_word(heading_of(table, index), NOT_A_PERSON)
    })?;
    Some(Doubt {
        what: format!(
            "{} may have the classes; choose whether to use it",
            label(table, index)
        ),
        using: vec![(index, Column::Group)],
        leaving: vec![(index, Column::Ignore)],
    })
}

/// Whether a cell is a year with one letter, like `7A` or `10 b`, and not an ordinal like `1º`.
fn is_class(cell: &str) -> bool {
    let rest = cell.trim_start_matches(|c: char| c.is_ascii_digit());
    let letter = rest.trim_start_matches([' ', '-']);
    is_school_year(cell)
        && is_one_character(letter)
        && letter.to_uppercase() != letter.to_lowercase()
}

fn class_doubt(table: &Table, layout: &Layout, index: usize) -> Option<Doubt> {
    let class = layout.find(Column::Group).or(layout.find(Column::Groups));
    let has_grade = layout.find(Column::Grade).is_some();
    let is_grade =
        is_among(heading_of(table, index), GRADE_OR_OTHER) && mostly(table, index, is_year);
    let using = match class {
        _ if is_grade && has_grade => return None,
        Some(class) if is_grade && needs_grade(table, class, index) => vec![(index, Column::Grade)],
        None if is_grade => vec![(index, Column::Group)],
        _ if is_grade || !is_section(table, class, index) => return None,
        Some(class) if !has_grade => vec![(class, Column::Grade), (index, Column::Group)],
        _ => vec![(index, Column::Group)],
    };
    let meanings = using
        .iter()
        .map(|(at, column)| format!("column {} as {:?}", at + 1, column.word()));
    Some(Doubt {
        what: format!(
            "{} may have a part of the class; assign {}, or ignore it",
            label(table, index),
            Vec::from_iter(meanings).join(" and ")
        ),
        using,
        leaving: vec![(index, Column::Ignore)],
    })
}

/// Whether a cell reads like `5`, `Year 12` or `VII`.
fn is_year(cell: &str) -> bool {
    is_school_year(cell) || (cell.len() <= 4 && cell.chars().all(|c| "IVX".contains(c)))
}

/// Whether the classes may need the grade to differ from others, in this list or in that of another year.
fn needs_grade(table: &Table, class: usize, grade: usize) -> bool {
    let includes_grade = |row: &Row| {
        let digits = String::from_iter(row.cell(grade).matches(char::is_numeric));
        let year = if digits.is_empty() {
            row.cell(grade)
        } else {
            digits.trim_start_matches('0')
        };
        row.cell(class).contains(year)
    };
    let pairs = table
        .rows
        .iter()
        .map(|row| (row.cell(class), row.cell(grade)));
    let pairs: HashSet<(&str, &str)> = pairs
        .filter(|(name, year)| !name.is_empty() && !year.is_empty())
        .collect();
    let (names, years): (HashSet<&str>, HashSet<&str>) = pairs.iter().copied().unzip();
    (pairs.len() > names.len() || years.len() == 1) && !most_rows(table, grade, includes_grade)
}

/// Whether a column could divide a year into its classes, as the sections A and B do.
fn is_section(table: &Table, class: Option<usize>, index: usize) -> bool {
    let has_letter = |cell: &str| {
        cell.contains(char::is_numeric) && cell.ends_with(|c: char| c.is_ascii_alphabetic())
    };
    let has_bare_years = || {
        class.is_some_and(|class| {
            most_rows(table, class, |row| {
                is_year(row.cell(class)) && !has_letter(row.cell(class))
            })
        })
    };
    let cells = || {
        table
            .rows
            .iter()
            .map(|row| row.cell(index))
            .filter(|cell| !cell.is_empty())
    };
    let heading = heading_of(table, index);
    if !is_among(heading, SECTION) && !is_among(heading, CLASS_PART) {
        // Under an unknown heading, only the first letters of the alphabet count, so that `F` and `M` do not.
        let has = |letter: &str| cells().any(|cell| cell.eq_ignore_ascii_case(letter));
        let is_letter = |cell: &str| matches!(cell.as_bytes(), [b'A'..=b'H' | b'a'..=b'h']);
        return has("a") && has("b") && cells().all(is_letter) && has_bare_years();
    }

    let is_included = |class: usize| {
        most_rows(table, index, |row| {
            let (name, section) = (
                row.cell(class).to_lowercase(),
                row.cell(index).to_lowercase(),
            );
            name != section && name.ends_with(&section)
        })
    };
    let could_divide =
        mostly(table, index, is_one_character) || (cells().next().is_some() && has_bare_years());
    could_divide && !class.is_some_and(is_included)
}

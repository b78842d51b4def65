//! Reads one person from a row.

use eider_xmpp::jid::{BareJid, localpart_from_name, localpart_with_dotless_i};
use unicode_normalization::UnicodeNormalization as _;

use super::columns::{Column, Layout, is_one_character, is_own_email};
use super::table::Row;
use super::{value, workbook};

/// The values that replace a password if a spreadsheet takes it for a date or a formula. Passwords get only this check, because
/// `value`, which cleans the other cells, would reject some valid passwords and change others.
const DAMAGED_PASSWORDS: [&str; 5] = [workbook::DATE, "#DIV/0!", "#NAME?", "#REF!", "#VALUE!"];

/// One row of a list. Empty texts stand for missing values.
#[derive(Default)]
pub struct Person {
    /// Its line in the file.
    pub line: usize,
    /// The bare JID.
    pub account: String,
    /// The JID that a new account gets instead of `account`, with a plain `i` for the Turkish `ı` or `İ`. An existing account
    /// can have either.
    pub plain_account: Option<String>,
    /// Whether the user name is the first part of another organisation's address.
    pub is_from_other_domain: bool,
    /// Whether `account` was derived from `name` because the row has no user name. It may then belong to a namesake.
    pub is_found_by_name: bool,
    /// The display name, such as "Anna Meier".
    pub name: String,
    pub groups: Vec<String>,
    pub password: String,
    /// Only for writing a list. Reading puts such people into `Sheet::disabled`.
    pub is_disabled: bool,
}

impl Person {
    /// Reads the columns of a row, and derives a missing name or user name. The error describes the mistake in the row.
    pub(super) fn read(row: &Row, layout: &Layout, host: &str) -> Result<Self, String> {
        check_email(row, layout, host)?;

        let mut person = Self {
            line: row.line,
            ..Self::default()
        };
        let [mut user, mut first, mut last, mut grade] = [const { String::new() }; 4];
        for used in &layout.used {
            let cell = row.cell(used.index);
            match used.column {
                Column::User => user = value(cell)?,
                Column::Email => {
                    user = value(cell.split('@').next().unwrap_or_default())?;
                    person.is_from_other_domain = cell.contains('@') && !is_own_email(cell, host);
                }
                Column::Name => person.name = value(cell)?,
                Column::FirstName => first = value(cell)?,
                // Spanish lists have two columns of family names.
                Column::LastName => last = spaced(&last, &value(cell)?),
                Column::Grade => grade = value(cell)?,
                Column::Group => person.groups.push(value(cell)?),
                Column::Groups => {
                    let names = value(cell)?;
                    person.groups.extend(
                        names
                            .split([',', ';', '，', '；', '、'])
                            .map(|one| one.trim().to_owned()),
                    );
                }
                Column::Password if DAMAGED_PASSWORDS.contains(&cell) => {
                    return Err(
                        "the spreadsheet has replaced the password; format its column as text"
                            .to_owned(),
                    );
                }
                // A cell with only asterisks is no password: Google's export hides each password that way.
                Column::Password if cell.contains(|c| c != '*') => {
                    person.password = cell.to_owned()
                }
                Column::Password | Column::Enabled | Column::Disabled | Column::Ignore => {}
            }
        }
        // In a school's list, the first group is the class, and the grade is its year.
        if let Some(class) = person.groups.first_mut().filter(|class| !class.is_empty()) {
            check_grade(&grade, class, layout)?;
            *class = with_grade(&grade, class);
        }
        person.groups.retain(|group| !group.is_empty());
        if person.name.is_empty() {
            person.name = whole_name(&first, &last, layout);
        }
        person.name = person.name.nfc().collect();
        person.set_account(&user, host)?;
        Ok(person)
    }

    /// Sets the address from the user name, or from the name if that is empty.
    fn set_account(&mut self, user: &str, host: &str) -> Result<(), String> {
        self.is_found_by_name = user.is_empty();
        let [literal, plain] = if self.is_found_by_name {
            let name = unpadded(&self.name);
            [localpart_with_dotless_i(&name), localpart_from_name(&name)]
        } else {
            // In an address, `İ` would become an `i` with an invisible second dot.
            [
                user.to_owned(),
                String::from_iter(user.nfc()).replace('İ', "i"),
            ]
        };
        self.account = account(&literal, host)?;
        let plain = account(&plain, host).ok();
        self.plain_account = plain.filter(|plain| *plain != self.account);
        Ok(())
    }

    /// Whether the user name is a number to which a spreadsheet has added decimals or separators: `1001.0` or `20,260,101`.
    pub fn has_formatted_number(&self) -> bool {
        let user = self.account.split('@').next().unwrap_or_default();
        let parts = Vec::from_iter(user.split(['.', ',']));
        let is_formatted = match &parts[..] {
            [] | [_] => false,
            [.., "0" | "00"] => true,
            [first, rest @ ..] => first.len() <= 3 && rest.iter().all(|part| part.len() == 3),
        };
        is_formatted && parts.concat().bytes().all(|byte| byte.is_ascii_digit())
    }
}

/// Rejects a private address among the organisation's own, because its first part could be another person's user name.
fn check_email(row: &Row, layout: &Layout, host: &str) -> Result<(), String> {
    let Some(index) = layout.own_emails else {
        return Ok(());
    };

    let address = row.cell(index);
    if address.contains('@') && !is_own_email(address, host) {
        return Err(format!(
            "{address:?} is not an address of {host}; replace it with a user name, or ignore column {}",
            index + 1
        ));
    }
    Ok(())
}

/// Rejects a class such as `A` or `1班` without its grade, because it would mix the pupils of several years.
fn check_grade(grade: &str, class: &str, layout: &Layout) -> Result<(), String> {
    let Some(index) = layout.find(Column::Grade) else {
        return Ok(());
    };

    if grade.is_empty() && is_one_character(class.trim_end_matches(['班', '組', '반'])) {
        return Err(format!(
            "the class {class:?} has no grade; enter it in column {}, or use the option \"fill down\" if that had merged cells",
            index + 1
        ));
    }
    Ok(())
}

/// Whether a character is Chinese, Japanese or Korean.
pub(super) fn is_east_asian(c: char) -> bool {
    matches!(u32::from(c), 0x3005..=0x9FFF | 0xAC00..=0xD7FF | 0xF900..=0xFAFF | 0x20000..=0x3FFFF)
}

/// Chinese lists often pad a short name with spaces, which must not lead to another user name.
fn unpadded(name: &str) -> String {
    let joined = name.replace(char::is_whitespace, "");
    if joined.chars().all(is_east_asian) {
        joined
    } else {
        name.to_owned()
    }
}

fn spaced(left: &str, right: &str) -> String {
    format!("{left} {right}").trim().to_owned()
}

/// Joins the parts of a name. East Asian names have the family name first, and no space.
fn whole_name(first: &str, last: &str, layout: &Layout) -> String {
    if first.chars().chain(last.chars()).all(is_east_asian) {
        format!("{last}{first}")
    } else if layout.is_family_name_first {
        spaced(last, first)
    } else {
        spaced(first, last)
    }
}

/// The group name for a class. It includes the grade, because every grade may have a "class 1": grade 5 gives `5-1` or `5a`. A
/// class that starts with the name of its grade, as `高一1班` does, is kept. One character or a number could match by chance.
fn with_grade(grade: &str, class: &str) -> String {
    if grade.ends_with(|c: char| c.is_ascii_digit())
        && class.starts_with(|c: char| c.is_ascii_digit())
    {
        format!("{grade}-{class}")
    } else if grade.chars().count() > 1 && class.starts_with(grade) {
        class.to_owned()
    } else {
        format!("{grade}{class}")
    }
}

/// The bare JID for a user name, or for a whole address, which must be on `host`.
pub(super) fn account(user: &str, host: &str) -> Result<String, String> {
    if user.is_empty() {
        return Err("the user name is missing".to_owned());
    }
    let (name, domain) = user.split_once('@').unwrap_or((user, host));
    match BareJid::new(Some(name), domain) {
        Ok(jid) if jid.domain() == host => Ok(jid.as_str().to_owned()),
        Ok(_) => Err(format!("{user} is not an address of {host}")),
        Err(_) => Err(format!(
            "{user:?} cannot be a user name; use letters, digits, dots and hyphens"
        )),
    }
}

//! The text of the configuration file that `eider init` writes, and the decision whether it may replace an existing file.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use toml::{Table, Value, toml};

use super::answers::Answers;
use crate::admin::protocol::{Failure, FailureKind};

const DATA_DIRECTORY: &str = "data_directory";
const HEAD: &str = "\
# Eider's configuration. `eider config example` shows all options.
# After a change, run `eider reload`. It says if a restart is needed.

";

/// Fails unless the file is missing, sets at most the data directory, or may be replaced by `force`. Returns the data
/// directory that it sets.
pub(super) fn replaceable(path: &Path, force: bool) -> Result<Option<PathBuf>, Failure> {
    let name = path.display();
    let existing = match std::fs::read(path) {
        Ok(bytes) => crate::text::decode(bytes)
            .ok()
            .and_then(|text| text.parse::<Table>().ok()),
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(super::cannot_write(path, &e)),
    };
    let is_bare = |table: &Table| table.keys().all(|key| key == DATA_DIRECTORY);
    if !force && !existing.as_ref().is_some_and(is_bare) {
        let what = format!("{name} already contains a configuration");
        let hint = "edit that file, or replace it by adding --force";
        return Err(Failure::new(FailureKind::Exists, what).hint(hint));
    }
    let directory = existing.and_then(|mut table| table.remove(DATA_DIRECTORY));
    Ok(directory.and_then(|value| value.as_str().map(PathBuf::from)))
}

/// The file's text. `overrides` are the arguments of `--set`.
pub(super) fn render(
    answers: &Answers,
    data_directory: Option<PathBuf>,
    overrides: &[(String, String)],
) -> Result<String, Failure> {
    let (domain, admin) = (answers.domain.as_str(), answers.admin.as_str());
    let contact = format!("xmpp:{admin}");
    let mut table = toml! {
        [[hosts]]
        name = domain
        admins = [admin]
        contact.abuse = [contact]
    };
    // It is always written, because the default depends on the working directory.
    let directory = data_directory.unwrap_or_else(|| "eider-data".into());
    set(
        &mut table,
        DATA_DIRECTORY,
        directory.to_string_lossy().as_ref().into(),
    );
    if let Some(name) = &answers.public_name {
        set(&mut table, "public_name", name.as_str().into());
    }
    if answers.uses_acme {
        set(&mut table, "acme.agree_terms", true.into());
        set(
            &mut table,
            "listeners.web",
            vec![toml! { port = 443 }].into(),
        );
    }
    if let Some(email) = &answers.email {
        set(
            &mut table,
            "acme.contact",
            vec![format!("mailto:{email}")].into(),
        );
    }
    for (key, text) in overrides {
        let value = text.parse().unwrap_or_else(|_| text.as_str().into());
        if set(&mut table, key, value).is_none() {
            let what = format!("--set {key}: a part of this key is not a section");
            let hint = "to change a list, set the whole list, or edit the file afterwards";
            return Err(Failure::new(FailureKind::Usage, what).hint(hint));
        }
    }
    Ok(format!("{HEAD}{table}"))
}

/// Sets a dotted key. `None` if a part of it is not a section.
fn set(table: &mut Table, key: &str, value: Value) -> Option<()> {
    match key.split_once('.') {
        Some((first, rest)) => {
            let section = table.entry(first).or_insert_with(|| Table::new().into());
            set(section.as_table_mut()?, rest, value)
        }
        None => {
            table.insert(key.to_owned(), value);
            Some(())
        }
    }
}

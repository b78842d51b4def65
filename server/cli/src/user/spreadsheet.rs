//! `eider user import` and `eider user export`: accounts with their names and groups in spreadsheets.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args, ValueEnum as _};
use eider_admin::operations::spreadsheets::{ImportedUsers, UserExport, UserImport};
use eider_admin::protocol::Failure;
use eider_spreadsheet::{Column, Decoded, FILE_BYTES, HiddenRows, decode};

use crate::request::ask;
use crate::{Global, output};

/// The arguments of `eider user import`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("decision").multiple(true)))]
pub struct Import {
    /// The host, for example example.org
    host: String,
    /// An .xlsx or CSV file with columns such as "User name", "Name", "Group" and "Password", or - for standard input
    file: PathBuf,
    /// Only check the file, and show what would change
    #[arg(long, group = "decision")]
    dry_run: bool,
    /// Create new groups without a room
    #[arg(long)]
    no_rooms: bool,
    /// The encoding of a CSV file, for example gbk or windows-1250; the default is UTF-8
    #[arg(long)]
    encoding: Option<String>,
    /// The sheet to read, if the workbook has several
    #[arg(long)]
    sheet: Option<String>,
    /// Whether to import or skip the sheet's rows that are hidden or filtered out; required if it has any
    #[arg(long, value_name = "CHOICE")]
    hidden_rows: Option<HiddenRows>,
    /// Assign a column by its heading or number, for example Pupil=name or 3=ignore; can be repeated
    #[arg(long, value_name = "COLUMN=MEANING", value_parser = parse_column)]
    column: Vec<(String, Column)>,
    /// Give a row without a class that of the row above, for a CSV file that had merged cells
    #[arg(long)]
    fill_down: bool,
    /// Make the groups match the list: also rename groups, remove members and disable leavers, as far as confirmed
    #[arg(long, requires = "decision")]
    match_groups: bool,
    /// Confirm all changes that --dry-run proposes
    #[arg(long, group = "decision", requires = "match_groups")]
    confirm_proposed: bool,
    /// Confirm the change of this existing group; can be repeated
    #[arg(
        long,
        value_name = "NAME",
        group = "decision",
        requires = "match_groups"
    )]
    confirm_group: Vec<String>,
    /// Confirm that this account is disabled, or the members of this group that has nobody in the list; can be repeated
    #[arg(
        long,
        value_name = "ACCOUNT",
        group = "decision",
        requires = "match_groups"
    )]
    confirm_leaver: Vec<String>,
    /// Confirm that the possible namesakes that --dry-run lists are the same people
    #[arg(long)]
    confirm_names: bool,
    /// Only add people to groups, although the list looks like that of a new year
    #[arg(long, conflicts_with = "match_groups")]
    confirm_adding: bool,
}

/// The arguments of `eider user export`.
#[derive(Debug, Args)]
pub struct Export {
    /// The host, for example example.org
    host: String,
}

fn parse_column(text: &str) -> Result<(String, Column), String> {
    let (column, meaning) = text.rsplit_once('=').unwrap_or_default();
    let meaning = Column::from_str(meaning.trim(), true).map_err(|_| {
        let names = Vec::from_iter(Column::choices().into_iter().map(|(name, _)| name));
        format!(
            "write a heading or a number, then =, then one of: {}",
            names.join(", ")
        )
    })?;
    Ok((column.trim().to_owned(), meaning))
}

fn read_file(file: &Path) -> Result<Vec<u8>, Failure> {
    let (mut bytes, limit) = (Vec::new(), FILE_BYTES as u64 + 1);
    let read = if file.as_os_str() == "-" {
        std::io::stdin().take(limit).read_to_end(&mut bytes)
    } else {
        File::open(file).and_then(|file| file.take(limit).read_to_end(&mut bytes))
    };
    read.map_err(|error| Failure::usage(format!("cannot read {}: {error}", file.display())))?;
    Ok(bytes)
}

fn read_text(arguments: &Import) -> Result<String, Failure> {
    let bytes = read_file(&arguments.file)?;
    match decode(
        &bytes,
        arguments.encoding.as_deref(),
        arguments.sheet.as_deref(),
        arguments.hidden_rows,
    )? {
        Decoded::Text(text) => Ok(text),
        Decoded::Ambiguous(question) => {
            let what = format!("{}:\n  {}", question.reason, question.sheets.join("\n  "));
            Err(Failure::usage(what).hint("name the right one with --sheet"))
        }
        Decoded::PartlyHidden(what) => {
            Err(Failure::usage(what).hint("add --hidden-rows skip, or --hidden-rows import"))
        }
    }
}

pub async fn import(global: &Global, arguments: Import) -> Result<(), Failure> {
    let text = read_text(&arguments)?;
    let input = UserImport {
        text,
        host: arguments.host,
        columns: arguments.column.into_iter().collect(),
        fill_down: arguments.fill_down,
        dry_run: arguments.dry_run,
        no_rooms: arguments.no_rooms,
        match_groups: arguments.match_groups,
        confirm_proposed: arguments.confirm_proposed,
        confirm_groups: arguments.confirm_group,
        confirm_leavers: arguments.confirm_leaver,
        confirm_names: arguments.confirm_names,
        confirm_adding: arguments.confirm_adding,
        ..UserImport::default()
    };
    let done = ask(global, input).await?;
    if arguments.dry_run && !global.json {
        preview_rows(&done, arguments.match_groups);
        if arguments.match_groups {
            preview_matching(&done);
        }
        for account in &done.possible_namesakes {
            output::warn(format_args!(
                "{account} could be a namesake's account; if it is the same person, add --confirm-names"
            ));
        }
    }
    if !done.ignored_columns.is_empty() {
        output::warn(format_args!(
            "these columns are not used: {}",
            done.ignored_columns.join(", ")
        ));
    }
    for row in &done.skipped {
        output::warn(format_args!("line {} is skipped: {}", row.line, row.reason));
    }
    done.warnings.iter().for_each(output::warn);
    if done.looks_like_new_year && arguments.dry_run {
        output::warn("for a new year, add --match-groups; otherwise add --confirm-adding");
    }
    if done.pauses_links(arguments.dry_run) {
        output::warn("to adopt a link from `eider invite list`, run `eider invite adopt ID`");
    }
    output::result(global, &done, done.summary());
    Ok(())
}

fn preview_rows(found: &ImportedUsers, with_leaves: bool) {
    let mut heading = vec!["would", "account", "name", "joins"];
    heading.extend(with_leaves.then_some("leaves"));
    let rows = found.changes.iter().map(|one| {
        let change = if one.is_new { "create" } else { "change" };
        let mut row = vec![
            change.to_owned(),
            one.account.clone(),
            one.name.as_ref().unwrap_or(&one.listed_name).clone(),
            one.joins.join(", "),
        ];
        row.extend(with_leaves.then(|| one.leaves.join(", ")));
        row
    });
    let if_empty = if with_leaves {
        "nobody arrives or moves"
    } else {
        "nothing would change"
    };
    output::table(&heading, &Vec::from_iter(rows), if_empty);
}

fn preview_matching(found: &ImportedUsers) {
    let groups = found.groups.iter().map(|one| {
        let action = if one.is_confirmed { "apply" } else { "skip" };
        vec![action.to_owned(), one.describe()]
    });
    output::line("");
    output::table(
        &["would", "change of group"],
        &Vec::from_iter(groups),
        "no existing group would change",
    );
    let leavers = found.leavers.iter().map(|one| {
        let action = if one.is_confirmed { "disable" } else { "keep" };
        vec![
            action.to_owned(),
            one.account.clone(),
            one.name.clone().unwrap_or_default(),
            one.groups.join(", "),
        ]
    });
    output::line("");
    output::table(
        &["would", "not in the list", "name", "groups"],
        &Vec::from_iter(leavers),
        "nobody has left",
    );
}

pub async fn export(global: &Global, Export { host }: Export) -> Result<(), Failure> {
    let list = ask(global, UserExport { host }).await?;
    if list.groups_withheld {
        output::warn("the result omits groups, because the token lacks the scope groups:read");
    }

    output::result(global, &list, list.text.trim_end());
    Ok(())
}

//! Imports accounts from a spreadsheet. The preview carries the file in its forms, so the server keeps nothing in between.
//!
//! Every step posts to `run`. It asks which sheet to use if that is ambiguous, and what to do with hidden rows. It then shows a
//! dry run as the preview. Only the preview's form has the field `confirmed`, which makes it import.
//!
//! With `match_groups`, the import also changes existing groups and disables leavers. The administrator confirms each of these in
//! the preview. *Namesakes* are different people with the same name.

mod columns;

use std::collections::BTreeSet;

use eider_admin::operations::spreadsheets::{GroupChangeKind, ImportedUsers, UserImport};
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::tasks;
use eider_spreadsheet::{CODE_PAGES, Decoded, HiddenRows, Question};

use self::columns::Reading;
use super::{Outcome, SubmittedForm, TaskForm};
use crate::cell;
use crate::cell::{Action, Prose, Tone, text};
use crate::field::Field;
use crate::form::Form;
use crate::format::{capitalized, localpart, url};
use crate::view::{Details, Notice, Page, Section, Table};
use crate::visit::Visit;

/// The fields that are passed from each step to the next, besides those of the columns.
const CARRIED: [&str; 7] = [
    "file",
    "encoding",
    "sheet",
    "hidden_rows",
    "rooms",
    "match_groups",
    "fill_down",
];
/// The most bytes of group names in the link to the QR codes. With more, it selects all groups.
const LINKED_GROUP_BYTES: usize = 1_000;

pub(super) async fn form(visit: &Visit) -> Result<TaskForm, Failure> {
    let help = "An Excel workbook (.xlsx) or a CSV file, with a heading above each column. It needs names or user names. \
                Classes, groups and passwords are optional.";
    let fields = vec![
        Field::new("file", "Spreadsheet", "")
            .control("file")
            .required()
            .help(help),
        encoding(),
        Field::checkbox("rooms", "Give each new group its own chat room", true),
        match_groups(false),
    ];
    let summary = format!(
        "Creates accounts and groups on {}. You see a preview first.",
        visit.host()
    );
    Ok(TaskForm::new("Import spreadsheet", summary, fields).submit("Preview"))
}

fn encoding() -> Field {
    let mut choices = vec![("utf-8".to_owned(), "Unicode (UTF-8)".to_owned())];
    choices.extend(
        CODE_PAGES.map(|(label, languages)| (label.to_owned(), format!("{languages} ({label})"))),
    );
    Field::new("encoding", "Encoding of a CSV file", "utf-8").select(choices)
}

fn match_groups(is_on: bool) -> Field {
    Field::checkbox("match_groups", "Make the groups match the list", is_on).help(
        "For a new year: classes move up, and leavers are disabled. Otherwise nothing is removed.",
    )
}

/// The dry run that a form asks for.
fn dry_run(visit: &Visit, entered: &SubmittedForm) -> UserImport {
    UserImport {
        host: visit.host(),
        file_base64: entered.optional("file"),
        encoding: entered.optional("encoding"),
        sheet: entered.values.owned("sheet"),
        hidden_rows: match entered.optional("hidden_rows").as_deref() {
            Some("import") => Some(HiddenRows::Import),
            Some("skip") => Some(HiddenRows::Skip),
            _ => None,
        },
        columns: columns::assignments(entered),
        fill_down: entered.is_on("fill_down"),
        dry_run: true,
        no_rooms: !entered.is_on("rooms"),
        match_groups: entered.is_on("match_groups"),
        ..UserImport::default()
    }
}

pub(super) async fn run(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let show = |page: Page| Ok(Outcome::Show(Box::new(page)));
    let input = dry_run(visit, entered);
    let mut problem = Prose::default();
    if entered.is_on("confirmed") {
        let import = UserImport {
            dry_run: false,
            confirm_groups: entered.selected("groups"),
            confirm_leavers: entered.selected("leavers"),
            confirm_names: entered.is_on("names"),
            confirm_adding: entered.is_on("adding"),
            ..input.clone()
        };
        match visit.call(import).await {
            Ok(done) => return show(with_rows(finished(visit, &done), &done)),
            Err(failure) if failure.kind == FailureKind::Usage => {
                problem = Notice::failed(&failure).text
            }
            Err(failure) => return Err(failure),
        }
    }
    let file = input.clone();
    let csv = match tasks::compute(move || file.decode()).await? {
        Decoded::Text(csv) => csv,
        Decoded::Ambiguous(question) => return show(ask(visit, entered, question)),
        Decoded::PartlyHidden(what) => return show(ask_about_hidden(visit, entered, &what)),
    };
    let examined = input.clone();
    let reading = tasks::compute(move || Reading::new(&csv, &examined)).await?;
    let mut form = reading_form(visit, entered, &reading);
    let section = |form: Form| Section::new("Columns", form).class("card columns");
    let summary = match visit.call(input).await {
        Ok(result) => {
            let page = preview(visit, entered, &reading, &result, problem);
            return show(with_rows(page.section(section(form)), &result));
        }
        Err(failure) if failure.kind != FailureKind::Usage => return Err(failure),
        Err(_) if reading.has_doubts() => {
            "Nothing has been saved yet. Some columns are unclear, so choose an answer for each."
        }
        Err(failure) => {
            form.problem = Notice::failed(&failure).text;
            "Choose what each column means, or correct the file and upload it again."
        }
    };
    let back = [("back", crate::form::back(visit))];
    let page = Page::new("Check the list", summary);
    let page = page.action(visit.task("Upload again", "import", &back));
    show(page.section(section(form)))
}

/// A form with these fields, which also passes on the file and the earlier choices.
fn next_step(visit: &Visit, entered: &SubmittedForm, submit: &str, mut fields: Vec<Field>) -> Form {
    let visible = fields.len();
    for (name, value) in &entered.values.0 {
        let is_carried = CARRIED.contains(&name.as_str());
        if is_carried && fields[..visible].iter().all(|field| field.name != *name) {
            fields.push(Field::new(name, "", value).control("hidden"));
        }
    }
    Form {
        has_file: true,
        ..Form::new(visit, submit, fields)
    }
}

fn ask(visit: &Visit, entered: &SubmittedForm, question: Question) -> Page {
    let sheets = question.sheets.into_iter().map(|name| (name.clone(), name));
    let field = Field::new("sheet", "Which sheet has the list?", "")
        .select(sheets.collect())
        .control("radios");
    question_page(visit, entered, question.reason, field)
}

fn ask_about_hidden(visit: &Visit, entered: &SubmittedForm, what: &str) -> Page {
    let label = "Do the hidden rows belong to the list?";
    let mut field = Field::new("hidden_rows", label, "").control("radios");
    field.add_choice("skip", "No, skip them", false);
    field.add_choice("import", "Yes, import them", false);
    question_page(visit, entered, what, field)
}

fn question_page(visit: &Visit, entered: &SubmittedForm, reason: &str, field: Field) -> Page {
    let form = next_step(visit, entered, "Preview", vec![field]);
    Page::new("Import spreadsheet", &format!("{}.", capitalized(reason)))
        .section(Section::new("", form).class("card narrow"))
}

/// The form that changes how the file is read.
fn reading_form(visit: &Visit, entered: &SubmittedForm, reading: &Reading) -> Form {
    let mut fields = reading.fields();
    let help = "A row without a class gets that of the row above. Use this if a CSV file had merged cells.";
    fields.push(Field::checkbox("fill_down", "Fill down", entered.is_on("fill_down")).help(help));
    fields.push(match_groups(entered.is_on("match_groups")));
    next_step(visit, entered, "Update preview", fields)
}

fn preview(
    visit: &Visit,
    entered: &SubmittedForm,
    reading: &Reading,
    result: &ImportedUsers,
    problem: Prose,
) -> Page {
    if result.changes.is_empty() && result.groups.is_empty() && result.leavers.is_empty() {
        let page = Page::new("Nothing to import", &result.summary());
        return page
            .action(Some(Action::link("Accounts", accounts_page(visit))))
            .section(warnings(result));
    }
    let mut fields = confirmations(result);
    if entered.is_on("confirmed") {
        for field in &mut fields {
            field.refill(&entered.values.all(&field.name));
        }
    }
    fields.push(Field::new("confirmed", "", "1").control("hidden"));
    fields.extend(reading.hidden_fields());
    let fixed = Details::new([
        ("New groups", text(result.new_groups.join(", "))),
        ("Columns not used", text(result.ignored_columns.join(", "))),
    ]);
    let form = Form {
        problem,
        fixed,
        ..next_step(visit, entered, "Import", fields)
    };
    Page::new(
        "Preview",
        &format!("Nothing has been saved yet. {}", result.summary()),
    )
    .section(warnings(result))
    .section(Section::new("", form).class("card confirmations"))
}

/// A checkbox for each group and each leaver. The proposed ones are selected.
fn confirmations(result: &ImportedUsers) -> Vec<Field> {
    let mut groups = Field::new("groups", "Change these groups", "")
        .control("checkboxes")
        .help("Each group keeps its room. Nobody joins or leaves a group that is not selected.");
    let mut leavers = Field::new(
        "leavers",
        "Disable these people, who are not in the list",
        "",
    )
    .control("checkboxes")
    .help("They can no longer log in. Nothing is deleted, and you can enable them again.");
    for one in &result.groups {
        let field = match one.kind {
            // Neither the group nor any of its members is in the file, so its checkbox disables all its members.
            GroupChangeKind::Absent => &mut leavers,
            _ => &mut groups,
        };
        field.add_choice(&one.group, &one.describe(), one.is_confirmed);
    }
    let mut sorted = Vec::from_iter(&result.leavers);
    sorted.sort_by_key(|one| (!one.is_confirmed, &one.groups));
    for one in sorted {
        let words = one
            .name
            .iter()
            .cloned()
            .chain([localpart(&one.account)])
            .chain(one.groups.clone());
        leavers.add_choice(
            &one.account,
            &Vec::from_iter(words).join(" · "),
            one.is_confirmed,
        );
    }
    let mut fields = vec![groups, leavers];
    if !result.possible_namesakes.is_empty() {
        let help = format!(
            "Rows that could be other people change these accounts: {}. Give a newcomer an unused `User name`.",
            result.possible_namesakes.join(", ")
        );
        fields.push(
            Field::checkbox("names", "These are the same people, not namesakes", false).help(&help),
        );
    }
    if result.looks_like_new_year {
        let help =
            "People stay in their groups, and can read the history of the rooms that they join.";
        fields
            .push(Field::checkbox("adding", "This is not a new year: only add", false).help(help));
    }
    fields
}

fn accounts_page(visit: &Visit) -> String {
    url("/console/accounts", &[("host", &visit.host())])
}

/// The parameters that select the sheets of the new accounts in the form for QR codes.
fn groups_of_newcomers(done: &ImportedUsers) -> Vec<(&str, &str)> {
    let newcomers = || done.changes.iter().filter(|one| one.is_new);
    let groups = BTreeSet::from_iter(newcomers().filter_map(|one| one.joins.first()));
    let mut query = Vec::from_iter(groups.iter().map(|&name| ("group", name.as_str())));
    if groups.iter().map(|name| name.len()).sum::<usize>() > LINKED_GROUP_BYTES {
        query = vec![("all_groups", "1")];
    }
    if newcomers().any(|one| one.joins.is_empty()) {
        query.push(("ungrouped", "1"));
    }
    query
}

fn finished(visit: &Visit, done: &ImportedUsers) -> Page {
    let list = accounts_page(visit);
    let page = if visit.has_source() || done.changes.iter().all(|one| !one.is_new) {
        Page::new("Import finished", &done.summary()).action(Some(Action::link("Accounts", list)))
    } else {
        let mut query = groups_of_newcomers(done);
        query.push(("back", &list));
        let codes = visit.task("Print QR codes", "print-codes", &query);
        let summary = format!(
            "{} With a QR code, each person chooses a password.",
            done.summary()
        );
        Page::new("Import finished", &summary)
            .action(visit.task("Limit whom they talk to", "edit-host", &[("back", &list)]))
            .action(Some(Action::link("Accounts", list)))
            .action(codes.map(Action::primary))
    };
    page.section(warnings(done))
}

fn warnings(result: &ImportedUsers) -> Option<Section> {
    let lines = Vec::from_iter(
        result
            .warnings
            .iter()
            .map(|one| format!("{}.", capitalized(one))),
    );
    (!lines.is_empty())
        .then(|| Section::new("", Notice::new("warn", &lines.join("\n"))).class("warnings"))
}

/// Adds the tables of the skipped and the changed rows.
fn with_rows(page: Page, result: &ImportedUsers) -> Page {
    let skipped = result
        .skipped
        .iter()
        .map(|row| [text(&row.reason), cell::number(row.line)]);
    let skipped = Section::new("Skipped rows", Table::new(&["Reason", "Line"], skipped, ""));
    let rows = result.changes.iter().map(|one| {
        let state = if one.is_new {
            cell::badge(Tone::Good, "New")
        } else if one.leaves.is_empty() {
            cell::badge(Tone::Warn, "Existing account")
        } else {
            cell::badge(Tone::Warn, "Moves").note(format!("from {}", one.leaves.join(", ")))
        };
        [
            text(&one.account),
            state,
            text(&one.listed_name).note(if one.name.is_some() && !one.is_new {
                "new name"
            } else {
                ""
            }),
            text(one.joins.join(", ")),
            cell::number(one.line),
        ]
    });
    let changes = Table::new(
        &["Account", "State", "Name", "Joins", "Line"],
        rows,
        "Everybody in this file is already on the server.",
    );
    page.section((!result.skipped.is_empty()).then_some(skipped))
        .section(Section::new("People", changes))
}

//! The forms for everyday tasks, under `/console/do/`. Unlike a generated form, each shows the current values and can run several
//! operations. The query names the task's subject, and `back` is the page to return to.

pub mod accounts;
mod codes;
pub mod contact_policy;
mod groups;
pub mod hosts;
mod import;
mod invitations;
mod plan;
pub mod quotas;
mod reports;
pub mod rooms;
mod tokens;

use std::collections::BTreeSet;
use std::convert::Infallible;

use axum::body::Bytes;
use axum::extract::Path;
use axum::http::{HeaderMap, header};
use axum::response::Response;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_admin::operations as ops;
use eider_admin::protocol::{Failure, FailureKind};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, stream};
use serde_json::Value;

use crate::cell::{Action, Prose};
use crate::field::Field;
use crate::form::{Form, back, redirect_when_done};
use crate::submission::Submission;
use crate::view::{Page, Section};
use crate::visit::{Pairs, Visit};
use crate::{declared, edits, layout, result, sizes, submission};

type Step<'a, T> = BoxFuture<'a, Result<T, Failure>>;

pub struct Task {
    name: &'static str,
    /// The task is offered to callers who may run this operation.
    pub operation: &'static str,
    form: for<'a> fn(&'a Visit) -> Step<'a, TaskForm>,
    run: for<'a> fn(&'a Visit, &'a SubmittedForm) -> Step<'a, Outcome>,
}

macro_rules! task {
    ($name:literal, $operation:expr, $form:path, $run:path) => {
        Task {
            name: $name,
            operation: $operation,
            form: |visit| Box::pin($form(visit)),
            run: |visit, entered| Box::pin($run(visit, entered)),
        }
    };
}

#[rustfmt::skip]
const TASKS: &[Task] = &[
    task!("add-account", ops::users::UserAdd::NAME, accounts::add_form, accounts::add),
    task!("edit-account", ops::users::UserSet::NAME, accounts::edit_form, accounts::edit),
    task!("set-password", ops::users::UserPasswd::NAME, accounts::password_form, accounts::set_password),
    task!("edit-quotas", ops::quotas::QuotaSet::NAME, quotas::edit_form, quotas::edit),
    task!("add-credit", ops::quotas::CreditAdd::NAME, quotas::credit_form, quotas::add_credit),
    task!("import", ops::spreadsheets::UserImport::NAME, import::form, import::run),
    task!("print-codes", ops::invitations::InvitationReset::NAME, codes::form, codes::run),
    task!("invite", ops::invitations::InvitationCreate::NAME, invitations::form, invitations::run),
    task!("add-group", ops::groups::GroupAdd::NAME, groups::add_form, groups::add),
    task!("edit-group", ops::groups::GroupSet::NAME, groups::edit_form, groups::edit),
    task!("add-members", ops::groups::GroupSet::NAME, groups::add_members_form, groups::add_members),
    task!("remove-member", ops::groups::GroupSet::NAME, groups::remove_member_form, groups::remove_member),
    task!("add-room", ops::rooms::RoomCreate::NAME, rooms::add_form, rooms::add),
    task!("edit-room", ops::rooms::RoomSet::NAME, rooms::edit_form, rooms::edit),
    task!("room-access", ops::rooms::RoomSet::NAME, rooms::access_form, rooms::set_access),
    task!("resolve-report", ops::retraction::RoomModerate::NAME, reports::form, reports::run),
    task!("add-token", ops::tokens::TokenAdd::NAME, tokens::form, tokens::run),
    task!("add-host", ops::hosts::HostAdd::NAME, hosts::add_form, hosts::add),
    task!("edit-host", ops::contact_policies::ContactPolicySet::NAME, hosts::edit_form, hosts::edit),
];

pub fn find(name: &str) -> Option<&'static Task> {
    TASKS.iter().find(|task| task.name == name)
}

struct TaskForm {
    title: &'static str,
    summary: String,
    fields: Vec<Field>,
    /// The label of its button.
    submit: &'static str,
}

impl TaskForm {
    fn new(title: &'static str, summary: impl Into<String>, fields: Vec<Field>) -> Self {
        Self {
            title,
            summary: summary.into(),
            fields,
            submit: title,
        }
    }

    /// A form that shows current values, and changes only those that its user changes.
    fn edit(title: &'static str, summary: impl Into<String>, mut fields: Vec<Field>) -> Self {
        fields.push(edits::shown_field(&fields));
        Self::new(title, summary, fields).submit("Save")
    }

    fn submit(self, submit: &'static str) -> Self {
        Self { submit, ..self }
    }

    fn page(mut self, visit: &Visit, problem: Prose) -> Page {
        declared::mark(visit, &mut self.fields);
        let form = Form {
            problem,
            ..Form::new(visit, self.submit, self.fields)
        };
        Page::new(self.title, &self.summary).section(Section::new("", form).class("card narrow"))
    }
}

/// A submitted form.
struct SubmittedForm {
    /// In a form from [`TaskForm::edit`], these are the current values with the user's changes.
    values: Pairs,
    /// The fields that differ from the current values.
    changed: Vec<String>,
}

impl SubmittedForm {
    fn text(&self, name: &str) -> &str {
        self.values.get(name).unwrap_or_default().trim()
    }

    fn optional(&self, name: &str) -> Option<String> {
        Some(self.text(name).to_owned()).filter(|text| !text.is_empty())
    }

    /// The values of the checkboxes with this name that are selected.
    fn selected(&self, name: &str) -> Vec<String> {
        let values = self.values.all(name);
        values.into_iter().map(str::to_owned).collect()
    }

    fn is_on(&self, name: &str) -> bool {
        self.values.get(name).is_some()
    }

    fn number(&self, name: &str) -> Result<Option<u32>, Failure> {
        let number = self
            .optional(name)
            .map(|text| text.parse::<u32>())
            .transpose();
        number.map_err(|_| {
            Failure::usage(format!(
                "\"{}\" is not a positive whole number",
                self.text(name)
            ))
        })
    }

    /// A number of bytes, which is entered with a unit.
    fn size(&self, name: &str) -> Result<Option<i64>, Failure> {
        let size = self.optional(name).map(|text| sizes::parse(&text));
        size.transpose()
            .map_err(|problem| Failure::usage(format!("\"{}\" {problem}", self.text(name))))
    }

    /// The value of the control that [`validity`] creates.
    fn valid_seconds(&self) -> Result<Option<u64>, Failure> {
        Ok(self.number("valid_seconds")?.map(u64::from))
    }

    /// The items of a list that is separated by spaces, commas or line breaks.
    fn words(&self, name: &str) -> Vec<&str> {
        let words = self
            .text(name)
            .split(|c: char| c.is_whitespace() || c == ',' || c == ';');
        words.filter(|word| !word.is_empty()).collect()
    }

    fn if_changed(&self, name: &str) -> Option<String> {
        self.changed
            .iter()
            .any(|one| one == name)
            .then(|| self.text(name).to_owned())
    }
}

enum Outcome {
    /// Returns to the previous page, with the success message for this key of `wording`.
    Done(&'static str),
    /// The same, but opens this page.
    Open(String, &'static str),
    Show(Box<Page>),
}

impl Outcome {
    /// Shows the result of an operation below the page's heading.
    fn result(visit: &Visit, mut page: Page, operation: &str, value: Value) -> Self {
        page.sections = result::sections(operation, value);
        Self::Show(Box::new(
            page.action(Some(Action::link("Back", back(visit).to_owned()))),
        ))
    }
}

/// The control for the validity of a link or a token, in seconds.
fn validity(selected_hours: u32, days: &[u32]) -> Field {
    let hours: BTreeSet<u32> = days
        .iter()
        .map(|days| days * 24)
        .chain([selected_hours])
        .collect();
    let seconds = hours.into_iter().map(|hours| hours * 3_600);
    let choices = seconds.map(|seconds| {
        (
            seconds.to_string(),
            crate::format::duration(f64::from(seconds)),
        )
    });
    Field::new(
        "valid_seconds",
        "Valid for",
        &(selected_hours * 3_600).to_string(),
    )
    .select(choices.collect())
}

fn allowed(visit: &Visit, name: &str) -> Result<&'static Task, Failure> {
    let task = find(name)
        .ok_or_else(|| Failure::new(FailureKind::NotFound, "the console has no such form"))?;
    if !visit.may(task.operation) {
        return Err(layout::forbidden(task.operation));
    }
    Ok(task)
}

pub async fn show(visit: Visit, Path(name): Path<String>) -> Response {
    let form = match allowed(&visit, &name) {
        Ok(task) => (task.form)(&visit).await,
        Err(failure) => Err(failure),
    };
    let page = form.map(|form| form.page(&visit, Prose::default()));
    layout::show(&visit, page).await
}

/// Reads a form in either encoding. An uploaded file becomes its Base64.
async fn read(headers: &HeaderMap, body: Bytes) -> Result<Pairs, Failure> {
    let kind = headers
        .get(header::CONTENT_TYPE)
        .and_then(|kind| kind.to_str().ok());
    let Ok(boundary) = multer::parse_boundary(kind.unwrap_or_default()) else {
        return Ok(Pairs::parse(&body));
    };
    let broken =
        |error: multer::Error| Failure::usage(format!("the upload is incomplete: {error}"));
    let mut parts = multer::Multipart::new(stream::iter([Ok::<_, Infallible>(body)]), boundary);
    let mut pairs = Vec::new();
    while let Some(part) = parts.next_field().await.map_err(broken)? {
        let name = part.name().unwrap_or_default().to_owned();
        let is_file = part.file_name().is_some();
        let bytes = part.bytes().await.map_err(broken)?;
        let value = if is_file {
            BASE64_STANDARD.encode(&bytes)
        } else {
            String::from_utf8_lossy(&bytes).into_owned()
        };
        pairs.push((name, value));
    }
    Ok(Pairs(pairs))
}

/// Runs a submitted form, or shows it again with the reason why it has failed.
async fn answer(task: &'static Task, submitted: Submission) -> Response {
    let (visit, mut values) = (&submitted.visit, submitted.values);
    let mut form = match (task.form)(visit).await {
        Ok(form) => form,
        Err(failure) => return layout::show(visit, Err(failure)).await,
    };
    let changed = edits::apply(&mut form.fields, &mut values);
    let entered = SubmittedForm { values, changed };
    let outcome = match submitted.interruption {
        Some(failure) => Err(failure),
        None => (task.run)(visit, &entered).await,
    };

    match outcome {
        Ok(Outcome::Done(key)) => redirect_when_done(back(visit), key),
        Ok(Outcome::Open(page, key)) => redirect_when_done(&page, key),
        Ok(Outcome::Show(page)) => layout::show(visit, Ok(*page)).await,
        Err(failure) => {
            let problem = submission::problem(visit, &failure, "Send it again to finish it.");
            let page = form.page(visit, problem);
            layout::render(visit, layout::status_of(&failure), page).await
        }
    }
}

pub async fn submit(
    visit: Visit,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    match (allowed(&visit, &name), read(&headers, body).await) {
        (Ok(task), Ok(values)) => {
            let answer = move |submitted| answer(task, submitted).boxed();
            submission::once(visit, values, answer).await
        }
        (Err(failure), _) | (_, Err(failure)) => layout::show(&visit, Err(failure)).await,
    }
}

//! The one route that runs any operation: `GET` shows its form, which is also the confirmation, and `POST` runs it.
//!
//! Arguments in the query are *fixed*: the form shows them, but they cannot be edited. The parameter `back` is the page to return
//! to, and `done` tells that page which success message to show. A `Visit` is the request's context: its caller and its query.

use askama::Template;
use axum::body::Bytes;
use axum::extract::Path;
use axum::response::{IntoResponse as _, Redirect, Response};
use eider_admin::operations::erasure::UserErase;
use eider_admin::operations::users::UserRemove;
use eider_admin::operations::{Entry, Request};
use eider_admin::protocol::{Failure, FailureKind, Reply};
use eider_base::tasks;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::cell::{Action, Prose};
use crate::field::Field;
use crate::inputs::{Input, Kind};
use crate::view::{Details, Notice, Page, Section};
use crate::visit::{Pairs, Visit};
use crate::{cell, format, input_overrides, layout, result, visit, wording};

#[derive(Template)]
#[template(path = "console/form.html")]
pub struct Form {
    pub action: String,
    pub problem: Prose,
    pub fixed: Details,
    pub fields: Vec<Field>,
    pub advanced: Vec<Field>,
    pub has_file: bool,
    pub warning: String,
    pub back: String,
    pub submit: String,
}

impl Form {
    /// A form that posts to the current URL. `submit` is the label of its button.
    pub fn new(visit: &Visit, submit: &str, fields: Vec<Field>) -> Self {
        let has_file = fields.iter().any(|field| field.control == "file");
        let (advanced, fields) = fields.into_iter().partition(|field| field.is_advanced);
        Self {
            // An empty value removes the parameter.
            action: visit.url_with("done", ""),
            problem: Prose::default(),
            fixed: Details::default(),
            fields,
            advanced,
            has_file,
            warning: String::new(),
            back: back(visit).to_owned(),
            submit: submit.to_owned(),
        }
    }
}

/// An operation that the caller may run, with its inputs.
struct OperationForm {
    entry: &'static Entry,
    inputs: Vec<Input>,
    /// The key of its title, warning and success message in [`wording`]. It is usually the operation's name.
    key: &'static str,
}

impl OperationForm {
    async fn find(visit: &Visit, name: &str) -> Result<Self, Failure> {
        let Some(entry) = visit::entry(name).filter(|entry| !entry.declaration.streams) else {
            let message = format!("there is no form for the operation {name}");
            return Err(Failure::new(FailureKind::NotFound, message));
        };
        if !visit.may(name) {
            return Err(layout::forbidden(name));
        }
        let inputs = input_overrides::inputs(visit, entry).await?;
        let key = wording::key(entry.declaration.name, &visit.query);
        Ok(Self { entry, inputs, key })
    }

    fn page(&self, visit: &Visit, entered: Option<&Pairs>, problem: Prose) -> Page {
        let (mut fixed, mut fields) = (Vec::new(), Vec::new());
        for input in self.inputs.iter().filter(|input| !input.is_hidden) {
            match (fixed_value(visit, input), entered) {
                (Some(value), _) if input.kind == Kind::Boolean => {
                    fixed.push((input.label.clone(), cell::yes_no(value == "true")));
                }
                (Some(value), _) => fixed.push((input.label.clone(), cell::text(value))),
                (None, Some(form)) => fields.push(input.field(&form.all(&input.path).join("\n"))),
                (None, None) => fields.push(input.field(&input.initial)),
            }
        }
        let title = wording::title(self.key);
        let form = Form {
            problem,
            fixed: Details::new(fixed),
            warning: self.warning(visit),
            ..Form::new(visit, &title, fields)
        };
        let summary = self.entry.summary.split(", and returns").next();
        let summary = format!("{}.", summary.unwrap_or_default().trim_end_matches('.'));
        Page::new(&title, &summary).section(Section::new("", form).class("card narrow"))
    }

    /// The warning that the confirmation shows. It is extended if the operation would lock an administrator out.
    fn warning(&self, visit: &Visit) -> String {
        let warning = wording::of(self.key).warning;
        let account = visit.address(visit.query.get("account").unwrap_or_default());
        let locks_out = matches!(
            self.key,
            wording::USER_DISABLE | UserErase::NAME | UserRemove::NAME
        );
        // The usual warning is enough unless the account is on one of the caller's hosts and is an administrator.
        if !locks_out
            || visit
                .account_link(&account)
                .and(visit.role(&account))
                .is_none()
        {
            return warning.to_owned();
        }
        let whose = if visit.caller.name() == account {
            "your own"
        } else {
            "an administrator's"
        };
        format!(
            "This is {whose} account. If no administrator is left, only the server's operator can appoint one. {warning}"
        )
    }

    async fn arguments(&self, visit: &Visit, form: &Pairs) -> Result<Value, String> {
        let mut arguments = json!({});
        for input in &self.inputs {
            let posted = form.all(&input.path).join("\n");
            let entered = fixed_value(visit, input).unwrap_or(&posted);
            let entered =
                input_overrides::complete(visit, self.entry.declaration.name, &input.path, entered)
                    .await;
            input.apply(&entered, &mut arguments)?;
        }
        Ok(arguments)
    }

    async fn run(&self, visit: &Visit, form: &Pairs) -> Result<Value, Failure> {
        let usage = |message: String| Failure::new(FailureKind::Usage, message);
        let arguments = self.arguments(visit, form).await.map_err(usage)?;
        let request = (self.entry.parse)(arguments).map_err(|e| usage(e.to_string()))?;
        let mut replies = start(visit, request);
        while let Some(reply) = replies.recv().await {
            match reply {
                Reply::Done { result } => return Ok(result),
                Reply::Failed { failure } => return Err(failure),
                reply => visit.record_silent_members(reply),
            }
        }
        let message = "the operation ended without a result, so it may or may not have been done";
        Err(Failure::new(FailureKind::Failed, message))
    }
}

/// Runs a request in its own task, so that a change is completed and recorded even if the browser leaves.
pub fn start(visit: &Visit, request: Request) -> mpsc::Receiver<Reply> {
    let (sender, replies) = mpsc::channel(16);
    let (commands, caller) = (visit.commands.clone(), visit.caller.clone());
    tasks::spawn(async move { commands.run(caller, request, &sender).await });
    replies
}

/// The input's value if the URL fixes it. A URL cannot set a password or a hidden input, which the user would not see.
fn fixed_value<'a>(visit: &'a Visit, input: &Input) -> Option<&'a str> {
    let value = visit.query.get(&input.path);
    value.filter(|_| input.kind != Kind::Password && !input.is_hidden)
}

/// The page to return to, which is always one of the console's.
pub fn back(visit: &Visit) -> &str {
    format::own_page(visit.query.get("back"))
}

pub async fn show(visit: Visit, Path(name): Path<String>) -> Response {
    let operation = OperationForm::find(&visit, &name).await;
    let page = operation.map(|operation| operation.page(&visit, None, Prose::default()));
    layout::show(&visit, page).await
}

pub async fn submit(visit: Visit, Path(name): Path<String>, body: Bytes) -> Response {
    let operation = match OperationForm::find(&visit, &name).await {
        Ok(operation) => operation,
        Err(failure) => return layout::show(&visit, Err(failure)).await,
    };
    let form = Pairs::parse(&body);
    let value = match operation.run(&visit, &form).await {
        Ok(value) => value,
        Err(failure) => {
            let page = operation.page(&visit, Some(&form), Notice::failed(&failure).text);
            return layout::render(&visit, layout::status_of(&failure), page).await;
        }
    };
    let back = back(&visit);
    // Show the result instead of a plain success message if some cluster members have not answered or are still pending.
    let is_complete = visit.silent.lock().is_empty() && value["pending_members"][0].is_null();
    if is_complete && !wording::of(operation.key).success.is_empty() {
        return redirect_when_done(back, operation.key);
    }
    let mut page = Page::new(&wording::title(operation.key), "This is the result.")
        .action(Some(Action::link("Back", back.to_owned())));
    page.sections = result::sections(&name, value);
    layout::show(&visit, Ok(page)).await
}

/// Opens a page of the console, which shows the success message for `key`.
pub fn redirect_when_done(page: &str, key: &str) -> Response {
    let separator = if page.contains('?') { '&' } else { '?' };
    Redirect::to(&format!("{page}{separator}done={key}")).into_response()
}

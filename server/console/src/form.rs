//! The one route that runs any operation: `GET` shows its form, which is also the confirmation, and `POST` runs it.
//!
//! Arguments in the query are *fixed*: the form shows them, but they cannot be edited. The parameter `back` is the page to return
//! to, and `done` tells that page which success message to show. A `Visit` is the request's context: its caller and its query.

use askama::Template;
use axum::body::Bytes;
use axum::extract::Path;
use axum::response::{IntoResponse as _, Redirect, Response};
use eider_admin::operations::{Entry, Request};
use eider_admin::protocol::{Failure, FailureKind, Reply};
use eider_base::tasks;
use futures_util::FutureExt as _;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::cell::{Action, Prose};
use crate::confirmation::Confirmation;
use crate::field::Field;
use crate::inputs::{Input, Kind};
use crate::submission::Submission;
use crate::view::{Details, Notice, Page, Section};
use crate::visit::{Pairs, Visit};
use crate::{
    cell, confirmation, edits, format, input_overrides, layout, result, submission, visit, wording,
};

#[derive(Template)]
#[template(path = "console/form.html")]
pub struct Form {
    pub action: String,
    pub submission: String,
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
            submission: visit.submission.clone(),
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

    async fn page(
        &self,
        visit: &Visit,
        entered: Option<&Pairs>,
        problem: Prose,
    ) -> Result<Page, Failure> {
        let Confirmation { details, warning } = Confirmation::of(visit, self.key).await?;
        let (mut fixed, mut fields, mut initial) = (Vec::new(), Vec::new(), Vec::new());
        for input in self.inputs.iter().filter(|input| !input.is_hidden) {
            match fixed_value(visit, input) {
                Some(_) if details.iter().any(|(label, _)| *label == input.label) => {}
                Some(value) if input.kind == Kind::Boolean => {
                    fixed.push((input.label.clone(), cell::yes_no(value == "true")));
                }
                Some(value) => fixed.push((input.label.clone(), cell::text(value))),
                None => {
                    let value = entered.map(|form| form.all(&input.path).join("\n"));
                    fields.push(input.field(value.as_ref().unwrap_or(&input.initial)));
                    initial.push(input.field(&input.initial));
                }
            }
        }
        fixed.extend(details);
        if self.inputs.iter().any(|input| input.is_current) {
            fields.push(edits::shown_field(&initial));
        }

        let title = wording::title(self.key);
        let form = Form {
            problem,
            fixed: Details::new(fixed),
            warning,
            ..Form::new(visit, &title, fields)
        };
        let summary = self.entry.summary.split(", and returns").next();
        let summary = format!("{}.", summary.unwrap_or_default().trim_end_matches('.'));
        Ok(Page::new(&title, &summary).section(Section::new("", form).class("card narrow")))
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

    async fn run(&self, visit: &Visit, form: &Pairs) -> Result<Response, Failure> {
        let back = back(visit);
        if edits::is_untouched(form) {
            return Ok(Redirect::to(back).into_response());
        }
        let arguments = self.arguments(visit, form).await.map_err(Failure::usage)?;
        let request = (self.entry.parse)(arguments).map_err(|e| Failure::usage(e.to_string()))?;
        if let Some(page) = confirmation::page_for(visit, &request).await? {
            return Ok(Redirect::to(&page).into_response());
        }
        let value = visit.run(request).await?;

        // Show the result instead of a plain success message if some cluster members have not answered or are still pending.
        let is_complete = visit.silent.lock().is_empty() && value["pending_members"][0].is_null();
        if is_complete && !wording::of(self.key).success.is_empty() {
            return Ok(redirect_when_done(back, self.key));
        }
        let mut page = Page::new(&wording::title(self.key), "This is the result.")
            .action(Some(Action::link("Back", back.to_owned())));
        page.sections = result::sections(self.entry.declaration.name, value);
        Ok(layout::show(visit, Ok(page)).await)
    }

    /// Runs a submitted form, or shows it again with the reason why it has failed.
    async fn answer(self, submitted: Submission) -> Response {
        let (visit, form) = (&submitted.visit, &submitted.values);
        let failure = match submitted.interruption {
            Some(failure) => failure,
            None => match self.run(visit, form).await {
                Ok(response) => return response,
                Err(failure) => failure,
            },
        };
        // An arbitrary operation, such as sending a message, may take effect again.
        let problem = if self.entry.declaration.changes {
            submission::problem(
                visit,
                &failure,
                "Send it again, unless it has done its job.",
            )
        } else {
            Notice::failed(&failure).text
        };
        match self.page(visit, Some(form), problem).await {
            Ok(page) => layout::render(visit, layout::status_of(&failure), page).await,
            Err(_) => layout::show(visit, Err(failure)).await,
        }
    }
}

/// Runs a request in its own task, and returns its replies.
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
    let page = match OperationForm::find(&visit, &name).await {
        Ok(operation) => operation.page(&visit, None, Prose::default()).await,
        Err(failure) => Err(failure),
    };
    layout::show(&visit, page).await
}

pub async fn submit(visit: Visit, Path(name): Path<String>, body: Bytes) -> Response {
    let operation = match OperationForm::find(&visit, &name).await {
        Ok(operation) => operation,
        Err(failure) => return layout::show(&visit, Err(failure)).await,
    };
    let answer = move |submitted| operation.answer(submitted).boxed();
    submission::once(visit, Pairs::parse(&body), answer).await
}

/// Opens a page of the console, which shows the success message for `key`.
pub fn redirect_when_done(page: &str, key: &str) -> Response {
    let separator = if page.contains('?') { '&' } else { '?' };
    Redirect::to(&format!("{page}{separator}done={key}")).into_response()
}

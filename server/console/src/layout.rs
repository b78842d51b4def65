//! The frame around each page: the menu, messages about the server's state, and the security headers.

use askama::Template;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use eider_admin::operations::Identity;
use eider_admin::operations::server::ServerStatus;
use eider_admin::protocol::{Failure, FailureKind};

use crate::cell::Text;
use crate::format::url;
use crate::pages::MENU;
use crate::view::{Notice, Page, Section};
use crate::visit::Visit;
use crate::{assets, declared, visit, wording};

/// Allows only the console's own files: no inline script or style, and no `eval`. Firefox loads icons under `default-src`.
const POLICY: &str = "default-src 'self'; object-src 'none'; frame-src 'none'; base-uri 'none'; form-action 'self'; \
    frame-ancestors 'none'";

#[derive(Template)]
#[template(path = "console/page.html")]
struct Document {
    page: Page,
    menu: Vec<MenuLink>,
    user: Text,
    /// What is wrong with the server, or missing from this page.
    trouble: Text,
    /// The outcome of the last action.
    done: &'static str,
    version: &'static str,
}

struct MenuLink {
    /// The heading above it, if it is the first of its group.
    group: &'static str,
    label: &'static str,
    href: String,
    icon: &'static str,
    is_current: bool,
}

fn menu(visit: &Visit) -> Vec<MenuLink> {
    let current = visit.path.split('/').nth(2).unwrap_or_default();
    let hosts = visit.hosts();
    let selected = visit.selected_host();
    let selected = selected.filter(|host| hosts.len() > 1 && hosts.contains(host));
    let mut links = Vec::new();
    for (group, pages) in MENU {
        let mut heading = *group;
        for (href, label, operation) in *pages {
            let name = href.split('/').nth(2);
            // The list of operations has no control that would show the selected host.
            let host = match &selected {
                Some(host) if name != Some("operations") => host.as_str(),
                _ => "",
            };
            if operation.is_empty() || visit.may(operation) {
                links.push(MenuLink {
                    group: std::mem::take(&mut heading),
                    label,
                    href: url(href, &[("host", host)]),
                    icon: name.unwrap_or("overview"),
                    is_current: name.unwrap_or_default() == current,
                });
            }
        }
    }
    links
}

async fn trouble(visit: &Visit) -> String {
    let mut sentences = Vec::new();
    let status = visit.call(ServerStatus { member: None }).await;
    if let Some(reason) = status.ok().and_then(|status| status.reason) {
        sentences.push(format!("This server is degraded: {reason}."));
    }
    let silent = Vec::from_iter(visit.silent.lock().clone());
    if !silent.is_empty() {
        let members = silent.join(", ");
        sentences.push(format!(
            "This is incomplete, because these members did not answer: {members}."
        ));
    }
    sentences.join(" ")
}

/// The failure for a page or a form whose operation the caller may not run.
pub fn forbidden(operation: &str) -> Failure {
    let scope = visit::entry(operation).map(|entry| entry.declaration.scope());
    let what = format!(
        "This needs the scope `{}`, for all hosts that it concerns",
        scope.unwrap_or_default()
    );
    Failure::new(FailureKind::Forbidden, what)
}

pub fn status_of(failure: &Failure) -> StatusCode {
    eider_admin::api::problem(failure).status()
}

/// Shows a page, or why there is none.
pub async fn show(visit: &Visit, page: Result<Page, Failure>) -> Response {
    let failure = match page {
        Ok(mut page) => {
            if let Some(notice) = declared::notice(visit) {
                page.sections.insert(0, notice);
            }
            return render(visit, StatusCode::OK, page).await;
        }
        Err(failure) => failure,
    };
    let (title, summary) = match failure.kind {
        FailureKind::Forbidden => ("Not allowed", ""),
        FailureKind::NotFound => ("Not found", ""),
        FailureKind::Database => (
            "No database",
            "Sessions and the charts of the last hour do not need the database.",
        ),
        _ => ("This page cannot be shown", ""),
    };
    let notice = Section::new("", Notice::failed(&failure)).class("");
    let page = Page::new(title, summary).section(notice);
    render(visit, status_of(&failure), page).await
}

pub async fn render(visit: &Visit, status: StatusCode, page: Page) -> Response {
    let trouble = Text::new(trouble(visit).await);
    let user = match &visit.caller.identity {
        Identity::Console { account: None, .. } => "Login link".to_owned(),
        _ => visit.caller.name(),
    };
    let document = Document {
        page,
        menu: menu(visit),
        user: Text::new(user),
        trouble,
        done: wording::of(visit.query.get("done").unwrap_or_default()).success,
        version: assets::version(),
    };
    respond(status, &document)
}

/// Shows the page that answered a form once more.
pub fn repeat(html: &str) -> Response {
    let status = r#"<div id="status" role="status">"#;
    let notice = Notice::new(
        "warn",
        "This form had already been sent, and was not run again. This is its result.",
    );
    let html = html.replacen(status, &format!("{status}{notice}"), 1);
    respond(StatusCode::OK, &html)
}

pub fn respond(status: StatusCode, document: &impl ToString) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-store"),
        // With `no-referrer`, browsers would send `Origin: null` with the console's own forms.
        (header::REFERRER_POLICY, "same-origin"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (status, headers, document.to_string()).into_response()
}

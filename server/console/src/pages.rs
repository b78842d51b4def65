//! The pages of the console, with their routes and the menu.

mod accounts;
mod archive;
mod archive_databases;
mod audit;
mod downloads;
mod federation;
mod groups;
mod hooks;
mod host_overview;
mod hosts;
mod members;
mod message_status;
mod monitoring;
mod operations;
mod overview;
mod quotas;
mod reports;
mod rooms;
mod sessions;
mod tokens;
mod traffic;
mod transfers;
mod users;

use std::sync::Arc;

use axum::Router;
use axum::response::Redirect;
use axum::routing::{MethodRouter, get};
use eider_admin::operations as ops;
use eider_admin::protocol::{Failure, FailureKind};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::format::localpart;
use crate::view::Page;
use crate::visit::Visit;
use crate::{form, layout, tasks, trace};

/// The path and the label of a page, and the operation that a caller needs for it.
type MenuItem = (&'static str, &'static str, &'static str);

/// The groups of the menu. The second segment of a path is also the name of the page's icon.
#[rustfmt::skip]
pub const MENU: &[(&str, &[MenuItem])] = &[
    ("", &[
        ("/console", "Overview", ""),
        ("/console/charts", "Charts", ops::metrics::MetricHistory::NAME),
        ("/console/alerts", "Alerts and limits", ops::alerts::AlertList::NAME),
        ("/console/check", "Check", ops::check::Check::NAME),
    ]),
    ("Users", &[
        ("/console/accounts", "Accounts", ops::users::UserList::NAME),
        ("/console/groups", "Groups", ops::groups::GroupList::NAME),
        ("/console/sessions", "Sessions", ops::sessions::SessionList::NAME),
        (message_status::PATH, "Message status", ops::messages::MessageStatus::NAME),
        ("/console/invitations", "Invitations", ops::invitations::InvitationList::NAME),
        ("/console/reports", "Abuse reports", ops::reports::ReportList::NAME),
        ("/console/announcements", "Announcements", ops::notices::NoticeShow::NAME),
    ]),
    ("Services", &[
        ("/console/rooms", "Rooms", ops::rooms::RoomList::NAME),
        ("/console/pubsub", "Pubsub", ops::pubsub::PubsubList::NAME),
        ("/console/uploads", "Uploads", ops::uploads::UploadList::NAME),
        ("/console/transfers", "File transfers", ops::transfers::TransferList::NAME),
        ("/console/federation", "Federation", ops::federation::FederationList::NAME),
        ("/console/components", "Components", ops::components::ComponentList::NAME),
    ]),
    ("Server", &[
        ("/console/members", "Members", ops::server::ServerStatus::NAME),
        ("/console/hosts", "Hosts", ops::hosts::HostShow::NAME),
        ("/console/certificates", "Certificates", ops::certificates::CertificateList::NAME),
        ("/console/hooks", "Hooks", ops::hooks::HookList::NAME),
        ("/console/tokens", "API tokens", ops::tokens::TokenList::NAME),
        ("/console/audit", "Audit log", ops::audit::AuditList::NAME),
        ("/console/operations", "Operations", ""),
    ]),
];

/// All pages under `/console`. They need the extensions `Caller`, `Arc<Commands>` and `Arc<Policy>`.
#[rustfmt::skip]
pub fn routes() -> Router {
    Router::new()
        .route("/console", page(overview::show))
        .route("/console/", get(|| async { Redirect::to("/console") }))
        .route("/console/accounts", page(accounts::list))
        .route("/console/accounts/show", page(accounts::show))
        .route("/console/accounts/archive", page(archive::show))
        .route("/console/accounts/avatar", get(downloads::avatar))
        .route("/console/accounts/export", get(downloads::accounts))
        .route("/console/alerts", page(monitoring::alerts))
        .route("/console/announcements", page(users::announcements))
        .route("/console/audit", page(audit::list))
        .route("/console/certificates", page(hosts::certificates))
        .route("/console/charts", page(monitoring::charts))
        .route("/console/check", page(monitoring::check))
        .route("/console/components", page(federation::components))
        .route("/console/do/{task}", get(tasks::show).post(tasks::submit))
        .route("/console/federation", page(federation::domains))
        .route("/console/groups", page(groups::list))
        .route("/console/groups/show", page(groups::show))
        .route("/console/hooks", page(hooks::list))
        .route("/console/hosts", page(hosts::list))
        .route("/console/hosts/show", page(hosts::show))
        .route("/console/invitations", page(users::invitations))
        .route("/console/members", page(members::list))
        .route(message_status::PATH, page(message_status::show))
        .route("/console/operations", page(operations::list))
        .route("/console/pubsub", page(rooms::nodes))
        .route("/console/pubsub/show", page(rooms::node))
        .route("/console/reports", page(reports::list))
        .route("/console/reports/show", page(reports::show))
        .route("/console/rooms", page(rooms::list))
        .route("/console/rooms/show", page(rooms::show))
        .route("/console/run/{operation}", get(form::show).post(form::submit))
        .route("/console/sessions", page(sessions::list))
        .route("/console/sessions/events", get(trace::events))
        .route("/console/sessions/trace", page(trace::page))
        .route("/console/tokens", page(tokens::list))
        .route("/console/transfers", page(transfers::list))
        .route("/console/uploads", page(accounts::uploads))
        .route("/console/{unknown}", page(unknown))
}

/// Serves a page inside the layout. A page that the menu hides from the caller is refused.
fn page<F, R>(build: F) -> MethodRouter
where
    F: Fn(Visit) -> R + Send + Sync + 'static,
    R: Future<Output = Result<Page, Failure>> + Send + 'static,
{
    boxed_page(Arc::new(move |visit: Visit| build(visit).boxed()))
}

type BuildPage = dyn Fn(Visit) -> BoxFuture<'static, Result<Page, Failure>> + Send + Sync;

/// All pages share this handler's type, so axum's generic code is compiled only once.
fn boxed_page(build: Arc<BuildPage>) -> MethodRouter {
    get(move |visit: Visit| async move {
        let page = match missing_operation(&visit) {
            Some(operation) => Err(layout::forbidden(operation)),
            None => build(visit.clone()).await,
        };
        layout::show(&visit, page).await
    })
}

fn missing_operation(visit: &Visit) -> Option<&'static str> {
    let mut items = MENU.iter().flat_map(|(_, items)| items.iter());
    let (_, _, operation) = *items.find(|item| item.0 == visit.path)?;
    (!operation.is_empty() && !visit.may(operation)).then_some(operation)
}

async fn unknown(_: Visit) -> Result<Page, Failure> {
    let what = "The console has no such page";
    Err(Failure::new(FailureKind::NotFound, what))
}

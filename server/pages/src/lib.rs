//! The HTML pages for invitations (`/invite/TOKEN`) and for managing an account (`/account`).
//!
//! They use no JavaScript, and a cookie only during a sign-in at a provider. A member keeps no state for them, so any member can
//! answer any request.

mod account;
mod apps;
mod device_passwords;
mod devices;
mod download;
mod html;
mod invite;
mod language;
mod layout;
mod request;
mod sign_in;
mod ticket;
mod user_search;

use std::sync::Arc;

use axum::Router;
use axum::middleware::map_response;
use axum::routing::get;
use eider_config::Config;
use eider_core::account::changes::AccountChanges;
use eider_core::account::invitations::Invitations;
use eider_net::stream::StreamParts;

use self::download::Downloads;
use self::ticket::Tickets;

/// The parts of the server that the pages use.
pub struct PageParts {
    /// The configuration, the database, and the limits on logins.
    pub streams: Arc<StreamParts>,
    /// Changes passwords and revokes clients.
    pub changes: AccountChanges,
    /// Creates and redeems invitations.
    pub invitations: Arc<Invitations>,
}

/// The state of the handlers.
struct Pages {
    parts: PageParts,
    tickets: Tickets,
    downloads: Downloads,
}

impl Pages {
    fn config(&self) -> Arc<Config> {
        self.parts.streams.config.borrow().clone()
    }
}

/// The routes of both pages. Messengers fetch links to show a preview, so only POST requests change anything, and a provider's
/// redirect, which needs the cookie.
pub fn routes(parts: PageParts) -> Router {
    let tickets = Tickets::new(&parts.streams.config.borrow(), &*parts.streams.random);
    Router::new()
        .route("/invite/{token}", get(invite::show).post(invite::submit))
        .route("/account", get(account::show).post(account::submit))
        .route_layer(map_response(layout::protect))
        .with_state(Arc::new(Pages {
            parts,
            tickets,
            downloads: Downloads::default(),
        }))
}

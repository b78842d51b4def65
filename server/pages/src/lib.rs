//! The HTML pages for invitations (`/invite/TOKEN`) and for managing an account (`/account`).
//!
//! They use no JavaScript, and cookies only while a login is being handed over, and after a logout. The server keeps no session
//! state for them, so any member of a cluster can answer any request.

mod account;
mod apps;
mod chat;
mod device_passwords;
mod devices;
mod download;
mod files;
mod form_time;
mod html;
mod invite;
mod language;
mod layout;
mod logout;
mod omemo_devices;
mod own_invitations;
mod request;
mod sign_in;
mod ticket;
mod user_search;

use std::sync::Arc;

use axum::Router;
use axum::middleware::map_response;
use axum::routing::{get, post};
use eider_config::Config;
use eider_core::account::changes::AccountChanges;
use eider_core::account::invitations::Invitations;
use eider_net::stream::StreamParts;
use eider_tls::KeyRing;
use eider_xep::pep::Pep;

use self::download::Downloads;
use self::form_time::Locks;
use self::ticket::Tickets;

pub struct PageParts {
    /// The configuration, the database, and the limits on logins.
    pub streams: Arc<StreamParts>,
    /// Changes passwords and revokes clients.
    pub changes: AccountChanges,
    pub invitations: Arc<Invitations>,
    /// Lists and deletes OMEMO devices.
    pub pep: Arc<Pep>,
    /// Encrypt the proofs of a login.
    pub secrets: KeyRing,
}

struct Pages {
    parts: PageParts,
    tickets: Tickets,
    downloads: Downloads,
    locks: Locks,
}

impl Pages {
    fn config(&self) -> Arc<Config> {
        self.parts.streams.config.borrow().clone()
    }
}

/// The routes of both pages. Messengers fetch links to show a preview, so GET requests change nothing. The exception is the
/// redirect from an OpenID Connect provider, which needs the sign-in cookie.
pub fn routes(parts: PageParts) -> Router {
    let tickets = Tickets::new(&parts.secrets);
    Router::new()
        .route("/invite/{token}", get(invite::show).post(invite::submit))
        .route("/invite/{token}/", get(invite::without_slash))
        .route("/invite/{token}/qr", get(invite::qr_code))
        .route("/account", get(account::show).post(account::submit))
        .route("/chat/open", post(chat::open))
        .route("/chat/login", post(chat::redeem))
        .route_layer(map_response(layout::protect))
        .with_state(Arc::new(Pages {
            parts,
            tickets,
            downloads: Downloads::default(),
            locks: Locks::default(),
        }))
}

//! Each form of the account page carries the time at which it was shown. That tells a form that is sent again, by a reload, a
//! double tap or the browser's history, from a new one, without any state on the server.
//!
//! A logout stores its time in a cookie too, with which the browser's older forms are refused. That covers a logout that the
//! server cannot store, because the database fails or a restart has changed the tickets' key.

use axum::http::HeaderMap;
use axum::response::Response;
use eider_base::clock;
use eider_storage::{AccountId, Timestamp};
use tokio::sync::{Mutex, MutexGuard};

use crate::html::{Html, html};
use crate::request::Form;
use crate::{layout, sign_in};

const LOGOUT_COOKIE: &str = "__Host-eider-logout";
/// The longest that browsers keep a cookie. A restored tab can have forms of any age.
const LOGOUT_SECONDS: u32 = 400 * 86_400;
/// How far another member's clock may be ahead.
const CLOCK_SKEW_MICROS: i64 = 3600 * 1_000_000;
const LOCKS: usize = 32;

/// The hidden field with the time. It never precedes the logout, whose time can be from a member whose clock is ahead.
pub fn field(logged_out_at: Timestamp) -> Html {
    html!(
        "<input type='hidden' name='shown' value='{now}'>",
        now = clock::timestamp().max(logged_out_at).0.to_string()
    )
}

/// When a form was shown, or zero. The browser can send any number, so it is limited.
pub fn shown_at(form: &Form) -> Timestamp {
    let shown = form.get("shown").parse::<i64>().unwrap_or_default();
    Timestamp(shown.min(clock::timestamp().0 + CLOCK_SKEW_MICROS))
}

/// Whether a form was shown before this time.
pub fn precedes(form: &Form, time: Timestamp) -> bool {
    let shown = form.get("shown").parse::<i64>();
    shown.is_ok_and(|shown| shown < time.0)
}

/// Ends the validity of the forms that the browser has been shown, except those of `next_page`.
pub fn log_out(next_page: impl FnOnce() -> Response) -> Response {
    let now = clock::timestamp().0.to_string();
    let response = layout::with_cookie(next_page(), LOGOUT_COOKIE, &now, LOGOUT_SECONDS);
    sign_in::note_logout(response)
}

/// The time of this browser's last logout, if the form was shown before it.
pub fn later_logout(headers: &HeaderMap, form: &Form) -> Option<Timestamp> {
    let time = Timestamp(sign_in::cookie(headers, LOGOUT_COOKIE)?.parse().ok()?);
    precedes(form, time).then_some(time)
}

/// Makes the second request of a double tap wait for the first, so that it sees what that has created.
#[derive(Default)]
pub struct Locks([Mutex<()>; LOCKS]);

impl Locks {
    pub async fn lock(&self, account: AccountId) -> MutexGuard<'_, ()> {
        self.0[account.0.unsigned_abs() as usize % LOCKS]
            .lock()
            .await
    }
}

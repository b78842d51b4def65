//! A logout from the account page stores its time, which ends the account's tickets and older login forms in every browser.
//!
//! The members' clocks may differ. A ticket therefore names the logout that preceded it, and is not compared with a clock.

use axum::response::Response;
use eider_base::clock;
use eider_core::account::changes::{Account, Mark};
use eider_storage::{Error, Timestamp};
use eider_xmpp::jid::BareJid;

use crate::Pages;
use crate::html::html;
use crate::language::Texts;
use crate::layout::{Problem, page};
use crate::ticket::Ticket;

/// The time of the account's last logout, or zero.
pub async fn last(pages: &Pages, account: &BareJid) -> Result<Timestamp, Error> {
    let (account, storage) = (Account::of(account), &*pages.parts.streams.storage);
    let found = Mark::LoggedOut(&account).get(storage).await?;
    Ok(found.unwrap_or_default())
}

/// Stores a logout of the ticket's account. Returns the time that the next login form must not precede.
pub async fn record(pages: &Pages, sealed: &str) -> Result<Timestamp, Error> {
    let now = clock::timestamp();
    // An expired ticket counts too, because its login form is still in the browser's history.
    let Some(ticket) = pages.tickets.unseal::<Ticket>(sealed, Timestamp::default()) else {
        return Ok(now);
    };
    let account = Account::of(&ticket.account);
    let storage = &*pages.parts.streams.storage;
    let id = storage
        .account_id(&account.host, &account.localpart)
        .await?;
    if id.is_none_or(|id| id.0 != ticket.id) {
        return Ok(now);
    }

    // An expired ticket counts only once, or its holder could end the account's logins forever.
    let previous = last(pages, &ticket.account).await?;
    let has_expired = pages.tickets.unseal::<Ticket>(sealed, now).is_none();
    if has_expired && previous != ticket.logged_out_at {
        return Ok(previous);
    }

    // Both times can be from a member whose clock is ahead.
    let latest = previous.max(ticket.login_shown_at);
    let at = now.max(Timestamp(latest.0 + 1));
    Mark::LoggedOut(&account).set_at(storage, at).await?;
    Ok(at)
}

/// The page of a logout that could not be stored, with a button to try again.
pub fn failed(texts: &Texts, sealed: &str, error: &Error) -> Response {
    let form = html!(
        "<form method='post'><input type='hidden' name='ticket' value='{ticket}'>\
         <input type='hidden' name='action' value='log_out'><button>{button}</button></form>",
        ticket = sealed,
        button = texts.log_out,
    );
    let problem = Problem::unavailable(texts, error);
    page(texts, &texts.account, Some(problem), form)
}

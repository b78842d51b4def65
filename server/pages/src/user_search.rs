//! The account page's setting for whether all users of the host can find the user (XEP-0055).

use eider_config::Feature;
use eider_core::account::user_search::{index, is_always_listed};
use eider_storage::Error;
use eider_xmpp::jid::BareJid;

use crate::Pages;
use crate::html::{Html, html};
use crate::language::Texts;
use crate::layout::section;

/// Stores the choice from the form.
pub async fn set(pages: &Pages, account: &BareJid, choice: &str) -> Result<Html, Error> {
    let (storage, name) = (
        &*pages.parts.streams.storage,
        account.localpart().unwrap_or_default(),
    );
    if let Some(id) = storage.account_id(account.domain(), name).await? {
        index(storage, account, id, Some(choice == "true")).await?;
    }
    Ok(Html::default())
}

/// The section with the setting, if the host has a user search. `form` puts fields and a button's text into a form.
pub async fn show(
    pages: &Pages,
    texts: &Texts,
    account: &BareJid,
    form: impl Fn(Html, &str) -> Html,
) -> Result<Html, Error> {
    let (storage, name) = (
        &*pages.parts.streams.storage,
        account.localpart().unwrap_or_default(),
    );
    let config = pages.config();
    let host = config.host(account.domain());
    let has_search = host.is_some_and(|host| host.has(Feature::Search));
    let id = storage.account_id(account.domain(), name).await?;
    let Some(id) = id.filter(|_| has_search) else {
        return Ok(Html::default());
    };
    if host.is_some_and(|host| is_always_listed(host, account)) {
        let state = texts.search_listed.with("host", account.domain());
        let text = html!("<p>{state}</p>", state = state);
        return Ok(section(&texts.search, text));
    }

    let (state, other, button) = match storage.search_is_listed(id).await? {
        Some(true) => (&texts.search_listed, "false", &texts.search_leave),
        _ => (&texts.search_unlisted, "true", &texts.search_join),
    };
    let fields = html!(
        "<input type='hidden' name='listed' value='{other}'><p>{state}</p>",
        other = other,
        state = state.with("host", account.domain()),
    );
    Ok(section(&texts.search, form(fields, button.as_ref())))
}

//! The page that lists the API tokens.

use eider_admin::accounts::date;
use eider_admin::operations::tokens::declared::NEVER;
use eider_admin::operations::tokens::{TokenAdopt, TokenList, TokenRemove};
use eider_admin::protocol::Failure;
use eider_storage::Creator;

use crate::cell;
use crate::cell::{Action, Tone, text};
use crate::view::{Page, Section, Table};
use crate::visit::{LIMIT, Visit};

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let host = visit.host_or_all();
    let list = TokenList {
        host: host.clone(),
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let mut tokens = visit.call(list).await?;
    let pages = visit.pages(&mut tokens, |one| one.name.clone());
    let rows = tokens.iter().map(|one| {
        let host = host.as_deref().unwrap_or_default();
        let fixed = [("name", one.name.as_str()), ("host", host)];
        let expires = match (cell::seconds_until(&one.expires), &one.pause_reason) {
            (Some(..=0), _) => cell::badge(Tone::Bad, "Expired"),
            (_, Some(reason)) => cell::badge(Tone::Bad, "Paused").note(reason),
            (_, None) if one.expires == date(NEVER) => text("Never"),
            (_, None) => cell::time(&one.expires),
        };
        let adopt = visit.action("Adopt", TokenAdopt::NAME, &fixed);
        let hosts = if one.hosts.is_empty() {
            "All".to_owned()
        } else {
            one.hosts.join("\n")
        };
        [
            text(&one.name),
            cell::code(one.scopes.join(", ")),
            text(hosts),
            cell::time(&one.created).note(format!("by {}", one.created_by)),
            expires,
            cell::buttons(
                &one.name,
                [
                    adopt.filter(|_| one.paused && one.created_by != Creator::TAKEN_OUT),
                    visit.action("Revoke", TokenRemove::NAME, &fixed),
                ],
            ),
        ]
    });
    let columns = ["Token", "Scopes", "Hosts", "Created", "Expires", ""];
    let empty = "There are no tokens. Create one for each program that uses the API.";
    let table = Table::new(&columns, rows, empty).pages(pages);
    let summary = "Tokens let programs use the HTTP API. Only their hashes are stored.";
    Ok(Page::new("API tokens", summary)
        .action(Some(Action::link("API reference", "/api/v1".to_owned())))
        .action(
            visit
                .task("Create token", "add-token", &[])
                .map(Action::primary),
        )
        .filter(visit.host_filter(true))
        .section(Section::new("", table)))
}

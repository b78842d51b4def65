//! An account's archived messages. Nothing is read until a reason is given, and the audit log records each page that is read.

use eider_admin::operations::archive::{ArchiveConversations, ArchiveMessages};
use eider_admin::protocol::Failure;

use crate::cell::{Action, text};
use crate::format::url;
use crate::view::{Notice, Page, Section, Table};
use crate::visit::{LIMIT, ROWS, Visit};
use crate::{cell, layout};

/// The filters for messages, with their labels.
const FILTERS: [(&str, &str); 3] = [("with", "With"), ("text", "Words"), ("thread", "Thread")];

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    if !visit.may(ArchiveMessages::NAME) {
        return Err(layout::forbidden(ArchiveMessages::NAME));
    }
    let account = visit.require("account")?;
    let summary = "These are private messages. Each page that you read is recorded in the audit log, with your reason.";
    let mut why = visit.filter("reason", "Reason");
    why.is_required = true;
    let mut page = Page::new(&format!("Archive of {account}"), summary)
        .filter(Some(visit.filter("account", "").control("hidden")))
        .filter(Some(why));
    let Some(reason) = visit.query.get("reason") else {
        let notice = Notice::new("", "State why you need to read this archive.");
        return Ok(page.section(Section::new("", notice).class("")));
    };
    page.filters
        .extend(FILTERS.map(|(name, label)| visit.filter(name, label)));
    let is_filtered = FILTERS
        .iter()
        .any(|(name, _)| visit.query.get(name).is_some());
    let section = if is_filtered {
        messages(&visit, account, reason).await?
    } else {
        conversations(&visit, account, reason).await?
    };
    Ok(page.section(section))
}

async fn conversations(visit: &Visit, account: &str, reason: &str) -> Result<Section, Failure> {
    let list = ArchiveConversations {
        account: account.to_owned(),
        reason: reason.to_owned(),
        after: visit.query.owned("after"),
        limit: LIMIT,
    };
    let mut found = visit.call(list).await?;
    let pages = visit.pages(&mut found, |one| one.with.clone());
    let rows = found.iter().map(|one| {
        let query = [
            ("account", account),
            ("reason", reason),
            ("with", &one.with),
        ];
        [
            text(&one.with).link(Some(url(&visit.path, &query))),
            cell::time(&one.last_message),
        ]
    });
    let table = Table::new(&["With", "Last message"], rows, "The archive is empty.");
    Ok(Section::new("Conversations", table.pages(pages)))
}

async fn messages(visit: &Visit, account: &str, reason: &str) -> Result<Section, Failure> {
    let list = ArchiveMessages {
        account: account.to_owned(),
        reason: reason.to_owned(),
        with: visit.query.owned("with"),
        text: visit.query.owned("text"),
        thread: visit.query.owned("thread"),
        after: visit.query.get("after").and_then(|text| text.parse().ok()),
        limit: ROWS as u32,
        ..ArchiveMessages::default()
    };
    let found = visit.call(list).await?;
    let next = found
        .next
        .map(|next| visit.url_with("after", &next.to_string()));
    let rows = found.messages.into_iter().map(|one| {
        let note = match (one.outgoing, one.deleted) {
            (true, false) => "sent",
            (true, true) => "sent, deleted",
            (false, false) => "received",
            (false, true) => "received, deleted",
        };
        [
            cell::optional(one.body),
            text(one.with).note(note),
            cell::optional(one.thread),
            cell::exact_time(&one.at),
        ]
    });
    let columns = ["Message", "With", "Thread", "When"];
    let table = Table::new(&columns, rows, "No message on this page matches.");
    let pages = Vec::from_iter(next.map(|href| Action::link("Next page", href)));
    Ok(Section::new("Messages", table.pages(pages)))
}

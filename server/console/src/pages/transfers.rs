//! The usage records of the SOCKS5 proxy.

use eider_admin::operations::transfers::TransferList;
use eider_admin::protocol::Failure;

use crate::cell::text;
use crate::view::{Page, Section, Table};
use crate::visit::{LIMIT, Visit};
use crate::{cell, format};

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let list = TransferList {
        host: visit.host_or_all(),
        account: visit.query.owned("account"),
        month: None,
        after: visit.query.owned("after"),
        limit: LIMIT,
    };
    let mut found = visit.call(list).await?;
    let pages = visit.pages(&mut found, |one| one.cursor.clone());
    let rows = found.iter().map(|one| {
        [
            text(&one.account).link(visit.account_link(&one.account)),
            text(&one.peer),
            cell::size(one.bytes),
            text(format::label(&one.outcome)),
            cell::time(&one.started),
        ]
    });
    let columns = ["Account", "Other party", "Size", "Outcome", "Started"];
    let empty = "There are no transfers. The proxy runs only if file_proxy.enabled is set.";
    let summary = "Files that clients sent to each other through the SOCKS5 proxy.";
    Ok(Page::new("File transfers", summary)
        .filter(visit.host_filter(true))
        .filter(Some(visit.filter("account", "Account")))
        .section(Section::new(
            "",
            Table::new(&columns, rows, empty).pages(pages),
        )))
}

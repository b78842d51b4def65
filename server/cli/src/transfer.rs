//! `eider transfer`: lists the usage records of the SOCKS5 proxy (XEP-0065).

use clap::Subcommand;
use eider_admin::operations::transfers::{TransferInfo, TransferList};
use eider_admin::protocol::Failure;

use crate::page::Page;
use crate::request::ask;
use crate::{Global, output};

/// List file transfers through the proxy
#[derive(Debug, Subcommand)]
pub enum Transfer {
    /// List the usage records of file transfers through the proxy, newest first
    List {
        /// List only the transfers that were charged to this account
        account: Option<String>,
        /// List only the transfers of this host's accounts
        #[arg(long)]
        host: Option<String>,
        /// List only the transfers that started in this month (UTC), for example 2026-03
        #[arg(long)]
        month: Option<String>,
        /// Continue after this cursor, which a list that --limit cuts short ends with
        #[arg(long, value_name = "CURSOR")]
        after: Option<String>,
        /// The maximum number of transfers to list
        #[arg(long, default_value_t = 100)]
        limit: u32,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// If an argument is invalid, or the records cannot be read.
pub async fn run(global: &Global, command: Transfer) -> Result<(), Failure> {
    let Transfer::List {
        account,
        host,
        month,
        after,
        limit,
    } = command;
    let page = Page {
        after,
        limit: Some(limit),
    };
    let (after, limit) = page.request();
    let limit = limit.unwrap_or_default();
    let request = TransferList {
        host,
        account,
        month,
        after,
        limit,
    };
    let found = page.cut(ask(global, request).await?, "transfers", |one| &one.cursor);
    if global.json {
        found.iter().for_each(output::json);
        return Ok(());
    }
    let row = |one: TransferInfo| {
        let size = output::bytes(one.bytes);
        vec![one.started, one.account, one.peer, size, one.outcome]
    };
    let rows: Vec<_> = found.into_iter().map(row).collect();
    let head = ["started", "account", "peer", "size", "outcome"];
    output::table(&head, &rows, "no transfers");
    Ok(())
}

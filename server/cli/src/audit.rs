//! `eider audit`: lists the audit log.

use clap::Args;
use eider_admin::operations::audit::{AuditInfo, AuditList, ENTRIES_MAX};
use eider_admin::protocol::Failure;
use serde_json::json;

use crate::request::ask;
use crate::{Global, output};

/// The arguments of `eider audit`.
#[derive(Debug, Args)]
pub struct Audit {
    /// List only the entries of this host
    #[arg(long)]
    host: Option<String>,
    /// List only the entries of the API request that had this X-Request-Id
    #[arg(long, value_name = "ID")]
    request_id: Option<String>,
    /// Continue after the entry with this id
    #[arg(long, value_name = "ID")]
    after: Option<String>,
    /// The maximum number of entries to list
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..i64::from(ENTRIES_MAX)))]
    limit: u32,
}

/// Runs the command.
///
/// # Errors
/// If the arguments are wrong, or the database fails.
pub async fn run(global: &Global, arguments: Audit) -> Result<(), Failure> {
    let limit = arguments.limit;
    // Request one entry more than the limit, to find out whether the list continues.
    let request = AuditList {
        host: arguments.host,
        request_id: arguments.request_id,
        after: arguments.after,
        limit: Some(limit + 1),
    };
    let mut entries = ask(global, request).await?;
    if entries.len() > limit as usize {
        entries.truncate(limit as usize);
        let last = entries.last().map_or("", |entry| entry.id.as_str());
        output::warn(format_args!(
            "there are older entries; continue with --after {last}"
        ));
    }
    if global.json {
        entries.iter().for_each(output::json);
        return Ok(());
    }
    let rows: Vec<_> = entries.into_iter().map(row).collect();
    let heading = ["time", "who", "from", "operation", "outcome", "details"];
    output::table(&heading, &rows, "no entries");
    Ok(())
}

fn row(entry: AuditInfo) -> Vec<String> {
    let from = match entry.address {
        Some(address) => format!("{} {address}", entry.front_end),
        None => entry.front_end,
    };
    let arguments = entry.arguments.as_object().into_iter().flatten();
    let arguments = arguments.filter(|(_, value)| !value.is_null() && **value != json!([]));
    let arguments = arguments.map(|(name, value)| format!("{name}={value}"));
    let details: Vec<_> = arguments
        .chain(entry.detail.map(|detail| format!("({detail})")))
        .chain(entry.request_id.map(|id| format!("[request {id}]")))
        .collect();
    // A caller chose these texts, which must not control the terminal or reorder the line.
    let escape = |c: char| match c {
        '"' | '\'' | '\\' => c.to_string(),
        _ => c.escape_debug().to_string(),
    };
    let details = details.join(" ").chars().map(escape).collect();
    vec![
        entry.at,
        entry.caller,
        from,
        entry.operation,
        entry.outcome,
        details,
    ]
}

//! Fetches one page of a list, and builds the URL of the next page.
//!
//! An operation's `Paging` says what the next page's argument `after` is: the result's field `next` (`Cursor`), a field of the
//! last row (`By`), or the last row's name (`PerHost`). A `PerHost` list is ordered within each host, and the given fields of a
//! row, joined with `@`, form `name@domain`.

use serde_json::Value;

use super::call::Call;
use super::{Arguments, Success, url};
use crate::operations::{Paging, host_of};
use crate::protocol::{Failure, FailureKind};

/// Fetches one page. A full page always has a `next`, so the last page can be empty.
pub(super) async fn fetch(
    call: &Call,
    paging: Paging,
    mut arguments: Arguments,
) -> Result<Success, Failure> {
    let limit = arguments.get("limit").and_then(Value::as_u64);
    let limit = limit.unwrap_or_default() as usize;
    let has_host = arguments.get("host").is_some_and(Value::is_string);
    let mut page = match paging {
        Paging::PerHost(_) if !has_host => across_hosts(call, &arguments, limit).await?,
        _ => call.run(arguments.clone()).await?,
    };
    let rows = page.result.as_array().filter(|rows| rows.len() == limit);
    let after = match (paging, rows.and_then(|rows| rows.last())) {
        (Paging::Cursor, _) => page.result["next"].clone(),
        (_, None) => Value::Null,
        (Paging::By(field), Some(last)) => last[field].clone(),
        (Paging::PerHost(fields), Some(last)) => match position(fields, last) {
            (name, _) if has_host => name.into(),
            (name, domain) => format!("{name}@{domain}").into(),
        },
    };
    if after.is_null() {
        return Ok(page);
    }
    arguments.insert("after".to_owned(), after);
    page.next = Some(url(call.endpoint, &arguments));
    Ok(page)
}

/// The name and the domain of a row of a [`Paging::PerHost`] list.
pub fn position(fields: &[&str], row: &Value) -> (String, String) {
    let parts: Vec<_> = fields
        .iter()
        .filter_map(|field| row[*field].as_str())
        .collect();
    let address = parts.join("@");
    let (name, domain) = address.rsplit_once('@').unwrap_or_default();
    (name.to_owned(), domain.to_owned())
}

/// Fills a page from the caller's hosts, one after another. `after` is then a whole address.
async fn across_hosts(
    call: &Call,
    arguments: &Arguments,
    limit: usize,
) -> Result<Success, Failure> {
    let config = call.commands.config.get();
    let mut hosts: Vec<&str> = config.hosts.iter().map(|host| host.name.as_str()).collect();
    hosts.retain(|host| call.caller.hosts.allows(host));
    if hosts.is_empty() {
        // The caller has no hosts. Running the operation produces the proper refusal.
        return call.run(arguments.clone()).await;
    }
    let mut after = None;
    if let Some(address) = arguments.get("after").and_then(Value::as_str) {
        let (name, domain) = address.rsplit_once('@').unwrap_or_default();
        let first = hosts
            .iter()
            .position(|host| host_of(domain, &config) == Some(*host));
        let first = first.ok_or_else(|| {
            let what = "without host, after must be an address on one of your hosts";
            Failure::new(FailureKind::Usage, what)
        })?;
        hosts.drain(..first);
        after = Some(name);
    }
    let (mut page, mut rows) = (Success::default(), Vec::new());
    for host in hosts {
        if rows.len() >= limit {
            break;
        }
        let mut arguments = arguments.clone();
        arguments.insert("host".to_owned(), host.into());
        arguments.insert("after".to_owned(), after.take().into());
        arguments.insert("limit".to_owned(), (limit - rows.len()).into());
        let part = call.run(arguments).await?;
        page.add_silent(part.silent_members);
        if let Value::Array(more) = part.result {
            rows.extend(more);
        }
    }
    rows.truncate(limit);
    page.result = rows.into();
    Ok(page)
}

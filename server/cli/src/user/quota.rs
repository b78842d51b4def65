//! `eider user quota` and `eider user credit`: an account's own quotas, and its prepaid transfer credit.

use clap::Args;
use eider_admin::operations::quotas::{CreditAdd, QuotaSet, QuotaShow, parse_size};
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

#[derive(Debug, Args)]
pub struct Quota {
    /// The account, for example anna@example.org
    account: String,
    /// The total size of its uploaded files, for example 5GiB; or unlimited, or default
    #[arg(long, value_name = "SIZE")]
    upload: Option<String>,
    /// The size of its transfers through the proxy per month; or unlimited, or default. With 0, it can use only its credit
    #[arg(long, value_name = "SIZE")]
    transfer: Option<String>,
}

#[derive(Debug, Args)]
pub struct Credit {
    /// The account, for example anna@example.org
    account: String,
    /// The size to add, for example 20GiB
    #[arg(long, value_name = "SIZE", required_unless_present = "subtract")]
    add: Option<String>,
    /// The size to take back; the credit does not fall below 0
    #[arg(long, value_name = "SIZE", conflicts_with = "add")]
    subtract: Option<String>,
    /// Identifies this change, for example by an invoice number; a second command with this reference changes nothing
    #[arg(long, value_name = "TEXT")]
    reference: String,
}

fn size(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| "unknown".to_owned(), output::bytes)
}

fn limit(bytes: Option<u64>, is_default: bool) -> String {
    let limit = bytes.map_or_else(|| "unlimited".to_owned(), output::bytes);
    if is_default {
        format!("{limit} (default)")
    } else {
        limit
    }
}

pub async fn run(global: &Global, quota: Quota) -> Result<(), Failure> {
    let Quota {
        account,
        upload,
        transfer,
    } = quota;
    let info = if upload.is_none() && transfer.is_none() {
        ask(global, QuotaShow { account }).await?
    } else {
        let request = QuotaSet {
            account,
            upload,
            transfer,
        };
        ask(global, request).await?
    };
    if global.json {
        output::json(&info);
        return Ok(());
    }

    output::line(format_args!(
        "uploads    {} of {}",
        size(info.upload_used_bytes),
        limit(info.upload_quota_bytes, info.upload_quota_is_default)
    ));
    output::line(format_args!(
        "transfers  {} of {} in this month",
        size(info.transfer_used_bytes),
        limit(info.transfer_quota_bytes, info.transfer_quota_is_default)
    ));
    output::line(format_args!("credit     {}", size(info.credit_bytes)));
    Ok(())
}

pub async fn change_credit(global: &Global, credit: Credit) -> Result<(), Failure> {
    let bytes = match &credit.subtract {
        Some(text) => -parse_size(text)?,
        None => parse_size(credit.add.as_deref().unwrap_or_default())?,
    };
    let request = CreditAdd {
        account: credit.account,
        bytes,
        reference: credit.reference,
    };
    let added = ask(global, request).await?;

    let change = if added.is_repeat {
        "was already changed with this reference"
    } else {
        "was changed"
    };
    let left = size(added.credit_bytes);
    let text = format!("the credit of {} {change}; left: {left}", added.account);
    output::result(global, &added, text);
    Ok(())
}

//! The tab of an account with its quotas, and the changes of its credit.

use eider_admin::accounts::date;
use eider_admin::operations::quotas::{QuotaInfo, QuotaShow};
use eider_storage::Credit;

use crate::cell::text;
use crate::tasks::quotas::credit;
use crate::view::{Details, Section, Table};
use crate::visit::{ROWS, Visit};
use crate::{cell, format};

pub async fn sections(visit: &Visit, account: &str) -> Vec<Section> {
    let show = QuotaShow {
        account: account.to_owned(),
    };
    let about = [("account", account)];
    let quotas = Section::of("Quotas", visit.call(show).await, details).map(|section| {
        section
            .action(visit.task("Change quotas", "edit-quotas", &about))
            .action(visit.task("Add credit", "add-credit", &about))
    });
    let credit = credit(visit, account).await;
    let changes = Section::of("Latest changes of the credit", credit, changes);
    quotas.into_iter().chain(changes).collect()
}

fn details(info: QuotaInfo) -> Details {
    let size = |bytes: Option<u64>| cell::size(bytes.unwrap_or_default());
    let limit = |bytes: Option<u64>, is_default: bool| {
        let note = if is_default {
            "the server's default"
        } else {
            ""
        };
        bytes
            .map_or_else(|| text("Unlimited"), cell::size)
            .note(note)
    };
    let upload = limit(info.upload_quota_bytes, info.upload_quota_is_default);
    let transfer = limit(info.transfer_quota_bytes, info.transfer_quota_is_default);
    Details::new([
        ("Upload quota", upload),
        ("Uploaded files", size(info.upload_used_bytes)),
        ("Transfer quota per month", transfer),
        ("Used in this month", size(info.transfer_used_bytes)),
        ("Transfer credit", size(info.credit_bytes)),
    ])
}

fn changes(credit: Credit) -> Table {
    let rows = credit.entries.into_iter().rev().take(ROWS).map(|one| {
        let sign = if one.bytes < 0 { '−' } else { '+' };
        let size = format::size(one.bytes.unsigned_abs() as f64);
        [
            text(one.reference),
            text(format!("{sign}{size}")).class("short"),
            cell::exact_time(&date(one.at)),
        ]
    });
    let empty = "This account has had no credit.";
    Table::new(&["Reference", "Change", "When"], rows, empty)
}

//! The forms for an account's own quotas and its transfer credit.

use eider_admin::operations::quotas::{CreditAdd, QuotaSet, QuotaShow, parse_size};
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::units;

use super::{Outcome, SubmittedForm, TaskForm};
use crate::field::Field;
use crate::visit::Visit;

/// A quota as it is entered. It has no unit if that would round it, because saving the form must not change it.
fn entered_form(bytes: Option<u64>, is_default: bool) -> String {
    let bytes = match bytes {
        _ if is_default => return "default".to_owned(),
        None => return "unlimited".to_owned(),
        Some(bytes) => bytes,
    };
    let shown = units::size(bytes as f64);
    if units::parse_size(&shown) == Ok(bytes) {
        shown
    } else {
        bytes.to_string()
    }
}

pub(super) async fn edit_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let account = visit.require("account")?.to_owned();
    let info = visit.call(QuotaShow { account }).await?;
    let upload = entered_form(info.upload_quota_bytes, info.upload_quota_is_default);
    let transfer = entered_form(info.transfer_quota_bytes, info.transfer_quota_is_default);
    let fields = vec![
        Field::new("upload", "Uploads", &upload)
            .help("A size such as `5 GiB`, `unlimited`, or `default`.")
            .required(),
        Field::new("transfer", "File transfers per month", &transfer)
            .help("With `0`, the account can use only its credit.")
            .required(),
    ];
    Ok(TaskForm::new("Change quotas", info.account, fields).submit("Save"))
}

pub(super) async fn edit(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let change = QuotaSet {
        account: visit.require("account")?.to_owned(),
        upload: entered.if_changed("upload"),
        transfer: entered.if_changed("transfer"),
    };
    visit.call(change).await?;
    Ok(Outcome::Done(QuotaSet::NAME))
}

pub(super) async fn credit_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let summary = format!(
        "{} can transfer this much once its monthly quota is spent.",
        visit.require("account")?
    );
    let fields = vec![
        Field::new("size", "Size", "")
            .help("For example, `20 GiB`. A minus sign takes credit back.")
            .required(),
        Field::new("reference", "Reference", "")
            .help("For example, the invoice number. Each reference counts once.")
            .required(),
    ];
    Ok(TaskForm::new("Add credit", summary, fields))
}

pub(super) async fn add_credit(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let size = entered.text("size");
    let bytes = match size.strip_prefix('-') {
        Some(size) => -parse_size(size)?,
        None => parse_size(size)?,
    };
    let change = CreditAdd {
        account: visit.require("account")?.to_owned(),
        bytes,
        reference: entered.text("reference").to_owned(),
    };
    if visit.call(change).await?.is_repeat {
        let what = "this reference has already been counted, so the credit was not changed again";
        return Err(Failure::new(FailureKind::Exists, what));
    }
    Ok(Outcome::Done(CreditAdd::NAME))
}

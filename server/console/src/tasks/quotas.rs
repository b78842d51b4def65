//! The forms for an account's own quotas and its transfer credit.

use eider_admin::accounts::named;
use eider_admin::operations::Request;
use eider_admin::operations::quotas::{CreditAdd, QuotaSet, QuotaShow};
use eider_admin::protocol::{Failure, FailureKind};
use eider_storage::Credit;

use super::{Outcome, SubmittedForm, TaskForm};
use crate::field::Field;
use crate::visit::Visit;
use crate::{format, sizes};

/// A quota as it is entered.
fn entered_form(bytes: Option<u64>, is_default: bool) -> String {
    match bytes {
        _ if is_default => "default".to_owned(),
        None => "unlimited".to_owned(),
        Some(bytes) => sizes::exact(bytes),
    }
}

/// The new quota in a field, if it was changed.
fn changed_quota(entered: &SubmittedForm, name: &str) -> Result<Option<String>, Failure> {
    let text = entered.text(name);
    sizes::require_unit(text).map_err(|problem| Failure::usage(format!("\"{text}\" {problem}")))?;
    Ok(entered.if_changed(name))
}

/// An account's credit with its latest changes, for a caller who may see its quotas.
pub async fn credit(visit: &Visit, account: &str) -> Result<Credit, Failure> {
    let (storage, name) = (&visit.commands.storage, account.to_owned());
    visit
        .check(Request::new(QuotaShow { account: name }))
        .await?;
    let account = named(account, &visit.commands.config.get())?;
    match storage
        .account_id(&account.host, &account.localpart)
        .await?
    {
        Some(id) => Ok(storage.quota_credit(id).await?),
        None => Err(Failure::new(
            FailureKind::NotFound,
            "there is no such account",
        )),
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
    Ok(TaskForm::edit("Change quotas", info.account, fields))
}

pub(super) async fn edit(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let change = QuotaSet {
        account: visit.require("account")?.to_owned(),
        upload: changed_quota(entered, "upload")?,
        transfer: changed_quota(entered, "transfer")?,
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
    let bytes = entered.size("size")?.unwrap_or_default();
    if bytes == 0 {
        return Err(Failure::usage("enter a size other than 0"));
    }
    let change = CreditAdd {
        account: visit.require("account")?.to_owned(),
        bytes,
        reference: entered.text("reference").to_owned(),
    };
    if bytes < 0 && visit.may(QuotaShow::NAME) {
        let credit = credit(visit, &change.account).await?;
        let mut entries = credit.entries.iter();
        let is_new = entries.all(|one| one.reference != change.reference);
        if is_new && bytes.unsigned_abs() > credit.bytes {
            let (left, exact) = (
                format::size(credit.bytes as f64),
                sizes::exact(credit.bytes),
            );
            let failure = Failure::usage(format!("only {left} of the credit are left"));
            return Err(failure.hint(format!("to take back all of it, enter `-{exact}`")));
        }
    }
    if visit.call(change).await?.is_repeat {
        let what = "this reference has already been counted, so the credit was not changed again";
        return Err(Failure::new(FailureKind::Exists, what));
    }
    Ok(Outcome::Done(CreditAdd::NAME))
}

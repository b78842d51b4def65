//! Operations on an account's own upload and transfer quotas, and on its prepaid transfer credit.
//!
//! The changes have no `concerns`, so only an administrator of the whole server can run them. Otherwise a tenant could lift the
//! limits that the operator has set.

use eider_base::clock;
use eider_storage::{CreditEntry, QuotaKind, UNLIMITED_BYTES};
use eider_xep::file_proxy::usage::month;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation};
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<QuotaShow>(),
    Entry::of::<QuotaSet>(),
    Entry::of::<CreditAdd>(),
];

/// The largest quota, and the largest change of a credit: 1 PiB. JavaScript can represent such numbers exactly.
const SIZE_MAX: u64 = 1 << 50;
const REFERENCE_BYTES_MAX: usize = 100;

inputs! {
    /// Shows an account's upload and transfer quotas, how much of them it has used, and its transfer credit.
    pub struct QuotaShow {
        /// The account's bare JID.
        pub account: String,
    }

    /// Gives an account its own upload or transfer quota.
    pub struct QuotaSet {
        /// The account's bare JID.
        pub account: String,
        /// The total size of its uploaded files: a size such as `5 GiB`, `unlimited`, or `default`. `0` allows no uploads.
        pub upload: Option<String>,
        /// The bytes that the proxy relays for it per month, written like `upload`. With `0`, it can use only its credit.
        pub transfer: Option<String>,
    }

    /// Adds to an account's prepaid transfer credit, which is used once its monthly quota is spent.
    pub struct CreditAdd {
        /// The account's bare JID.
        pub account: String,
        /// The bytes to add. A negative number takes bytes back, but not more than are left.
        pub bytes: i64,
        /// Identifies this change, for example by an invoice number. A second request with this reference changes nothing.
        pub reference: String,
    }
}

/// An account's quotas and credit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct QuotaInfo {
    /// The account's bare JID.
    pub account: String,
    /// The maximum total size of its uploaded files; null if there is no limit.
    pub upload_quota_bytes: Option<u64>,
    /// Whether the upload quota is that of the configuration.
    pub upload_quota_is_default: bool,
    /// The total size of its uploaded files; null if it is withheld.
    pub upload_used_bytes: Option<u64>,
    /// The maximum bytes that the proxy relays for it per month before it uses the credit; null if there is no limit.
    pub transfer_quota_bytes: Option<u64>,
    /// Whether the transfer quota is that of the configuration.
    pub transfer_quota_is_default: bool,
    /// The bytes that were relayed in this month (UTC), except those that the credit has paid for; null if it is withheld.
    pub transfer_used_bytes: Option<u64>,
    /// The bytes that are left of its transfer credit; null if it is withheld.
    pub credit_bytes: Option<u64>,
}

/// The result of a change of a credit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CreditAdded {
    /// The account's bare JID.
    pub account: String,
    /// Whether an earlier request with this reference has made the change.
    pub is_repeat: bool,
    /// The bytes that are left of the credit now; null if it is withheld.
    pub credit_bytes: Option<u64>,
}

/// Whether a credit entry may have this reference.
pub(crate) fn is_valid_reference(reference: &str) -> bool {
    (1..=REFERENCE_BYTES_MAX).contains(&reference.len()) && !reference.contains(char::is_control)
}

/// Parses a size such as `5 GiB`, for a quota or a credit.
///
/// # Errors
/// `Usage` if it is no size, or too large.
pub fn parse_size(text: &str) -> Result<i64, Failure> {
    match eider_base::units::parse_size(text) {
        Ok(bytes) if bytes <= SIZE_MAX => Ok(bytes.cast_signed()),
        Ok(_) => Err(Failure::usage(format!("{text:?} is more than 1024 TiB"))),
        Err(problem) => Err(Failure::usage(format!("{text:?} {problem}"))),
    }
}

/// Returns `None` for the quota of the configuration.
fn parse_quota(text: &str) -> Result<Option<u64>, Failure> {
    match text.trim().to_ascii_lowercase().as_str() {
        "default" => Ok(None),
        "unlimited" => Ok(Some(UNLIMITED_BYTES)),
        _ => match parse_size(text.trim()) {
            Ok(bytes) => Ok(Some(bytes.unsigned_abs())),
            Err(failure) => Err(failure.hint("write a size, `unlimited` or `default`")),
        },
    }
}

async fn show(context: &Context, address: &str) -> Result<QuotaInfo, Failure> {
    let (storage, config) = (context.storage(), &context.config);
    let account = context.account(address)?;
    let id = context.account_id(&account).await?;
    let (jid, now) = (account.jid(), clock::timestamp());

    let own = storage.quota_get(id).await?;
    let (_, uploaded) = storage.upload_largest(id, now, 1).await?;
    let transferred = storage.transfer_spent(&jid, month(now)).await?;
    let credit = storage.quota_credit(id).await?;

    let default_transfer = match config.file_proxy.monthly_bytes_per_account {
        0 => UNLIMITED_BYTES,
        bytes => bytes,
    };
    let limit = |bytes: u64| (bytes < UNLIMITED_BYTES).then_some(bytes);
    Ok(QuotaInfo {
        account: jid,
        upload_quota_bytes: limit(own.upload.unwrap_or(config.uploads.quota_bytes)),
        upload_quota_is_default: own.upload.is_none(),
        upload_used_bytes: Some(uploaded),
        transfer_quota_bytes: limit(own.transfer.unwrap_or(default_transfer)),
        transfer_quota_is_default: own.transfer.is_none(),
        transfer_used_bytes: Some(transferred),
        credit_bytes: Some(credit.bytes),
    })
}

impl Operation for QuotaShow {
    type Output = QuotaInfo;
    const DECLARATION: Declaration =
        Declaration::reads("quotas", "quota-show").needs(Needs::Database);
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        show(context, &self.account).await
    }
}

fn without_usage() -> Value {
    json!({ "upload_used_bytes": null, "transfer_used_bytes": null, "credit_bytes": null })
}

impl Operation for QuotaSet {
    type Output = QuotaInfo;
    const DECLARATION: Declaration = Declaration::changes("quotas", "quota-set")
        .withholding(without_usage)
        .needs(Needs::Database)
        .title("Change quotas")
        .success("The quotas were changed.");
    audit!(account, upload, transfer);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let mut changes = Vec::new();
        if let Some(text) = &self.upload {
            changes.push((QuotaKind::Upload, parse_quota(text)?));
        }
        if let Some(text) = &self.transfer {
            changes.push((QuotaKind::Transfer, parse_quota(text)?));
        }

        let account = context.account(&self.account)?;
        let id = context.account_id(&account).await?;
        for (kind, bytes) in changes {
            context.storage().quota_set(id, kind, bytes).await?;
        }
        show(context, &self.account).await
    }
}

fn without_credit() -> Value {
    json!({ "credit_bytes": null })
}

impl Operation for CreditAdd {
    type Output = CreditAdded;
    const DECLARATION: Declaration = Declaration::changes("quotas", "credit-add")
        .withholding(without_credit)
        .needs(Needs::Database)
        .title("Add credit")
        .success("The credit was changed.");
    audit!(account, bytes, reference);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        if !is_valid_reference(&self.reference) {
            let what = format!(
                "a reference must have 1 to {REFERENCE_BYTES_MAX} bytes, and no control characters"
            );
            return Err(Failure::usage(what).hint("for example, use the invoice number"));
        }
        if self.bytes.unsigned_abs() > SIZE_MAX {
            let what = "a credit can change by at most 1024 TiB at once";
            return Err(Failure::usage(what));
        }

        let (storage, account) = (context.storage(), context.account(&self.account)?);
        let id = context.account_id(&account).await?;
        let entry = CreditEntry {
            reference: self.reference,
            bytes: self.bytes,
            at: clock::timestamp(),
        };
        let is_new = storage.quota_credit_add(id, &entry).await?;

        let credit = storage.quota_credit(id).await?;
        let mut entries = credit.entries.iter();
        if let Some(earlier) = entries.find(|one| one.reference == entry.reference)
            && earlier.bytes != entry.bytes
        {
            let what = format!(
                "the reference {:?} has already changed this credit by {} bytes",
                earlier.reference, earlier.bytes
            );
            let hint = "give each change its own reference";
            return Err(Failure::new(FailureKind::Exists, what).hint(hint));
        }
        Ok(CreditAdded {
            account: account.jid(),
            is_repeat: !is_new,
            credit_bytes: Some(credit.bytes),
        })
    }
}

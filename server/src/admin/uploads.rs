//! Issues an upload slot (XEP-0363) for `eider check`, which uploads a small file and downloads it again as a client would.

use std::sync::Arc;

use eider_storage::Storage;
use eider_xmpp::payload::upload::{Purpose, SlotRequest};
use serde::{Deserialize, Serialize};

use super::protocol::{Failure, FailureKind};
use crate::clock;
use crate::config::Config;
use crate::uploads::request;
use crate::uploads::store::Files;

/// What is in the file.
pub const CONTENT: &str = "eider check\n";
/// The file goes after so many microseconds.
const LIFETIME_MICROS: i64 = 60_000_000;
/// So many accounts are tried.
const ACCOUNTS: u32 = 10;

/// Where a file is put, and where it is found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Slot {
    /// Takes it.
    pub put: String,
    /// Has it then.
    pub get: String,
}

/// Gives an address in the name of an account of the host, for every file has an owner. It counts among that one's files of a
/// day, and is gone a minute later.
///
/// # Errors
/// Why there is none; `NotFound` where the host has no account that may have one.
pub async fn slot(
    storage: &dyn Storage,
    files: Option<&Arc<Files>>,
    config: &Config,
    host: &str,
) -> Result<Slot, Failure> {
    let missing = || {
        Failure::new(
            FailureKind::NotFound,
            format!("{host} does not accept uploads"),
        )
    };
    let host = config.host(host).filter(|host| config.takes_uploads(host));
    let (host, files) = (host.ok_or_else(missing)?, files.ok_or_else(missing)?);
    if let Some(trouble) = &*files.trouble().borrow() {
        return Err(Failure::new(FailureKind::Failed, trouble.why.clone()));
    }
    let accounts = storage
        .account_list(&host.name, None, None, ACCOUNTS)
        .await?;
    let mut failure = missing();
    for account in accounts {
        let wanted = SlotRequest {
            filename: "check.txt".to_owned(),
            size: CONTENT.len() as u64,
            content_type: Some("text/plain".to_owned()),
            purpose: Purpose::Ephemeral(clock::timestamp().0 + LIFETIME_MICROS),
        };
        match request::give(storage, files, (config, host), account.id, wanted).await {
            Ok((put, get)) => return Ok(Slot { put, get }),
            // That one has no room, or has uploaded enough for a day.
            Err(error) => {
                let what = error
                    .text
                    .unwrap_or_else(|| format!("{:?}", error.condition));
                failure = Failure::new(FailureKind::Failed, what);
            }
        }
    }
    Err(failure)
}

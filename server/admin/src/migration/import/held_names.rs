//! Holds the names that the old server holds. Each is stored once, so that a later pass does not undo `eider user release`.

use std::collections::HashSet;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_core::account::changes::{Account, HashedMark, Mark};
use eider_import::record::HeldName;
use eider_storage::{ImportMark, NO_OWNER, Timestamp};
use eider_xmpp::payload::vcard::hex;

use super::merge::{digest_of, encode};
use super::owner::locate;
use super::{Problem, convert, failure};
use crate::operations::Context;
use crate::operations::import::{ImportHeldNames, ImportOutcome};
use crate::protocol::Failure;

async fn hold(context: &Context, domain: &str, held: &HeldName) -> Result<(), Problem> {
    let (config, storage) = (&*context.config, context.storage());
    let jid_of = |name: &str, is_room: bool| {
        let jid = convert::address(&format!("{name}@{domain}"))?;
        locate(config, jid.as_str(), is_room).map(|(jid, _)| jid)
    };
    match held {
        HeldName::Account { name, removed_at } => {
            let (account, at) = (
                Account::of(&jid_of(name, false)?),
                convert::time(*removed_at),
            );
            Mark::Held(&account).raise(storage, at).await?;
        }
        HeldName::Room {
            name,
            until,
            address,
        } => {
            let jid = jid_of(name, true)?;
            let name = jid.localpart().unwrap_or_default();
            let address = address
                .as_deref()
                .and_then(|text| convert::address(text).ok());
            let address = address.as_ref().map(|jid| jid.as_str());
            storage
                .room_reserve(jid.domain(), name, Timestamp(*until), address)
                .await?;
        }
        _ if config.host(domain).is_none() => {
            return Err(format!("{domain} is not a host of this server").into());
        }
        HeldName::Salt(text) => {
            let salt = BASE64_STANDARD.decode(text).unwrap_or_default();
            HashedMark::add_salt(storage, domain, &salt).await?;
        }
        HeldName::Hashed { kind, hash, at } => {
            let mark = HashedMark {
                kind: kind.clone(),
                hash: hash.clone(),
                at: Timestamp(*at),
            };
            mark.store(storage, domain).await?;
        }
    }
    Ok(())
}

/// Stores a batch of held names.
///
/// # Errors
/// If the database fails.
pub async fn held_names(
    context: &Context,
    request: ImportHeldNames,
) -> Result<ImportOutcome, Failure> {
    let (storage, domain) = (context.storage(), request.domain.as_str());
    let mut keys = Vec::new();
    for held in &request.records {
        let digest = digest_of(Some(&encode(&(domain, held))));
        keys.push(format!("held {}", hex(&digest)));
    }
    let mut seen = HashSet::new();
    // Erasing a host releases its names, and leaves these marks.
    if !request.recreate {
        let marks = storage
            .import_marks(NO_OWNER, &keys)
            .await
            .map_err(failure)?;
        seen.extend(marks.into_iter().map(|mark| mark.key));
    }

    let (mut outcome, mut marks) = (ImportOutcome::default(), Vec::new());
    for ((held, key), index) in request.records.iter().zip(keys).zip(0..) {
        if !seen.insert(key.clone()) {
            continue;
        }
        match hold(context, domain, held).await {
            Ok(()) => {
                outcome.stored.push(index);
                marks.push(ImportMark::seen(key));
            }
            Err(Problem::Skip(reason)) => outcome.skip(index, reason),
            Err(Problem::Storage(error)) => return Err(failure(error)),
        }
    }
    storage
        .import_mark(NO_OWNER, 0, &marks)
        .await
        .map_err(failure)?;
    Ok(outcome)
}

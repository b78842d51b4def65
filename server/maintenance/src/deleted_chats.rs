//! Finishes removing the messages of deleted chats.
//!
//! A user's request removes only the first messages of a long chat. It can also be interrupted, or be handled by a release that
//! only hides the chat. Her mark in private XML records the request in all these cases.

use eider_base::sealed_ids::{STANZA_ID_KEY, SealedIds};
use eider_config::Config;
use eider_core::conversations::{Deletions, States};
use eider_core::messages::deletion::empty_next;
use eider_core::messages::stanza_ids::StanzaIds;
use eider_storage::{AccountId, Error, Storage};

use super::PAUSE;

/// The accounts or chats that one statement lists.
const PAGE: u32 = 200;
/// The most steps in one round, so that other maintenance is not held up.
const STEPS_MAX: u32 = 500;

/// Records every mark as a chat whose messages must be removed, unless it is known.
pub(super) async fn find(storage: &dyn Storage) -> Result<(), Error> {
    let mut after = AccountId(0);
    loop {
        let accounts = storage
            .deleted_chat_accounts(States::NAMESPACE, after, PAGE)
            .await?;
        let Some(last) = accounts.last() else {
            return Ok(());
        };
        after = *last;

        let ids = StanzaIds::new(SealedIds::load(storage, STANZA_ID_KEY).await?);
        for account in accounts {
            let states = States::read(storage, account).await?;
            let deletions = Deletions::read(&states, storage, &ids, account, None).await?;
            let mut chats = deletions.into_chats();
            for (peer, up_to) in storage.deleted_chat_list(account).await? {
                if chats.get(&peer).is_some_and(|marked| *marked <= up_to) {
                    chats.remove(&peer);
                }
            }
            for (peer, up_to) in chats {
                storage.deleted_chat_add(account, &peer, up_to).await?;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Removes the messages of the recorded chats. One whose archive database is unavailable does not stop the others.
pub(super) async fn empty(storage: &dyn Storage, config: &Config) -> Result<(), Error> {
    let (mut after, mut steps, mut outcome) = (None, 0, Ok(()));
    while steps < STEPS_MAX {
        let chats = storage.deleted_chat_due(after.as_ref(), PAGE).await?;
        after = chats.last().cloned();
        if after.is_none() {
            break;
        }

        for mut chat in chats {
            // Without the host's settings, it is unknown whether the texts must be kept.
            let Some(host) = config.host(&chat.host) else {
                continue;
            };
            while chat.done_up_to < chat.up_to && steps < STEPS_MAX {
                let step = empty_next(storage, &mut chat, config.keeps_deleted_text(host));
                if let Err(error) = step.await {
                    storage.ping().await?;
                    outcome = Err(error);
                    break;
                }
                steps += 1;
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
    outcome
}

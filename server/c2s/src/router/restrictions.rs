//! Applies an account's contact policy, and its limits on writing to strangers, to the stanzas that it sends.
//!
//! The *contact policy* limits whom the account can reach at all. A *stranger* is somebody who is not a contact and has not
//! written to the account. Unless the account is *trusted*, the database counts the strangers that it writes to each day and its
//! messages to each of them, and stanzas beyond the limits are refused (`core/src/spam.rs`).
//!
//! The check runs before a stanza is routed, and has two stages. `is_surely_allowed` uses only cached data and can only allow a
//! stanza. If it cannot, the future from `restrictions` applies the same rules with the database, and counts the stanza.
//!
//! Most accounts are trusted and have no policy. For them, `is_surely_allowed` clears the session's flag `may_be_restricted`. The
//! caller in `filters.rs` then skips this file, until a change to the account's restrictions sets the flag again.

use std::sync::Arc;

use eider_base::errors::{separated, storage_error};
use eider_config::Config;
use eider_core::account::cache::{AccountCache, CachedAccount};
use eider_core::account::reach::{PrivacyList, Refusal};
use eider_core::destination::Destination;
use eider_core::roster::contacts::Contacts;
use eider_core::sessions::SessionHandle;
use eider_core::spam::addressees::{Addressee, addressees};
use eider_muc::is_unavailable_presence;
use eider_storage::Trust;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::stanza::{Kind, Stanza};
use futures_util::future::BoxFuture;
use smallvec::SmallVec;

use super::{Router, read_with_retry};

/// Whether the account's contact policy stops a stanza. Unavailable presence is exempt, so that an occupant can always leave a
/// room. `check` also applies other rules, such as the block list, whose refusals are ignored here. Privacy lists are not even
/// evaluated, because each session applies its own.
fn is_excluded(account: &CachedAccount, stanza: &Stanza, to: &Jid) -> bool {
    account.check(to, PrivacyList::Skip) == Err(Refusal::ContactPolicy)
        && !is_unavailable_presence(stanza)
}

/// Whether there is a presence subscription with `jid`. A mere roster item does not count, because the account can add it alone.
fn is_contact(contacts: &Contacts, jid: &str) -> bool {
    let state = contacts.state(jid);
    state.to() || state.from()
}

/// The people who would see a stanza, directly or through a room, and for whom `count_stranger_attempt` must decide.
///
/// Contacts are left out, and so is anybody for whom `is_free` knows from memory that nothing must be counted: they have written
/// to the account, or they are already counted and no limit on messages applies. For the others, the account's archive may still
/// show that they have written before.
fn strangers(
    config: &Config,
    cache: &AccountCache,
    account: &CachedAccount,
    contacts: &Contacts,
    from: &SessionHandle,
    stanza: &Stanza,
    to: &Jid,
) -> SmallVec<Addressee, 1> {
    let mut all = addressees(from, stanza, to, Destination::of(config, to));
    all.retain(|addressee| {
        let jid = addressee.jid.as_str();
        !is_contact(contacts, jid)
            && !cache
                .correspondents
                .is_free(&config.spam, account, addressee)
    });
    all
}

impl Router {
    /// Returns a future that checks the stanza, or `None` if cached data already shows that it is allowed. Stanzas to the
    /// sender's own account or host are always allowed.
    pub(super) fn restrictions(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
    ) -> Option<BoxFuture<'static, Result<(), StanzaError>>> {
        let to = stanza
            .to()
            .filter(|to| to.bare_str() != from.bare.as_str())?;
        if to.as_str() == from.bare.domain() || self.is_surely_allowed(from, stanza, to) {
            return None;
        }
        let is_deferred = self.defers_sender_rules(from, stanza);
        let (config, cache) = (self.config.borrow().clone(), self.cache.clone());
        let (rosters, metrics) = (self.post.rosters.clone(), self.metrics.clone());
        let (from, stanza, to) = (from.clone(), stanza.clone(), to.clone());
        Some(Box::pin(async move {
            let account = match read_with_retry(&from, &stanza, || cache.load(&from.bare)).await {
                Ok(Some(account)) => account,
                Ok(None) => return Ok(()),
                // Leaving a room must work even while the database is down.
                Err(_) if is_unavailable_presence(&stanza) => return Ok(()),
                Err(error) => return Err(storage_error(&error)),
            };
            if is_excluded(&account, &stanza, &to) {
                return if is_deferred {
                    Ok(())
                } else {
                    Err(separated())
                };
            }
            if account.status.trust == Trust::Trusted {
                return Ok(());
            }
            let contacts = rosters.contacts(account.id).await;
            let contacts = contacts.map_err(|error| storage_error(&error))?;
            let all = strangers(&config, &cache, &account, &contacts, &from, &stanza, &to);
            for addressee in &all {
                let known = &cache.correspondents;
                known
                    .count_stranger_attempt(
                        cache.storage(),
                        &metrics,
                        &config.spam,
                        &account,
                        addressee,
                    )
                    .await?;
            }
            Ok(())
        }))
    }

    /// Whether cached data shows that the stanza is allowed. Also refreshes the session's `may_be_restricted` flag.
    fn is_surely_allowed(&self, from: &SessionHandle, stanza: &Stanza, to: &Jid) -> bool {
        // The flag is cleared before the lookup. If it were cleared afterwards, that could undo a concurrent change of the
        // account, which has just set it.
        from.set_may_be_restricted(false);
        let known = from.account.map(|_| self.cache.cached(from.bare.as_str()));
        // From the outside in, the three options are `None` if the sender has no account id, if the account is not cached, and
        // if it does not exist.
        let account = match known {
            None | Some(Some(None)) => return true,
            Some(Some(Some(account))) if !account.is_restricted() => return true,
            Some(account) => account.flatten(),
        };
        from.set_may_be_restricted(true);
        let Some(account) = account.filter(|account| !is_excluded(account, stanza, to)) else {
            return false;
        };
        if account.status.trust == Trust::Trusted {
            return true;
        }
        let Some(contacts) = self.post.rosters.cached_contacts(account.id) else {
            return false;
        };
        // A message to a contact is the common case, so it is decided here, without collecting the addressees. That is not
        // possible with a MUC `<x/>`, which may hold invitations that reach other people than `to`.
        if stanza.kind() == Kind::Message
            && is_contact(&contacts, to.bare_str())
            && !stanza.has("x", ns::MUC_USER)
        {
            return true;
        }
        let config = self.config.borrow();
        strangers(&config, &self.cache, &account, &contacts, from, stanza, to).is_empty()
    }
}

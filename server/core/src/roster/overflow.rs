//! The subscription requests that did not fit into `limits.pending_requests`, until their recipient answers another one.
//!
//! Their senders cannot be told, because an error would reveal that the account exists. They are kept only in memory, at the
//! recipient's home. One that is lost here is repeated at its sender's next login (`presence/lost_requests.rs`).

use std::collections::{HashMap, VecDeque};
use std::time::Instant;

use bytes::Bytes;
use eider_storage::AccountId;
use eider_xmpp::jid::BareJid;
use parking_lot::Mutex;

/// The most accounts with such requests. Another one replaces the account that has gone longest without a new request.
const ACCOUNTS_MAX: usize = 64;
/// The limit for one account, which is enough for about 3,000 plain requests.
const BYTES_MAX: usize = 512 * 1024;

struct Requests {
    oldest_first: VecDeque<(BareJid, Bytes)>,
    added_at: Instant,
}

#[derive(Default)]
pub(crate) struct Overflow(Mutex<HashMap<AccountId, Requests>>);

impl Overflow {
    /// Keeps a request, unless one from this sender is kept already or there is no room.
    pub(super) fn add(&self, account: AccountId, from: &BareJid, stanza: &[u8]) {
        let mut all = self.0.lock();
        if all.len() >= ACCOUNTS_MAX && !all.contains_key(&account) {
            let oldest = all.values().map(|requests| requests.added_at).min();
            all.retain(|_, requests| Some(requests.added_at) != oldest);
        }

        let added_at = Instant::now();
        let requests = all.entry(account).or_insert_with(|| Requests {
            oldest_first: VecDeque::new(),
            added_at,
        });
        let kept = &mut requests.oldest_first;
        let bytes: usize = kept.iter().map(|(_, stanza)| stanza.len()).sum();
        if bytes < BYTES_MAX && kept.iter().all(|(sender, _)| sender != from) {
            // A copy, because the original may share a large buffer with other stanzas.
            kept.push_back((from.clone(), Bytes::copy_from_slice(stanza)));
            requests.added_at = added_at;
        }
    }

    /// Forgets the request from this sender.
    pub(crate) fn remove(&self, account: AccountId, from: &BareJid) {
        let mut all = self.0.lock();
        if let Some(requests) = all.get_mut(&account) {
            requests.oldest_first.retain(|(sender, _)| sender != from);
            if requests.oldest_first.is_empty() {
                all.remove(&account);
            }
        }
    }

    /// The sender and the stanza of the request that has waited longest.
    pub(crate) fn oldest(&self, account: AccountId) -> Option<(BareJid, Bytes)> {
        self.0.lock().get(&account)?.oldest_first.front().cloned()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// Forgets the requests of other accounts than these. A sender may have withdrawn one while another member was the home.
    pub(super) fn retain(&self, is_current: impl Fn(AccountId) -> bool) {
        self.0.lock().retain(|account, _| is_current(*account));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_bounded() {
        let overflow = Overflow::default();
        let stanza = vec![0; BYTES_MAX / 2];
        for account in 0..ACCOUNTS_MAX as i64 * 2 {
            for sender in ["a@x", "a@x", "b@x", "c@x"] {
                let sender = BareJid::parse(sender).unwrap();
                overflow.add(AccountId(account), &sender, &stanza);
            }
        }

        let all = overflow.0.lock();
        assert!(all.len() <= ACCOUNTS_MAX);
        let newest = &all[&AccountId(ACCOUNTS_MAX as i64 * 2 - 1)].oldest_first;
        let senders = Vec::from_iter(newest.iter().map(|(sender, _)| sender.as_str()));
        assert_eq!(senders, ["a@x", "b@x"]);
    }
}

//! The set of accounts that may have push registrations. Rooms use it to avoid loading users who have none.
//!
//! The set is read from the database in the background. After that, every account that is invalidated in the account cache is
//! added, because the change may have been a registration. The set can therefore contain too many accounts, but never too few.

use std::collections::HashSet;
use std::time::Duration;

use eider_base::retry;
use eider_storage::{AccountId, Error, Storage};
use tokio::sync::watch;
use tokio::time::sleep;

/// The most accounts in one query.
const PAGE: u32 = 10_000;
/// The set is read again when it has doubled in size and grown by this many more.
const GROWTH_MAX: usize = 10_000;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
struct State {
    accounts: HashSet<String>,
    version: u64,
    is_complete: bool,
    /// Whether a change may have been missed since the last read began.
    may_be_stale: bool,
    accounts_max: usize,
}

impl State {
    fn invalidate(&mut self) {
        (self.is_complete, self.may_be_stale) = (false, true);
        self.version += 1;
    }

    fn begin_read(&mut self) {
        self.accounts = HashSet::new();
        self.may_be_stale = false;
    }

    fn end_read(&mut self) {
        self.is_complete = !self.may_be_stale;
        self.accounts_max = self.accounts.len() * 2 + GROWTH_MAX;
        self.version += 1;
    }
}

/// The accounts, across the whole cluster, that may have push registrations.
#[derive(Default)]
pub struct Registered(watch::Sender<State>);

impl Registered {
    /// A number that changes whenever an account may have gained a registration.
    pub fn version(&self) -> u64 {
        self.0.borrow().version
    }

    /// False only if the account certainly has no registration.
    pub fn may_contain(&self, account: &str) -> bool {
        let state = self.0.borrow();
        !state.is_complete || state.accounts.contains(account)
    }

    /// Waits until the set has been read.
    pub async fn complete(&self) {
        let mut state = self.0.subscribe();
        let _ = state.wait_for(|state| state.is_complete).await;
    }

    /// Adds an account that has changed.
    pub fn add(&self, account: &str) {
        self.0.send_modify(|state| {
            state.accounts.insert(account.to_owned());
            state.version += 1;
            if state.is_complete && state.accounts.len() > state.accounts_max {
                state.invalidate();
            }
        });
    }

    /// Schedules a reload of the set, because changes may have been missed.
    pub fn invalidate(&self) {
        self.0.send_modify(State::invalidate);
    }

    /// Reads the set whenever it is incomplete. It never returns.
    pub(super) async fn keep_complete(&self, storage: &dyn Storage) {
        let mut state = self.0.subscribe();
        loop {
            let _ = state.wait_for(|state| !state.is_complete).await;
            if let Err(error) = self.read(storage).await {
                retry::report_if_permanent("read the accounts with push", &error);
                tracing::debug!(%error, "cannot read the accounts with push; retrying");
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn read(&self, storage: &dyn Storage) -> Result<(), Error> {
        self.0.send_modify(State::begin_read);
        let mut after = Some(AccountId(0));
        while let Some(id) = after {
            let page = storage.push_accounts(id, PAGE).await?;
            after = page.get(PAGE as usize - 1).map(|(last, _)| *last);
            let accounts = page.into_iter().map(|(_, account)| account);
            self.0.send_modify(|state| state.accounts.extend(accounts));
        }
        self.0.send_modify(State::end_read);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_change_is_missed_during_a_read() {
        let set = Registered::default();
        set.0.send_modify(State::begin_read);
        set.invalidate();
        set.0.send_modify(State::end_read);
        assert!(set.may_contain("b@h"));
        set.0.send_modify(State::begin_read);
        set.add("a@h");
        set.0.send_modify(State::end_read);
        assert!(set.may_contain("a@h") && !set.may_contain("b@h"));
    }

    #[test]
    fn a_set_that_has_grown_too_much_is_read_again() {
        let set = Registered::default();
        set.0.send_modify(State::end_read);
        for number in 0..=GROWTH_MAX {
            assert!(set.0.borrow().is_complete);
            set.add(&format!("{number}@h"));
        }
        assert!(!set.0.borrow().is_complete);
    }
}

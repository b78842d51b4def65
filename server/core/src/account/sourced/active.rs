//! Limits the periodic check of accounts whose source is a web service, which may have millions of users. The check asks the
//! source whether each user is still allowed. Only *active* accounts are polled: those with a session or a push registration, and
//! administrators, whose API tokens, hooks and links work without a login. The others are checked when they log in.
//!
//! An account without a permanent id is protected from its name's next holder only if its absence is seen. Each round therefore
//! also takes those from one page of all accounts.

use std::collections::BTreeSet;

use eider_sources::{Fault, HostSource};
use eider_storage::{AccountId, DisabledBy, LoginRecord, StatusUpdate};
use eider_xmpp::jid::BareJid;

use super::recheck::Answer;
use super::{SourcedAccounts, activation_updates, binding};
use crate::account::changes::Change;
use crate::peers::messages::SessionPage;

const PAGE_SIZE: u32 = 1_000;

/// The user name in a full or bare JID of this host.
fn name_at(jid: &str, host: &str) -> Option<String> {
    let (name, domain) = jid.split('/').next()?.split_once('@')?;
    (domain == host).then(|| name.to_owned())
}

impl SourcedAccounts {
    /// The user names of a host's active accounts: its administrators, and those with a session on any member or with a push
    /// registration.
    pub(super) async fn active_names(
        &self,
        source: &HostSource,
    ) -> Result<BTreeSet<String>, Fault> {
        let host = source.host.as_str();
        let config = self.config.borrow().clone();
        let mut names =
            BTreeSet::from_iter(config.administrators().filter_map(|jid| name_at(jid, host)));
        names.extend(self.session_names(host).await);
        let mut after = AccountId(0);
        loop {
            let page = self
                .changes
                .storage
                .push_accounts(after, PAGE_SIZE)
                .await
                .map_err(Fault::new)?;
            let Some((last, _)) = page.last() else {
                return Ok(names);
            };
            after = *last;
            names.extend(page.iter().filter_map(|(_, jid)| name_at(jid, host)));
        }
    }

    /// The user names with a session on any member. Those at a member that does not answer are left to the next round of checks.
    pub(super) async fn session_names(&self, host: &str) -> BTreeSet<String> {
        let sessions = &self.changes.sessions;
        let mut names = BTreeSet::new();
        for session in sessions.all() {
            names.extend(name_at(session.bare.as_str(), host));
        }
        let mut request = SessionPage {
            host: Some(host.to_owned()),
            after: None,
            limit: PAGE_SIZE,
        };
        // Each of the other members returns its next page of sessions, in the order of their JIDs. A full page may have more
        // behind it, so its last JID goes into `ends`. All members get the same request, so the next one continues after the
        // lowest end. That skips nothing, and the set absorbs the sessions that are returned again.
        loop {
            let pages = sessions.peers.ask_all(&request).await;
            let mut ends = Vec::new();
            for page in pages.into_iter().flatten() {
                names.extend(
                    page.iter()
                        .filter_map(|session| name_at(&session.jid, host)),
                );
                if page.len() == PAGE_SIZE as usize {
                    ends.extend(page.into_iter().map(|session| session.jid).max());
                }
            }
            request.after = ends.into_iter().min();
            if request.after.is_none() {
                return names;
            }
        }
    }

    /// The accounts without a permanent id on the page that follows `after`. Moves `after` on, and back to the start at the end.
    pub(super) async fn next_unbound_names(
        &self,
        source: &HostSource,
        after: &mut Option<String>,
    ) -> Result<Vec<String>, Fault> {
        let storage = &self.changes.storage;
        let page = storage.account_list(&source.host, after.as_deref(), None, PAGE_SIZE);
        let mut page = page.await.map_err(Fault::new)?;
        *after = page
            .get(PAGE_SIZE as usize - 1)
            .map(|last| last.localpart.clone());

        page.retain(|account| binding::own_subject(&account.status, source.kind).is_none());
        Ok(page.into_iter().map(|account| account.localpart).collect())
    }

    /// Asks the source whether an account that is logging in is still allowed, and updates the account and `login`. If the source
    /// gives no answer, `login` stays unchanged, so that devices keep working during an outage.
    pub(super) async fn check_at_login(
        &self,
        account: &BareJid,
        login: &mut LoginRecord,
    ) -> Result<(), Fault> {
        // The source can undo only its own decisions, so it is not asked about an account that someone else has disabled. Nor is
        // it asked if its last query has timed out (`is_slow`), because the login would have to wait.
        let may_change = matches!(login.status.disabled_by, None | Some(DisabledBy::Source));
        let source = self
            .source_of(account)
            .filter(|source| may_change && !source.is_slow());
        let Some(source) = source else { return Ok(()) };
        let answer = self
            .look_up(&source, account, login.id, &login.status)
            .await?;
        if answer == Answer::Absent && binding::is_new_absence(&login.status, source.kind) {
            // A failure must not prevent the refusal below. The next lookup tries again.
            let _ = self.begin_absence(account, login.id, &login.status).await;
        }
        let updates = match answer {
            // The updates record the account's source if that has changed, and enable the account if a source had disabled it.
            Answer::Allowed => activation_updates(&login.status, super::stored_kind(source.kind)),
            // The account is already disabled, and stays so.
            _ if login.disabled => return Ok(()),
            Answer::Disabled => vec![StatusUpdate::DisabledBySource(true)],
            // The source does not know the name, or has given it to another person (`Mismatch`). The source or the clock may be
            // wrong, so the account is only suspended: it is disabled, but keeps its devices.
            Answer::Absent | Answer::Expired | Answer::Mismatch => vec![StatusUpdate::Suspend],
            // The source cannot tell.
            _ => return Ok(()),
        };
        // A refusal is applied to `login` first, so that it holds even if it cannot be stored. A disabled account is let in only
        // after its updates are stored.
        login.disabled |= answer != Answer::Allowed;
        for update in updates {
            self.change(account, Change::Update(update))
                .await
                .map_err(Fault::new)?;
        }
        login.disabled = answer != Answer::Allowed;
        login.status.disabled_by = login.disabled.then_some(DisabledBy::Source);

        // The lookup may have shown a new password, which ends this login with all others.
        if login.status.source_password_at.is_some()
            && let Some(current) = self.read(account).await.map_err(Fault::new)?
        {
            login.status.logins_ended_at = current.status.logins_ended_at;
        }
        Ok(())
    }
}

//! Operations on client sessions.

pub mod listing;

use std::collections::BTreeMap;

use eider_core::peers::messages::SessionPage;
use eider_net::stream::Kick;

use super::{Context, Declaration, Entry, Operation, Paging, Placement};
use crate::accounts;
use crate::operations::sessions::listing::SessionInfo;
use crate::paging::slice;
use crate::protocol::{Count, Failure, FailureKind, Names, Reply};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<SessionList>(),
    Entry::of::<SessionKick>(),
    Entry::of::<Trace>(),
    Entry::of::<OnlineUsers>(),
];

inputs! {
    /// Lists the sessions on all members.
    pub struct SessionList {
        /// Only the sessions of this bare JID.
        pub account: Option<String>,
        /// Only the sessions of this host.
        pub host: Option<String>,
        /// Continues after this full JID, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Closes sessions, and returns their number.
    pub struct SessionKick {
        /// A full JID, or a bare JID for all sessions of the account.
        pub jid: String,
    }

    /// Sends the headers of an account's stanzas as events, until the caller disconnects.
    pub struct Trace {
        /// The account's bare JID.
        pub account: String,
    }

    /// Counts and lists the users of a host who have a session.
    pub struct OnlineUsers {
        /// The host.
        pub host: String,
        /// Only active users, or only idle ones: those whose sessions are all inactive (XEP-0352) or disconnected.
        pub active: Option<bool>,
        /// The maximum number of addresses to return.
        pub limit: u32,
    }
}

impl Operation for SessionList {
    type Output = Vec<SessionInfo>;
    const DECLARATION: Declaration = Declaration::reads("sessions", "session-list")
        .paged(Paging::By("jid"))
        .ad_hoc();
    concerns!(account, host);
    audit!(account, host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let all = &context.live()?.accounts.sessions;
        if let Some(host) = &self.host {
            context.require_host(host)?;
        }
        if let Some(account) = &self.account {
            let found = listing::of_account(context, all, account).await;
            return Ok(slice(found, self.after.as_deref(), self.limit, |one| {
                &one.jid
            }));
        }
        let page = SessionPage {
            host: self.host,
            after: self.after,
            limit: self.limit.unwrap_or(u32::MAX),
        };
        Ok(listing::page(context, all, &page).await)
    }
}

impl Operation for SessionKick {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("sessions", "session-kick")
        .on(Placement::SessionOrKeeper)
        .ad_hoc()
        .title("Kick session")
        .success("The session was closed.")
        .warning("The client can log in again, unless you disable the account.");
    concerns!(jid);
    audit!(jid);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let jid = self.jid.as_str();
        let count = context
            .live()?
            .accounts
            .kick(jid, Kick::Administrator)
            .await as u64;
        if count == 0 {
            let what = format!("no session for {jid}");
            return Err(Failure::new(FailureKind::NotFound, what).hint("eider session list"));
        }
        tracing::info!(jid, count, "sessions closed by command");
        Ok(Count { count })
    }
}

impl Operation for Trace {
    type Output = ();
    const DECLARATION: Declaration = Declaration::reads("traces", "trace")
        .on(Placement::Home)
        .streaming();
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let (live, replies) = (context.live()?, &context.replies);
        let (jid, all) = (account.jid(), &live.accounts.sessions);
        let mut reader = live.tracer.follow(&jid);
        // Refuse an account that does not exist. Other database errors are ignored, so that a trace also works during an outage.
        if all.of(&jid).is_empty()
            && let Err(failure) = accounts::show(context.storage(), &account).await
            && failure.kind == FailureKind::NotFound
        {
            return Err(failure);
        }
        let (peers, slot) = (&all.peers, all.peers.slot(&jid));
        // Only the account's home sees its stanzas. The trace fails if the slot moves, or will move because this member stops.
        let mut has_moved = false;
        tracing::info!(account = account.jid(), "trace started");
        let started = Reply::Progress {
            what: "tracing".to_owned(),
            done: 0,
            silent: Vec::new(),
        };
        // The caller may be gone, which the loop notices.
        let _ = replies.send(started).await;
        loop {
            let event = tokio::select! {
                event = reader.next() => event,
                () = replies.closed() => None,
                () = live.lifecycle.soft_stop().cancelled() => {
                    has_moved = peers.is_member();
                    None
                }
                () = peers.until(|view| !peers.is_own(view.home(slot))), if peers.is_member() => {
                    has_moved = true;
                    None
                }
            };
            let Some(event) = event else { break };
            if replies.send(Reply::Event { event }).await.is_err() {
                break;
            }
        }
        tracing::info!(account = account.jid(), "trace stopped");
        if has_moved {
            let what = format!("the trace has ended because {jid} moves to another cluster member");
            return Err(Failure::new(FailureKind::Failed, what).hint("start the trace again"));
        }
        Ok(())
    }
}

impl Operation for OnlineUsers {
    type Output = Names;
    const DECLARATION: Declaration = Declaration::reads("sessions", "online-users").ad_hoc();
    concerns!(host);
    audit!(host, active);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        context.require_host(&self.host)?;
        let page = SessionPage {
            host: Some(self.host),
            after: None,
            limit: u32::MAX,
        };
        let all = listing::page(context, &context.live()?.accounts.sessions, &page).await;
        // Whether each user has an active session. `waiting_seconds` is set while a disconnected session waits to be resumed.
        let mut users = BTreeMap::<&str, bool>::new();
        for session in &all {
            let bare = session.jid.split('/').next().unwrap_or_default();
            *users.entry(bare).or_default() |=
                !session.inactive && session.waiting_seconds.is_none();
        }
        let mut names = Names::default();
        for (user, is_active) in users {
            if self.active.is_none_or(|active| active == is_active) {
                names.add(user.to_owned(), self.limit);
            }
        }
        Ok(names)
    }
}

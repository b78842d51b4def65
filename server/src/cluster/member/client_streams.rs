//! Where a client goes that has logged in to a member: to a session here, or by a wire to the home of its account; and
//! where it goes when that home gives its slot away.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use eider_xmpp::jid::BareJid;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::Member;
use super::{record, requests};
use crate::c2s::bind;
use crate::cluster::slots::{NOBODY, Run, Slot, View};
use crate::cluster::{self, Link, WireEnd};
use crate::sessions::control::Onward;
use crate::stream::wire::Wire;
use crate::stream::{Authenticated, Home, Relayed, Transport};

/// What a wire is for, in its first byte: a client that has logged in.
pub(super) const CLIENT: u8 = b'c';
/// The same, with the revision by which its account is served there, from a member that takes its clients back.
pub(super) const CLIENT_SINCE: u8 = b'C';
/// Sockets that are cut in a second when a home has ended: their clients all come back at once.
const CUTS_PER_SECOND: u32 = 2_000;
/// How long clients of other members wait for a home that begins.
const READY: Duration = Duration::from_secs(30);
/// Between two looks for a way to a home.
const LOOK: Duration = Duration::from_millis(50);
/// An account that comes here again within this time after it was sent on is served: it may not be able to go there.
const REDIRECTED: Duration = Duration::from_secs(600);
/// Accounts of which that is remembered; beyond them none is sent on.
const REDIRECTED_MAX: usize = 100_000;

/// Accounts whose clients were sent on to their homes.
#[derive(Default)]
pub(super) struct Redirects(Mutex<HashMap<BareJid, Instant>>);

impl Redirects {
    /// Whether a client of this account may be sent on now.
    fn once(&self, account: &BareJid) -> bool {
        let (mut all, now) = (self.0.lock(), Instant::now());
        if all.len() >= REDIRECTED_MAX {
            all.retain(|_, at| now < *at + REDIRECTED);
        }
        let is_new = all.get(account).is_none_or(|at| now >= *at + REDIRECTED);
        let may = is_new && all.len() < REDIRECTED_MAX;
        if may {
            all.insert(account.clone(), now);
        }
        may
    }
}

type Session = Pin<Box<dyn Future<Output = ()> + Send>>;

enum Next {
    Session(Session),
    Relay(Transport, WireEnd),
    Nowhere,
}

impl Member {
    /// Serves a client here, or passes it on to its home. One whose home ends is cut off as it is, and comes back.
    pub fn serve(self: Arc<Self>, authenticated: Authenticated) -> impl Future<Output = ()> + Send {
        // Boxed, and gone before the client is served: an idle one's task has room for that alone.
        let next = Box::pin(self.clone().next(authenticated));
        self.go(next)
    }

    /// The same for a client of another member, which has seen this revision.
    pub fn serve_relayed(
        self: Arc<Self>,
        said: Bytes,
        since: u64,
        socket: Transport,
    ) -> impl Future<Output = ()> + Send {
        self.clone().go(Box::pin(self.next_of(said, since, socket)))
    }

    async fn go(self: Arc<Self>, mut next: BoxFuture<'static, Next>) {
        loop {
            let (mut client, home) = match next.await {
                Next::Session(session) => return session.await,
                Next::Relay(client, home) => (client, home),
                Next::Nowhere => return,
            };
            let stop = self.begun.lifecycle.soft_stop().clone();
            let back = tokio::select! {
                back = cluster::relay(&mut client, home) => back,
                () = stop.cancelled() => None,
            };
            let back = back.and_then(|mut said| Some((said.try_get_u64().ok()?, said)));
            let Some((since, said)) = back else {
                return self.turn_to_be_cut().await;
            };
            next = Box::pin(self.clone().next_of(said, since, client));
        }
    }

    /// Where a client goes of which another member has said this.
    async fn next_of(self: Arc<Self>, said: Bytes, since: u64, socket: Transport) -> Next {
        match self.handed_on(said, since, socket).await {
            // Back or on where its slot has gone meanwhile, or that member knows no slots.
            Some(authenticated) => self.next(authenticated).await,
            None => Next::Nowhere,
        }
    }

    async fn handed_on(&self, said: Bytes, since: u64, socket: Transport) -> Option<Authenticated> {
        // That member may have heard of this home before it was ready.
        let seen = timeout(READY, self.peers.until(|view| view.revision >= since));
        let stop = self.stop_for(socket.goes_back());
        stop.run_until_cancelled(seen).await?.ok()?;
        let (parts, config) = (self.core()?.parts, self.begun.reloader.current());
        let home = Home {
            config: &config,
            storage: &*self.storage,
            policy: &parts.policy,
            revocations: &parts.sessions.revocations,
        };
        Authenticated::handed_on(said, socket, &home).await
    }

    /// A member that stops still gives clients back: their sockets do not end with it.
    fn stop_for(&self, is_given_back: bool) -> &CancellationToken {
        match is_given_back {
            true => self.begun.lifecycle.hard_stop(),
            false => self.begun.lifecycle.soft_stop(),
        }
    }

    async fn next(self: Arc<Self>, mut authenticated: Authenticated) -> Next {
        let slot = self.peers.slot(authenticated.identity.account.as_str());
        if self.peers.admits(slot) && authenticated.goes_on.is_none() {
            // The slot may go before the client binds or resumes.
            let spoken = timeout_at(authenticated.deadline.into(), authenticated.has_spoken());
            self.stop_for(false).run_until_cancelled(spoken).await;
        }
        let found = timeout_at(authenticated.deadline.into(), self.find(slot));
        let goes_back = authenticated.transport.goes_back();
        let stop = self.stop_for(goes_back && authenticated.goes_on.is_some());
        let Some(Ok(Some((view, link)))) = stop.run_until_cancelled(found).await else {
            return Next::Nowhere;
        };
        let Some(link) = link else {
            let serve =
                |core: crate::server::core::Core| Box::pin(bind::serve(core.parts, authenticated));
            return self
                .core()
                .map_or(Next::Nowhere, |core| Next::Session(serve(core)));
        };
        if let Some(address) = self.redirect(&authenticated, link.peer.0) {
            return Next::Session(Box::pin(bind::send_on(authenticated, address)));
        }
        let (said, client) = authenticated.hand_on();
        let since = || [&view.revision.to_be_bytes()[..], &said].concat();
        if goes_back {
            let given = timeout(READY, give_back(since(), client));
            return Next::Session(Box::pin(given.map(drop)));
        }
        let purpose = match view.runs.contains(&link.peer.0) {
            true => requests::purpose(CLIENT_SINCE, &since()),
            false => requests::purpose(CLIENT, &said),
        };
        Next::Relay(client, link.open(purpose))
    }

    /// Waits until a slot takes clients; the view by which it does, and the link to its home unless that is here.
    async fn find(&self, slot: Slot) -> Option<(Arc<View>, Option<Arc<Link>>)> {
        let (mut views, election) = (self.peers.views()?, self.election.get()?);
        loop {
            let view = views.borrow_and_update().clone();
            if self.peers.admits(slot) {
                return Some((view, None));
            }
            let home =
                Some(view.home(slot)).filter(|home| *home != NOBODY && !election.ends(*home));
            if let Some(link) = home.and_then(|home| election.link(home)) {
                return Some((view, Some(link)));
            }
            let _ = timeout(LOOK, views.changed()).await;
        }
    }

    /// Where a client is sent instead of being passed on to this run.
    fn redirect(&self, client: &Authenticated, home: Run) -> Option<String> {
        let is_new = client.transport.is_socket() && client.goes_on.is_none();
        let config = self.begun.reloader.current();
        if !config.cluster.redirect || !is_new {
            return None;
        }
        let members = self.store.status().ok()?.members;
        let is_home = |run: Option<(raft_store::ids::Incarnation, bool)>| {
            run.is_some_and(|(run, _)| run.0 == home)
        };
        let member = members.iter().find(|one| is_home(one.run))?;
        let address = record::of(&self.store, member.member)?
            .part?
            .client_address?;
        // The client will begin TLS there as it did here.
        let fits = config.listeners.expect_starttls(&address) == client.tls.by_starttls;
        let may =
            fits && !client.identity.anonymous && self.redirects.once(&client.identity.account);
        may.then_some(address)
    }

    async fn turn_to_be_cut(&self) {
        let turn = {
            let mut next = self.cuts.lock();
            let turn = (*next).max(Instant::now());
            *next = turn + Duration::from_secs(1) / CUTS_PER_SECOND;
            turn
        };
        tokio::time::sleep_until(turn.into()).await;
    }
}

/// Tells the member that has a client's socket all that is known of the client, and then what that has passed on meanwhile.
async fn give_back(said: Vec<u8>, mut client: Transport) -> std::io::Result<()> {
    client.give_back();
    client.write_all(&said).await?;
    let mut unread = Vec::new();
    client.read_to_end(&mut unread).await?;
    client.write_all(&unread).await?;
    client.shutdown().await
}

impl Onward for Member {
    fn can_carry(&self, wire: &Wire) -> bool {
        wire.goes_back() || !self.begun.lifecycle.soft_stop().is_cancelled()
    }

    fn carry(self: Arc<Self>, stream: BoxFuture<'static, Option<Authenticated>>) {
        let tasks = self.begun.lifecycle.tasks().clone();
        tasks.spawn(self.clone().go(Box::pin(async move {
            match stream.await {
                Some(stream) => self.next(stream).await,
                None => Next::Nowhere,
            }
        })));
    }
}

impl Relayed for WireEnd {
    fn relax(&self) {
        WireEnd::relax(self);
    }

    fn give_back(&self) {
        WireEnd::give_back(self);
    }
}

//! The handlers of the messages from other members, which `eider_core::peers::messages` describes. The sender's next message
//! waits for a handler, so slow work is spawned. `receipt` sends the reply, or reports a failure if it is dropped. `source` is
//! the sending process, and `source.repeated` is set if it sent the message before, to a home that then failed.

use std::sync::Arc;

use eider_admin::operations::sessions::listing;
use eider_admin::operations::{components, federation};
use eider_base::{retry, tasks};
use eider_core::account::clients::Clients;
use eider_core::messages::cross_member::own_side;
use eider_core::messages::retraction::store_private_copy;
use eider_core::peers::payload::ChangeError;
use eider_core::peers::{Handle, Receipt, ReplyKind, Source, messages};
use eider_core::sessions::federation::OutboundRoute as _;
use eider_core::sessions::resends::federation::resend_mark_of;
use eider_net::stream::Kick;
use eider_storage::AccountId;
use eider_xmpp::stanza::{Kind, PresenceType};

use super::Dispatcher;
use crate::server::home_state;

/// Spawns work that may wait, so that it delays neither later messages nor a move of its slot. The work's result is the reply. If
/// it returns `None`, `receipt` is dropped, which reports a failure.
pub(super) fn spawn_handler<K: ReplyKind>(
    receipt: Receipt<K>,
    work: impl Future<Output = Option<K::Value>> + Send + 'static,
) {
    drop(receipt.mark_accepted());
    tasks::spawn(async move {
        if let Some(value) = work.await {
            receipt.answer(value);
        }
    });
}

impl Handle<Dispatcher> for messages::Message {
    async fn handle(
        self,
        dispatcher: Arc<Dispatcher>,
        source: Source,
        receipt: Receipt<Self::Reply>,
    ) {
        let resend_mark = resend_mark_of(self.resend_mark, source.repeated, &self.stanza);
        let router = &dispatcher.parts.router;
        router
            .receive(
                self.stanza,
                self.weight,
                self.is_behind,
                source.run,
                resend_mark,
                receipt,
            )
            .await;
    }
}

impl Handle<Dispatcher> for messages::RoomMessage {
    async fn handle(self, dispatcher: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        let resend_mark = resend_mark_of(self.resend_mark, source.repeated, &self.stanza);
        let from = dispatcher
            .parts
            .sessions
            .remote_session(source.run, self.who);
        let router = &dispatcher.parts.router;
        router
            .receive_for_room(&from, self.stanza, self.kept, resend_mark, receipt)
            .await;
    }
}

impl Handle<Dispatcher> for messages::Whispered {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let Some(own) = own_side(self.stanza, self.kept) else {
            receipt.done();
            return;
        };

        let stored = store_private_copy(&dispatcher.cache, &dispatcher.parts.writer, own);
        tasks::spawn(async move {
            if stored.await {
                receipt.done();
            }
        });
    }
}

impl Handle<Dispatcher> for messages::SessionStanza {
    async fn handle(self, dispatcher: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        let (router, stanza) = (&dispatcher.parts.router, self.stanza);
        let from = dispatcher
            .parts
            .sessions
            .remote_session(source.run, self.who);
        if stanza.kind() != Kind::Presence {
            router.answer_remote_session(from, stanza, receipt);
        } else if stanza.presence_type() == Ok(PresenceType::Probe) {
            let presence = dispatcher.parts.presence.clone();
            spawn_handler(
                receipt,
                async move { presence.probed(&from, &stanza).await },
            );
        } else {
            let handled = router.rooms().presence_locally(&from, stanza).await;
            tasks::spawn(async move {
                let _ = handled.await;
                receipt.done();
            });
        }
    }
}

impl Handle<Dispatcher> for messages::Bounce {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher.parts.router.bounce_locally(&self.error);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Presence {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher
            .parts
            .presence
            .tell_locally(&self.to, &self.stanza)
            .await;
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Directed {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let presence = &dispatcher.parts.presence;
        presence.deliver_locally(&self.to, &self.stanza).await;
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Show {
    async fn handle(self, dispatcher: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        let viewer = dispatcher
            .parts
            .sessions
            .remote_session(source.run, self.viewer);
        let presence = &dispatcher.parts.presence;
        presence
            .show_to_remote_session(&viewer, &self.contact, self.before)
            .await;
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Subscription {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        if let Some(follows) = dispatcher
            .parts
            .presence
            .receive_subscription(&self.stanza)
            .await
        {
            receipt.answer(follows);
        }
    }
}

impl Handle<Dispatcher> for messages::ShowAccount {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let presence = dispatcher.parts.presence.clone();
        spawn_handler(receipt, async move {
            presence
                .send_presence_locally(&self.from, &self.to, self.gone, self.is_news)
                .await;
            Some(())
        });
    }
}

impl Handle<Dispatcher> for messages::Resources {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(dispatcher.pep.resources(&self.account, &self.node));
    }
}

impl Handle<Dispatcher> for messages::Notice {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let (to, notice) = (&self.to, &self.stanza);
        if self.is_pep {
            dispatcher.pep.notify_here(to, notice).await
        } else {
            dispatcher
                .parts
                .router
                .pubsub()
                .notify_here(to, notice)
                .await
        }
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::LastItems {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher.pep.show_last_items(&self.viewer, &self.account);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::RetractMessage {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let rooms = dispatcher.parts.router.rooms().clone();
        spawn_handler(
            receipt,
            async move { rooms.retract_message_here(self).await },
        );
    }
}

impl Handle<Dispatcher> for messages::Change {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let (changes, config) = (
            dispatcher.changes.clone(),
            dispatcher.parts.config.borrow().clone(),
        );
        spawn_handler(receipt, async move {
            Some(
                changes
                    .change_for_member(config, &self.account, self.change)
                    .await,
            )
        });
    }
}

impl Handle<Dispatcher> for messages::SourcePasswordChanged {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let changes = dispatcher.changes.clone();
        spawn_handler(receipt, async move {
            let ended = changes.end_logins_locally(self.account, eider_storage::Timestamp(self.at));
            Some(ended.await.map_err(Into::into))
        });
    }
}

impl Handle<Dispatcher> for messages::Kick {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let changes = dispatcher.changes.clone();
        spawn_handler(receipt, async move {
            Some(changes.kick_locally(&self.jid, Kick::Administrator).await)
        });
    }
}

impl Handle<Dispatcher> for messages::ResetSessions {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let changes = dispatcher.changes.clone();
        spawn_handler(receipt, async move {
            Some(
                changes
                    .kick_locally(&self.jid, Kick::CredentialsChanged)
                    .await,
            )
        });
    }
}

impl Handle<Dispatcher> for messages::Clients {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let clients = Clients::new(&dispatcher.changes);
        spawn_handler(receipt, async move {
            clients.at_home(self.account, self.revoke).await.ok()
        });
    }
}

impl Handle<Dispatcher> for messages::Arrived {
    async fn handle(self, dispatcher: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        // This is not spawned, to keep the order: a broken stream and its replacement may both have delivered this stanza.
        let resend_mark = resend_mark_of(self.resend_mark, source.repeated, &self.stanza);
        let router = &dispatcher.parts.router;
        router
            .arrive_from_member(self.stanza, source.run, resend_mark)
            .await;
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Outward {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        if self.is_kept {
            let domains = &dispatcher.remote_domains;
            return domains.deliver_via_outbox_locally(self.stanza, receipt);
        }
        dispatcher.send_outward(&self.stanza);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Returned {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let router = &dispatcher.parts.router;
        receipt.answer(router.store_error_locally(&self.error).await);
    }
}

impl Handle<Dispatcher> for messages::Answer {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let (router, reply) = (&dispatcher.parts.router, &self.stanza);
        if let Some(from) = reply.from().filter(|_| !router.is_awaited(reply)) {
            dispatcher
                .pep
                .answered(&dispatcher.remote_domains.visitor(from), reply);
        }
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Outage {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher.parts.presence.on_outage(&self.domain);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::StreamOpened {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher
            .parts
            .resends
            .federation
            .stream_elsewhere(&self.domain);
        dispatcher.parts.presence.on_stream_opened(&self.domain);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::UndeliveredPresence {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher
            .parts
            .presence
            .note_undelivered_presence(&self.from, &self.to);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::FactsChanged {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher.cache.forget_locally(self.account.as_str());
        dispatcher
            .parts
            .sessions
            .remote_sessions
            .may_block(&self.account);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::RosterChanged {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher.rosters.forget_locally(AccountId(self.account));
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::AccountGone {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let rooms = dispatcher.parts.router.rooms();
        rooms.account_gone_locally(&self.account).await;
        // Wake the pubsub service, because the account's nodes may have been deleted.
        dispatcher.parts.router.pubsub().wake_here();
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::ComponentsChanged {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        if let Some(reloader) = &dispatcher.reloader
            && components::load_added(&*dispatcher.parts.storage, reloader)
                .await
                .is_err()
        {
            let storage = dispatcher.parts.storage.clone();
            let reloader = reloader.clone();
            // Only an administrator's command causes this message, so few of these tasks can wait.
            tasks::spawn(async move {
                let loaded =
                    retry::while_transient(|| components::load_added(&*storage, &reloader));
                if let Err(error) = loaded.await {
                    tracing::warn!(%error, "cannot load the components that were added on another member");
                }
            });
        }
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::NoticesChanged {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher.notices.refresh().await;
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Announce {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(dispatcher.notices.announce(&self.host, &self.text));
    }
}

impl Handle<Dispatcher> for messages::AlertReport {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(eider_admin::monitoring::alerts::answer(&dispatcher.answers));
    }
}

impl Handle<Dispatcher> for messages::Headline {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(dispatcher.notices.tell(&self.account, &self.text));
    }
}

impl Handle<Dispatcher> for messages::BanList {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let rooms = dispatcher.parts.router.rooms();
        rooms
            .ban_list_news(
                &self.reader,
                &self.list,
                &self.added,
                &self.gone,
                self.is_purged,
            )
            .await;
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Sessions {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let account = self.account.as_deref();
        receipt.answer(listing::local(&dispatcher.parts.sessions, account));
    }
}

impl Handle<Dispatcher> for messages::LoginState {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let parts = &dispatcher.parts;
        let state = home_state::local(&parts.sessions, &parts.metrics, &self.account, None);
        receipt.answer(state);
    }
}

impl Handle<Dispatcher> for messages::LoginStateFrom {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let parts = &dispatcher.parts;
        let address = Some(self.address);
        let state = home_state::local(&parts.sessions, &parts.metrics, &self.account, address);
        receipt.answer(state);
    }
}

impl Handle<Dispatcher> for messages::SessionPage {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(listing::local_page(&dispatcher.parts.sessions, &self));
    }
}

impl Handle<Dispatcher> for messages::Full {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let remote_sessions = &dispatcher.parts.sessions.remote_sessions;
        remote_sessions.is_full(&self.account, self.key, self.is_full);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Gone {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher
            .parts
            .sessions
            .remote_sessions
            .is_gone(&self.account, self.key);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Reopened {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        for (room, back) in dispatcher.seats(|room, _| self.slots.contains(&room)) {
            dispatcher.parts.sessions.peers.tell(room, &*back);
        }
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::HalfEmpty {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        spawn_handler(receipt, async move {
            dispatcher.remote_domains.half_empty(&self.domain).await;
            Some(())
        });
    }
}

impl Handle<Dispatcher> for messages::CleanExit {
    async fn handle(self, dispatcher: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        dispatcher.clean_exits.lock().insert(source.run);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Federation {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(federation::local(&dispatcher.servers, &self.request));
    }
}

impl Handle<Dispatcher> for messages::RecentRefusals {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let refusals = &dispatcher.cache.refusals;
        receipt.answer(refusals.find(self.address.as_str(), &self.id));
    }
}

impl Handle<Dispatcher> for messages::ForgetRefusals {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let refusals = &dispatcher.cache.refusals;
        refusals.forget_locally(self.account.as_str());
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Talkers {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(dispatcher.parts.sessions.peers.top_talkers());
    }
}

impl Handle<Dispatcher> for messages::HostTraffic {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(dispatcher.parts.sessions.peers.host_traffic());
    }
}

impl Handle<Dispatcher> for messages::Scrape {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let metrics = dispatcher.parts.metrics.clone();
        spawn_handler(receipt, async move {
            let text = metrics.render();
            Some((metrics.member.get().cloned(), text))
        });
    }
}

impl Handle<Dispatcher> for messages::RecentMetrics {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let metrics = &dispatcher.parts.metrics;
        let rows = metrics.recent.rows(&self.keys, self.period);
        receipt.answer((metrics.member.get().cloned(), rows));
    }
}

impl Handle<Dispatcher> for messages::Redeem {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let (changes, config) = (
            dispatcher.changes.clone(),
            dispatcher.parts.config.borrow().clone(),
        );
        spawn_handler(receipt, async move {
            let done = changes.redeem_locally(config, &self.account, self.change, self.invitation);
            Some(done.await.map_err(ChangeError::from))
        });
    }
}

impl Handle<Dispatcher> for messages::AddContact {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let presence = dispatcher.parts.presence.clone();
        spawn_handler(receipt, async move {
            let added = presence.add_contact_locally(&self.account, &self.contact, self.is_mutual);
            added.await
        });
    }
}

impl Handle<Dispatcher> for messages::Wake {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let push = dispatcher.parts.presence.push.clone();
        spawn_handler(receipt, async move { push.receive(self).await });
    }
}

impl Handle<Dispatcher> for messages::HostsChanged {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        spawn_handler(receipt, async move {
            let reloader = dispatcher.reloader.as_ref()?;
            eider_admin::hosts::load(&*dispatcher.parts.storage, reloader)
                .await
                .ok()?;
            Some(reloader.current().host(&self.host).is_some())
        });
    }
}

impl Handle<Dispatcher> for messages::HookStates {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let hooks = dispatcher.parts.sessions.hooks.clone();
        spawn_handler(receipt, async move {
            if self.reload {
                hooks.reload().await.ok()?;
            }
            Some(hooks.all().iter().map(|hook| hook.state()).collect())
        });
    }
}

impl Handle<Dispatcher> for messages::ActivateBytestream {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let work = async move { Some(dispatcher.file_proxy.activate_here(&self.stream).await) };
        spawn_handler(receipt, work);
    }
}

impl Handle<Dispatcher> for messages::Notices {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let pubsub = dispatcher.parts.router.pubsub().clone();
        spawn_handler(receipt, async move { pubsub.receive(self).await });
    }
}

impl Handle<Dispatcher> for messages::NoticesPending {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        dispatcher.parts.router.pubsub().wake_here();
        receipt.done();
    }
}

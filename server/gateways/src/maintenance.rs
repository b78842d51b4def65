//! The periodic task for components. It starts outgoing connections, and returns expired stanzas for disconnected components to
//! their senders.
//!
//! A `Gateway` is the state of one component: its connections and its queues, which are called *lines*. A component can have
//! several connections, so its stanzas are hashed into *shares*, each of which is assigned to one connection. A `Line` holds the
//! stanzas from one local domain to one of the component's domains, either of one share or in answer to one connection's
//! requests. It is *unassigned* while it has stanzas to send but no connection that would take them.
//!
//! Messages in the outbox have an `outbox_seq`, and wait up to `federation.delivery_timeout_seconds`. All other stanzas exist
//! only in memory, and wait only for `RECONNECT_GRACE`.

use std::sync::Arc;
use std::time::Duration;

use eider_config::{Config, ExternalComponent};
use eider_s2s::outbox;
use eider_s2s::queue::{QueueLimits, QueuedStanza};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError, StreamCondition, StreamError};
use tokio::time::{MissedTickBehavior, interval};

use crate::gateway::{Gateway, Line, RECONNECT_GRACE};
use crate::{Shared, connecting};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Until the server stops, runs the periodic work and deletes confirmed or bounced messages from the outbox.
pub async fn maintain(shared: Arc<Shared>) {
    tokio::select! {
        () = shared.pending_deletes.run(&*shared.parts.storage) => {}
        () = poll_gateways(&shared) => {}
    }
}

async fn poll_gateways(shared: &Arc<Shared>) {
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut config = shared.parts.config.clone();
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            Ok(()) = config.changed() => {}
            () = shared.stop.cancelled() => return,
        }
        let now = config.borrow_and_update().clone();
        connecting::begin(shared, &now);
        let gateways = shared.gateways.lock().clone();
        for (name, gateway) in gateways {
            // `component` also finds a component by its additional domains, but a gateway belongs to its main name. The result is
            // `None` if a reload has removed or renamed the component.
            let component = now.component(&name).filter(|one| one.name == name);
            shared.expire(&now, component, &gateway).await;
            // This drops the idle lines, and returns true if neither lines nor connections are left.
            let is_idle = gateway.forget_idle();
            if is_idle && component.is_none() {
                shared.gateways.lock().remove(&name);
            }
        }
    }
}

impl Shared {
    /// Bounces the stanzas that have waited too long in unassigned lines. If the component is no longer configured, it closes its
    /// connections and bounces all waiting stanzas instead.
    async fn expire(
        &self,
        config: &Config,
        component: Option<&ExternalComponent>,
        gateway: &Gateway,
    ) {
        let Some(component) = component else {
            for connection in gateway.connections() {
                connection.end(StreamError::new(StreamCondition::HostGone));
            }
            let error = StanzaError::new(StanzaCondition::RemoteServerNotFound);
            for line in gateway.all_lines() {
                self.give_up(&line, &error, |_| true).await;
            }
            return;
        };
        let error = StanzaError::new(StanzaCondition::RemoteServerTimeout)
            .kind(ErrorType::Wait)
            .text("the component is not connected");
        let max_age = Duration::from_secs(config.federation.delivery_timeout_seconds.into());
        for line in gateway.unassigned_lines(component) {
            // Only stanzas in memory can be bounced, and no connection loads the stored ones of this line.
            self.read_outbox(config, component, &line).await;
            let has_expired = |is_stored: bool, age: Duration| {
                if is_stored {
                    age >= max_age
                } else {
                    age >= RECONNECT_GRACE
                }
            };
            let give_up = self.give_up(&line, &error, |one| {
                has_expired(one.outbound.outbox_seq.is_some(), one.since.elapsed())
            });
            give_up.await;
        }
    }

    /// Returns the stanzas that match `should_bounce` to their senders.
    async fn give_up(
        &self,
        line: &Line,
        error: &StanzaError,
        should_bounce: impl Fn(&QueuedStanza) -> bool,
    ) {
        let given_up = line.queue.give_up(|one, _| should_bounce(one));
        outbox::bounce(
            &*self.parts.arrivals,
            &self.pending_deletes,
            given_up,
            error,
        )
        .await;
    }

    /// Loads a page of a line's messages from the outbox: those that did not fit into memory, or were left before a restart. Loads
    /// nothing if the outbox has no more for the line, or if its queue is more than half full. Retractions are applied first.
    pub(crate) async fn read_outbox(
        &self,
        config: &Config,
        component: &ExternalComponent,
        line: &Line,
    ) {
        let (storage, deletes) = (&*self.parts.storage, &self.pending_deletes);
        let search =
            outbox::withdraw_retracted(storage, deletes, &line.from, &line.to, &line.queue);
        if !search.await {
            return;
        }

        let Some(from) = line.queue.stored_from(QueueLimits::of(&config.federation)) else {
            return;
        };
        if let Some(page) = outbox::read(
            &*self.parts.storage,
            &self.pending_deletes,
            &line.from,
            &line.to,
            from,
        )
        .await
        {
            // The outbox is read by pair of domains, so the page can include messages of other shares. Their own lines load
            // those.
            let found = page.found.into_iter();
            let matching = found.filter(|one| line.has(component, one)).collect();
            line.queue.refill(matching, page.next, page.complete);
        }
    }
}

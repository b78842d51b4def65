//! The periodic task for components. It starts outgoing connections, and returns expired stanzas for disconnected components to
//! their senders.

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

/// Runs the periodic work and the cleanup of the outbox until the server stops.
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
            let component = now.component(&name).filter(|one| one.name == name);
            shared.expire(&now, component, &gateway).await;
            let is_idle = gateway.forget_idle();
            if is_idle && component.is_none() {
                shared.gateways.lock().remove(&name);
            }
        }
    }
}

impl Shared {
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
        let max_age = Duration::from_secs(config.federation.message_seconds.into());
        for line in gateway.unassigned_lines(component) {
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

    /// Loads messages from the outbox in the database: those that did not fit into memory, or were left before a restart.
    pub(crate) async fn read_outbox(
        &self,
        config: &Config,
        component: &ExternalComponent,
        line: &Line,
    ) {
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
            let found = page.found.into_iter();
            let matching = found.filter(|one| line.has(component, one)).collect();
            line.queue.refill(matching, page.next, page.complete);
        }
    }
}

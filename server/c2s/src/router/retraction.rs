//! Looks up what a one-to-one retraction (XEP-0424) removes from the archives, before the retraction is stored.

use std::sync::Arc;

use eider_config::Config;
use eider_core::messages::pipeline::{Next, Sides, defers_sender_rules};
use eider_core::messages::retraction::Retraction;
use eider_core::messages::versions::BeyondSearch;
use eider_core::sessions::SessionHandle;
use eider_xmpp::stanza::Stanza;

use super::{Router, Step, load_and_reroute, refuse};

impl Router {
    /// Whether a stanza is an account's retraction to which the pipeline applies the barriers and the sender's contact policy.
    pub(super) fn defers_sender_rules(&self, from: &SessionHandle, stanza: &Stanza) -> bool {
        let config = self.config.borrow();
        let defers = |to| defers_sender_rules(&config, &from.full, to, stanza);
        from.account.is_some() && stanza.to().is_some_and(defers)
    }

    /// Adds a retraction's tombstones to its message. If they are not loaded yet, returns a step that loads them and has the
    /// stanza routed again. If they cannot be found, refuses the stanza.
    pub(super) fn add_tombstones(
        &self,
        config: &Config,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        next: &mut Next,
        sides: Sides,
    ) -> Option<Step> {
        let (message, sides) = match next {
            Next::Commit(message) | Next::Deliver(message) | Next::CrossMember(message) => {
                (message, sides)
            }
            // A private retraction that cannot remove its sender's own copy is refused before the room passes it on.
            Next::Room(message) if message.to.resource().is_some() => (message, Sides::Sender),
            _ => return None,
        };
        let retraction = Retraction::of(config, message, sides)?;
        let loaded = from.retracting.lock().take();
        if let Some(loaded) = loaded.filter(|loaded| loaded.0 == *stanza) {
            let Some(tombstones) = loaded.1 else {
                refuse(from, stanza, &BeyondSearch.into());
                return Some(Step::Done);
            };
            message.set_tombstones(tombstones);
            return None;
        }
        let parts = (
            retraction,
            self.cache.clone(),
            self.writer.clone(),
            from.clone(),
            stanza.clone(),
        );
        Some(load_and_reroute(from, stanza, move || {
            let (retraction, cache, writer, session, stanza) = parts.clone();
            async move {
                let tombstones = retraction.tombstones(&cache, &writer).await?;
                *session.retracting.lock() = Some(Box::new((stanza, tombstones.ok())));
                Ok(())
            }
        }))
    }
}

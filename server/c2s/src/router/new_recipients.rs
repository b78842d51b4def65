//! Creates the account of a recipient who has never logged in, but exists in the host's account source (for example, LDAP).
//!
//! In a cluster, the member that first receives the stanza queries the source. It holds no cluster lock while it waits.

use std::sync::Arc;

use eider_base::errors::storage_error;
use eider_config::Config;
use eider_core::sessions::SessionHandle;
use eider_sources::Sender;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::{Kind, MessageType, PresenceType, Stanza};

use super::{Router, Step, StepOutcome, refuse};

/// The recipient of a message or a subscription request, if its host has a source.
fn recipient<'a>(config: &Config, stanza: &'a Stanza) -> Option<&'a Jid> {
    let is_for_person = match stanza.kind() {
        Kind::Message => matches!(
            stanza.message_type(),
            MessageType::Chat | MessageType::Normal
        ),
        Kind::Presence => stanza.presence_type() == Ok(PresenceType::Subscribe),
        Kind::Iq => false,
    };
    let to = stanza.to().filter(|_| is_for_person)?;
    let host = config.host(to.domain())?;
    host.is_from_source(to.localpart()?).then_some(to)
}

impl Router {
    /// Returns a step that creates the recipient of a session's stanza, and then has the stanza routed again. `None` if the
    /// recipient exists, or its source need not be asked.
    pub(super) fn new_recipient(
        &self,
        config: &Config,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
    ) -> Option<Step> {
        let to = recipient(config, stanza)?;
        // `Some(None)` means that the account is known not to exist, and `None` that it is not cached.
        match self.cache.cached(to.bare_str()) {
            Some(Some(_)) => return None,
            Some(None) => {}
            None => return Some(self.load(from, stanza, vec![to.bare()])),
        }
        let account = to.bare();
        let source = self.sourced.source_to_ask(&account)?;
        let sender = if from.account.is_some() && from.bare.domain() == to.domain() {
            Sender::Colleague
        } else {
            Sender::Stranger
        };
        let (sourced, metrics) = (self.sourced.clone(), self.metrics.clone());
        let (from, stanza) = (from.clone(), stanza.clone());
        Some(Step::Run(Box::pin(async move {
            let Err(error) = sourced.create_recipient(&source, &account, sender).await else {
                return StepOutcome::Reroute;
            };
            metrics.stanza_error(&error);
            refuse(&from, &stanza, &error);
            StepOutcome::Done
        })))
    }

    /// The recipient of a stanza from a remote server or a component, if it may have to be created.
    pub(super) fn unknown_recipient(&self, config: &Config, stanza: &Stanza) -> Option<BareJid> {
        let to = recipient(config, stanza)?;
        let exists = matches!(self.cache.cached(to.bare_str()), Some(Some(_)));
        let is_separated = |from: &Jid| self.policy.barriers.separates(from, to);
        (!exists && !stanza.from().is_some_and(is_separated)).then(|| to.bare())
    }

    /// Creates the recipient of a remote stanza if the source knows the name. Returns false if the stanza was refused instead.
    pub(super) async fn create_for_arrival(&self, stanza: &Stanza, account: BareJid) -> bool {
        let done = match self.cache.load(&account).await {
            Ok(Some(_)) => Ok(()),
            Ok(None) => match self.sourced.source_to_ask(&account) {
                Some(source) => {
                    let sender = Sender::Stranger;
                    self.sourced
                        .create_recipient(&source, &account, sender)
                        .await
                }
                None => Ok(()),
            },
            Err(error) => Err(storage_error(&error)),
        };
        if let Err(error) = &done {
            self.metrics.stanza_error(error);
            self.refuse_arrival(stanza, error);
        }
        done.is_ok()
    }
}

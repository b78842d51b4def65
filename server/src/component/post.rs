//! Messages that services send to accounts, on the way that those of clients take: archived, owed, copied.

use std::sync::Arc;

use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;

use crate::account::delivery::LocalDelivery;
use crate::account::facts::AccountFacts;
use crate::account::message::Message;
use crate::account::roster::Rosters;
use crate::account::writer::{SERVICE_WEIGHT, Writer};
use crate::config::ConfigWatch;
use crate::destination::Destination;
use crate::errors::storage_error;
use crate::pipeline::{Next, Pipeline};

/// See the module's documentation.
pub struct Post {
    /// The configuration valid now.
    pub config: ConfigWatch,
    /// The stages of messages.
    pub pipeline: Pipeline,
    /// Account facts.
    pub facts: Arc<AccountFacts>,
    /// Rosters.
    pub rosters: Arc<Rosters>,
    /// Delivery to local accounts.
    pub delivery: Arc<LocalDelivery>,
    /// The archive writer.
    pub writer: Writer,
}

impl Post {
    /// Sends a message whose `from` is an address of the service; done once it is stored and delivered.
    ///
    /// # Errors
    /// Why nobody gets it.
    pub async fn send(&self, stanza: &Stanza, to: &Jid) -> Result<(), StanzaError> {
        let unavailable = || StanzaError::new(StanzaCondition::ServiceUnavailable);
        let from = stanza.from().cloned().ok_or_else(unavailable)?;
        loop {
            let config = self.config.borrow().clone();
            let destination = Destination::of(&config, to);
            let next = self
                .pipeline
                .message(&config, &from, to, destination, stanza);
            let read = match next {
                Next::Load(accounts) => self.load(&accounts).await,
                Next::LoadOwed(account) => self.facts.load_owed(&account).await,
                Next::LoadContacts(account) => self.load_contacts(&account).await,
                Next::Deliver(message) => {
                    self.delivery.deliver(&message, &[]);
                    return Ok(());
                }
                Next::Commit(message) if message.over_bound => return Err(unavailable()),
                Next::Commit(message) => return self.commit(message).await,
                Next::Room(_) | Next::End(None) => return Err(unavailable()),
                Next::End(Some(reply)) => {
                    let error = reply.child("error", ns::CLIENT);
                    return Err(error.map_or_else(unavailable, |e| StanzaError::from_element(&e)));
                }
            };
            read.map_err(|error| storage_error(&error))?;
        }
    }

    /// Commits a message, and waits for its delivery.
    ///
    /// # Errors
    /// `resource-constraint` where it surely was not stored.
    pub async fn commit(&self, message: Message) -> Result<(), StanzaError> {
        match self.writer.submit(message, SERVICE_WEIGHT).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => {
                Err(StanzaError::new(StanzaCondition::ResourceConstraint).kind(ErrorType::Wait))
            }
        }
    }

    async fn load(&self, accounts: &[BareJid]) -> Result<(), eider_storage::Error> {
        for account in accounts {
            self.facts.load(account).await?;
        }
        Ok(())
    }

    async fn load_contacts(&self, account: &BareJid) -> Result<(), eider_storage::Error> {
        if let Some(facts) = self.facts.load(account).await? {
            self.rosters.contacts(facts.id).await?;
        }
        Ok(())
    }
}

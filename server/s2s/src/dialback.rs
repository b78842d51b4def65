//! XEP-0220 (server dialback): a server authenticates with a key, which is verified by connecting back to its domain.
//!
//! This file checks the keys of remote servers, and answers their queries about ours.

use eider_config::{Direction, ServerProof};
use eider_core::destination::is_served;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::dialback::{self, Dialback, Says};

use crate::channel::StreamEnd;
use crate::rules::Terms;
use crate::stream::Stream;
use crate::verification::{DOMAINS_MAX, How, Proof, too_many};
use crate::{Shared, outgoing};

/// The result of checking a dialback key.
pub struct Checked {
    /// The answer for the remote server.
    answer: Dialback,
    /// The authentication method, or the reason for the rejection.
    found: Result<How, String>,
}

impl Stream {
    /// Handles a remote server's key, or its request to verify one of ours.
    pub(crate) fn on_dialback(&mut self, element: &Element) -> Result<(), StreamEnd> {
        let asked = Dialback::parse(element)?;
        let Says::Key(key) = &asked.says else {
            // Ignore an unsolicited answer.
            return Ok(());
        };
        if asked.id.is_some() {
            let answer = self.shared.verify(&asked, key);
            self.channel.writer.send(written(&answer).as_bytes());
            return Ok(());
        }
        let pair = (asked.from.as_str(), asked.to.as_str());
        let terms = self.peer.terms(&self.shared, pair, Direction::Incoming);
        if self.handle.proven.lock().len() >= DOMAINS_MAX {
            return Err(too_many());
        }
        let certified = terms.is_some() && self.peer.is_certified(&self.shared, &asked.from)?;
        // If we opened the stream, the peer chose its id and could replay a key that was generated for another stream.
        let takes_key =
            |terms: &Terms| self.login.is_some() && terms.proof != ServerProof::Certificate;
        let allowed = terms.filter(|terms| certified || takes_key(terms));
        let (shared, id) = (self.shared.clone(), self.id.clone());
        self.checks.push(Box::pin(async move {
            shared.check(asked, &id, allowed, certified).await
        }));
        Ok(())
    }

    /// §2.2.1: sends the result of a key check to the remote server.
    ///
    /// # Errors
    /// Closes the stream if the key for its only domain is invalid.
    pub(crate) fn on_checked(
        &mut self,
        Checked { answer, found }: Checked,
    ) -> Result<(), StreamEnd> {
        self.channel.writer.send(written(&answer).as_bytes());
        let (theirs, ours) = (answer.to, answer.from);
        match found {
            Ok(how) => self.accept_proof(Proof { theirs, ours, how }),
            Err(why) => tracing::info!(
                domain = theirs,
                "rejected dialback from a remote server: {why}"
            ),
        }
        let is_invalid = matches!(answer.says, Says::Invalid);
        if is_invalid && !self.is_proven() && self.checks.is_empty() {
            Err(StreamEnd::Closed)
        } else {
            Ok(())
        }
    }
}

/// Serialises a dialback element.
pub fn written(dialback: &Dialback) -> String {
    let mut text = String::new();
    dialback.write(&mut text);
    text
}

impl Shared {
    pub(crate) fn is_ours(&self, domain: &str) -> bool {
        let jid = Jid::parse(domain);
        jid.is_ok_and(|jid| is_served(&self.config.borrow(), &jid))
    }

    /// §2.3: verifies that we generated a key. Any member can do so, because the secret is in the database.
    fn verify(&self, asked: &Dialback, key: &str) -> Dialback {
        if !self.is_ours(&asked.to) {
            return asked.answer(Says::Error(StanzaError::new(StanzaCondition::ItemNotFound)));
        }
        let id = asked.id.as_deref().unwrap_or_default();
        let made = |secret: [u8; _]| dialback::key(&secret, &asked.from, &asked.to, id);
        let own = self.secrets.both().map(made);
        asked.answer(if own.iter().any(|own| dialback::is_same(own, key)) {
            Says::Valid
        } else {
            Says::Invalid
        })
    }

    /// §2.2: checks that the initiator of stream `id` is authoritative for the domain that it claims. `terms` is `None` if the
    /// rules forbid it. `certified` means that the stream's certificate already covers the domain (XEP-0344).
    async fn check(
        &self,
        asked: Dialback,
        id: &str,
        terms: Option<Terms>,
        certified: bool,
    ) -> Checked {
        let checked = |says, why: &str| Checked {
            answer: asked.answer(says),
            found: Err(why.to_owned()),
        };
        let valid = |how| Checked {
            answer: asked.answer(Says::Valid),
            found: Ok(how),
        };
        let error = |condition| Says::Error(StanzaError::new(condition));
        if !self.is_ours(&asked.to) {
            let says = error(StanzaCondition::ItemNotFound);
            return checked(says, "the target domain is not served here");
        }
        if self.is_ours(&asked.from) {
            let says = error(StanzaCondition::NotAllowed);
            return checked(says, "it claims a domain that is served here");
        }
        let Some(terms) = terms else {
            let says = error(StanzaCondition::PolicyViolation);
            return checked(
                says,
                "federation.rules forbids the domain or requires another authentication method",
            );
        };
        if certified {
            return valid(How::Certificate);
        }
        let question = Dialback {
            id: Some(id.to_owned()),
            from: asked.to.clone(),
            to: asked.from.clone(),
            says: asked.says.clone(),
        };
        match outgoing::verify_key(self, &question, &terms).await {
            Ok(Some(How::Certificate)) => valid(How::Dialback),
            Ok(Some(_)) => valid(How::Unproven),
            Ok(None) => checked(
                Says::Invalid,
                "the domain's server did not confirm the dialback key",
            ),
            Err(failure) => {
                let condition = if failure.is_final() {
                    StanzaCondition::RemoteServerNotFound
                } else {
                    StanzaCondition::RemoteServerTimeout
                };
                let says = Says::Error(StanzaError::new(condition).text(failure.text.clone()));
                checked(says, &failure.text)
            }
        }
    }
}

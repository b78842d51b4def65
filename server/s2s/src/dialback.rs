//! XEP-0220 (server dialback): a server authenticates with a key, which is verified by connecting back to its domain.
//!
//! This file checks the keys of remote servers, and answers their queries about ours.

use eider_config::{Direction, ServerProof};
use eider_core::destination::is_served;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::dialback::{self, Dialback, DialbackContent};

use crate::channel::StreamEnd;
use crate::rules::Terms;
use crate::stream::Stream;
use crate::verification::{AuthMethod, DOMAINS_MAX, Proof, too_many};
use crate::{Shared, outgoing};

/// The result of checking a dialback key.
pub struct Checked {
    /// The answer for the remote server.
    answer: Dialback,
    /// The authentication method, or the reason for the rejection.
    result: Result<AuthMethod, String>,
}

impl Stream {
    /// Handles a remote server's key, or its request to verify one of ours.
    pub(crate) fn on_dialback(&mut self, element: &Element) -> Result<(), StreamEnd> {
        let request = Dialback::parse(element)?;
        let DialbackContent::Key(key) = &request.says else {
            // Ignore an unsolicited answer.
            return Ok(());
        };
        // With an id, it is `<db:verify/>`, a query about our key. Without one, it is `<db:result/>` with the key of the peer.
        if request.id.is_some() {
            let answer = self.shared.verify(&request, key);
            self.channel.writer.send(serialise(&answer).as_bytes());
            return Ok(());
        }
        // What the federation rules require of this pair of domains, or `None` if they forbid it.
        let terms = self.peer.terms(
            &self.shared,
            request.from.as_str(),
            request.to.as_str(),
            Direction::Incoming,
        );
        if self.handle.incoming_proofs.lock().len() >= DOMAINS_MAX {
            return Err(too_many());
        }
        let certified = terms.is_some() && self.peer.is_certified(&self.shared, &request.from)?;
        // Without a certificate for the domain, the key alone must authenticate it. That is refused if the rules require a
        // certificate, or if this server opened the stream, in which case `login` is `None`. The peer has then chosen the
        // stream id, and could replay a key that was generated for another stream.
        let accepts_dialback =
            |terms: &Terms| self.login.is_some() && terms.proof != ServerProof::Certificate;
        let allowed = terms.filter(|terms| certified || accepts_dialback(terms));
        let (shared, id) = (self.shared.clone(), self.id.clone());
        self.checks.push(Box::pin(async move {
            shared.check(request, &id, allowed, certified).await
        }));
        Ok(())
    }

    /// §2.2.1: sends the result of a key check to the remote server.
    ///
    /// # Errors
    /// Closes the stream if the key is invalid, no domain is authenticated on the stream, and no other key is being checked.
    pub(crate) fn on_checked(
        &mut self,
        Checked { answer, result }: Checked,
    ) -> Result<(), StreamEnd> {
        self.channel.writer.send(serialise(&answer).as_bytes());
        let (theirs, ours) = (answer.to, answer.from);
        match result {
            Ok(how) => self.accept_proof(Proof { theirs, ours, how }),
            Err(why) => tracing::info!(
                domain = theirs,
                "rejected dialback from a remote server: {why}"
            ),
        }
        let is_invalid = matches!(answer.says, DialbackContent::Invalid);
        if is_invalid && !self.is_authenticated() && self.checks.is_empty() {
            Err(StreamEnd::Closed)
        } else {
            Ok(())
        }
    }
}

/// Serialises a dialback element.
pub fn serialise(dialback: &Dialback) -> String {
    let mut text = String::new();
    dialback.write(&mut text);
    text
}

impl Shared {
    pub(crate) fn is_local_domain(&self, domain: &str) -> bool {
        let jid = Jid::parse(domain);
        jid.is_ok_and(|jid| is_served(&self.config.borrow(), &jid))
    }

    /// §2.3: verifies that we generated a key. Any member can do so, because the secret is in the database.
    fn verify(&self, request: &Dialback, key: &str) -> Dialback {
        if !self.is_local_domain(&request.to) {
            return request.answer(DialbackContent::Error(StanzaError::new(
                StanzaCondition::ItemNotFound,
            )));
        }
        let id = request.id.as_deref().unwrap_or_default();
        let derive_key = |secret: [u8; _]| dialback::key(&secret, &request.from, &request.to, id);
        let own = self.secrets.both().map(derive_key);
        request.answer(if own.iter().any(|own| dialback::is_same(own, key)) {
            DialbackContent::Valid
        } else {
            DialbackContent::Invalid
        })
    }

    /// §2.2: checks that the initiator of stream `id` is authoritative for the domain that it claims. `terms` is `None` if the
    /// rules forbid it. `certified` means that the stream's certificate already covers the domain (XEP-0344).
    async fn check(
        &self,
        request: Dialback,
        id: &str,
        terms: Option<Terms>,
        certified: bool,
    ) -> Checked {
        let rejected = |says, why: &str| Checked {
            answer: request.answer(says),
            result: Err(why.to_owned()),
        };
        let valid = |how| Checked {
            answer: request.answer(DialbackContent::Valid),
            result: Ok(how),
        };
        let error = |condition| DialbackContent::Error(StanzaError::new(condition));
        if !self.is_local_domain(&request.to) {
            let says = error(StanzaCondition::ItemNotFound);
            return rejected(says, "the target domain is not served here");
        }
        if self.is_local_domain(&request.from) {
            let says = error(StanzaCondition::NotAllowed);
            return rejected(says, "it claims a domain that is served here");
        }
        let Some(terms) = terms else {
            let says = error(StanzaCondition::PolicyViolation);
            return rejected(
                says,
                "federation.rules forbids the domain or requires another authentication method",
            );
        };
        if certified {
            return valid(AuthMethod::Certificate);
        }
        let question = Dialback {
            id: Some(id.to_owned()),
            from: request.to.clone(),
            to: request.from.clone(),
            says: request.says.clone(),
        };
        // `Some` means that the domain's server confirmed the key, and says how that server itself was authenticated.
        match outgoing::verify_key(self, &question, &terms).await {
            Ok(Some(AuthMethod::Certificate)) => valid(AuthMethod::Dialback),
            Ok(Some(_)) => valid(AuthMethod::Unproven),
            Ok(None) => rejected(
                DialbackContent::Invalid,
                "the domain's server did not confirm the dialback key",
            ),
            Err(failure) => {
                let condition = if failure.is_final() {
                    StanzaCondition::RemoteServerNotFound
                } else {
                    StanzaCondition::RemoteServerTimeout
                };
                let says =
                    DialbackContent::Error(StanzaError::new(condition).text(failure.text.clone()));
                rejected(says, &failure.text)
            }
        }
    }
}

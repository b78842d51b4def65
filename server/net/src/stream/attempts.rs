//! The login attempts on one stream. Many clients try every mechanism in turn with the same password, and such a round must count
//! only once.

use std::num::NonZeroU32;
use std::time::Instant;

use eider_xmpp::jid::BareJid;
use eider_xmpp::sasl::{ChannelBindings, ClientFirst, Mechanism, Password, ScramHash, ScramKeys};

/// The attempts on one stream. Repeating a mechanism starts a new round.
#[derive(Debug, Default)]
pub struct StreamAttempts {
    /// The number of failures by mechanism. `None` stands for all mechanisms that are not offered.
    failures: Vec<(Option<Mechanism>, u32)>,
    /// The mechanisms tried in this round.
    tried: Vec<Mechanism>,
    /// The SCRAM proofs that failed in this round.
    proofs: Vec<WrongProof>,
}

impl StreamAttempts {
    /// Records a mechanism, and returns whether it starts a new round.
    pub fn record_mechanism(&mut self, mechanism: Mechanism) -> bool {
        let is_new = self.tried.is_empty() || self.tried.contains(&mechanism);
        if is_new {
            self.tried.clear();
            self.proofs.clear();
        }
        self.tried.push(mechanism);
        is_new
    }

    /// Counts a failure, and returns how often this mechanism has failed on the stream.
    pub fn failed(&mut self, mechanism: Option<Mechanism>) -> u32 {
        let counted = self.failures.iter_mut().find(|(of, _)| *of == mechanism);
        if let Some((_, count)) = counted {
            *count += 1;
            return *count;
        }
        self.failures.push((mechanism, 1));
        1
    }

    /// Remembers a proof that was counted as a wrong attempt.
    pub fn remember(&mut self, proof: WrongProof) {
        self.proofs.push(proof);
    }

    /// Takes this round's wrong proofs for an account, and drops the rest: a password counts once for each account.
    pub fn take_proofs(&mut self, account: &BareJid) -> Vec<WrongProof> {
        let mut proofs = std::mem::take(&mut self.proofs);
        proofs.retain(|proof| proof.account == *account);
        proofs
    }
}

/// The parameters of a SCRAM exchange up to the server's challenge, from which it can be replayed.
#[derive(Debug)]
pub struct Exchange {
    pub hash: ScramHash,
    pub plus: bool,
    pub plus_offered: bool,
    pub bindings: ChannelBindings,
    pub client_first: Vec<u8>,
    pub salt: Vec<u8>,
    pub iterations: NonZeroU32,
    pub nonce: String,
    pub downgrade: Option<String>,
}

/// A SCRAM exchange that ended with a wrong proof. If the client later sends a password with PLAIN, the exchange is replayed with
/// that password's keys to find out whether the proof used the same password.
#[derive(Debug)]
pub struct WrongProof {
    pub account: BareJid,
    pub exchange: Exchange,
    pub client_final: Vec<u8>,
    /// When the failure was counted.
    pub at: Instant,
}

impl WrongProof {
    fn matches(&self, keys: &ScramKeys) -> bool {
        let exchange = &self.exchange;
        let first = ClientFirst::parse(
            exchange.hash,
            exchange.plus,
            exchange.plus_offered,
            &exchange.bindings,
            &exchange.client_first,
        );
        let challenged = first.and_then(|f| {
            f.challenge(keys.clone(), &exchange.nonce, exchange.downgrade.as_deref())
        });
        challenged.is_ok_and(|(challenged, _)| challenged.finish(&self.client_final).is_ok())
    }
}

/// Finds the failed proofs that were made with this password, and returns the times at which they were counted. Deriving the keys
/// takes milliseconds for each hash.
pub fn proofs_made_with(proofs: &[WrongProof], password: &Password) -> Vec<Instant> {
    let mut found = Vec::new();
    for form in password.forms() {
        let mut derived: Vec<ScramKeys> = Vec::new();
        for proof in proofs {
            let exchange = &proof.exchange;
            let (hash, salt) = (exchange.hash, &exchange.salt);
            let is_derived = |keys: &ScramKeys| keys.hash == hash && keys.salt == *salt;
            let index = derived.iter().position(is_derived).unwrap_or_else(|| {
                derived.push(ScramKeys::derive(hash, form, salt, exchange.iterations));
                derived.len() - 1
            });
            if proof.matches(&derived[index]) {
                found.push(proof.at);
            }
        }
    }
    found
}

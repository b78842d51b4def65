//! Matches answers to the requests that the server sends in its own name. The waiting task gets its answer by whichever route it
//! arrives.

use std::collections::HashMap;
use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use eider_base::random;
use eider_xmpp::stanza::{IqType, Kind, Stanza};
use foldhash::fast::RandomState;
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The pending requests, by id.
#[derive(Default)]
pub struct Answers(Mutex<HashMap<String, oneshot::Sender<Stanza>, RandomState>>);

/// A pending request. Dropping it stops the wait for its answer.
pub struct Expected {
    /// The request's id, which cannot be guessed.
    pub id: String,
    /// The answer, or an error that says why there is none.
    pub answer: oneshot::Receiver<Stanza>,
    all: Arc<Answers>,
}

impl Drop for Expected {
    fn drop(&mut self) {
        self.all.0.lock().remove(&self.id);
    }
}

impl Answers {
    /// Registers a request under a new random id.
    pub fn expect(self: &Arc<Self>) -> Expected {
        let (waiter, answer) = oneshot::channel();
        let id = random::token::<12>(&SystemRandom::new());
        self.0.lock().insert(id.clone(), waiter);
        Expected {
            id,
            answer,
            all: self.clone(),
        }
    }

    /// Passes a response to the task that waits for it. Returns false if there is none.
    pub fn take(&self, stanza: &Stanza) -> bool {
        let is_answer = stanza.kind() == Kind::Iq
            && matches!(stanza.iq_type(), Ok(IqType::Result | IqType::Error));
        let id = stanza.id().filter(|_| is_answer);
        let waiter = id.and_then(|id| self.0.lock().remove(&*id));
        waiter.is_some_and(|waiter| waiter.send(stanza.clone()).is_ok())
    }
}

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

/// Requests that are under way.
#[derive(Default)]
pub struct Answers(Mutex<HashMap<String, oneshot::Sender<Stanza>, RandomState>>);

/// One of them. Nobody waits for the answer any more once this is dropped.
pub struct Expected {
    /// The request's, which nobody can guess.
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
    /// For a request that is to have this id.
    pub fn expect(self: &Arc<Self>) -> Expected {
        let (told, answer) = oneshot::channel();
        let id = random::token::<12>(&SystemRandom::new());
        self.0.lock().insert(id.clone(), told);
        Expected {
            id,
            answer,
            all: self.clone(),
        }
    }

    /// Takes a stanza that somebody waits for; false where nobody does.
    pub fn take(&self, stanza: &Stanza) -> bool {
        let is_answer = stanza.kind() == Kind::Iq
            && matches!(stanza.iq_type(), Ok(IqType::Result | IqType::Error));
        let id = stanza.id().filter(|_| is_answer);
        let told = id.and_then(|id| self.0.lock().remove(&*id));
        told.is_some_and(|told| told.send(stanza.clone()).is_ok())
    }
}

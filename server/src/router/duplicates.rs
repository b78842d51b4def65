//! Filters out duplicates: messages that a client resends after losing its session, or a remote server after a broken stream.
//! `sessions/resends.rs` recognises them.

use std::sync::Arc;

use eider_storage::AccountId;
use eider_xmpp::stanza::Stanza;
use tokio::time::Instant;

use super::{After, Router, Step, read_first};
use crate::account::message::Message;
use crate::account::writer::Writer;
use crate::sessions::SessionHandle;
use crate::sessions::resends::federation::Seen;
use crate::sessions::resends::{Suspicion, Watch};
use crate::sessions::resumable::Lineage;

impl Router {
    /// The step for a message that the account has sent before, or that cannot be checked until its earlier messages are
    /// loaded. `None` if the message is new.
    pub(super) fn sent_before(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        message: &Message,
    ) -> Option<Step> {
        let mut watch = from.resends.lock();
        watch.forget_if_over(Instant::now());
        match &mut *watch {
            Watch::Suspect(suspicion) if suspicion.concerns(&message.stanza) => {
                let suspicion = suspicion.as_ref().clone();
                drop(watch);
                Some(self.load_resends(from, stanza, suspicion))
            }
            Watch::Window(window) => {
                let is_duplicate = window.recognises(&message.stanza);
                is_duplicate.then(|| {
                    self.metrics.resends_recognised.inc();
                    Step::Done
                })
            }
            // A message without an id leaves the suspicion in place, because the next one may have an id.
            Watch::No | Watch::Suspect(_) => None,
        }
    }

    /// If the message may be a duplicate, the earlier sessions whose messages a room must compare it with.
    pub(super) fn said_before(&self, from: &SessionHandle, message: &Message) -> Option<Lineage> {
        if from.account.is_none() {
            return self.resends.federation.suspects(&from.full, &message.to);
        }
        let mut watch = from.resends.lock();
        watch.forget_if_over(Instant::now());
        watch.suspects(&message.stanza)
    }

    /// Submits a message from a remote server, unless the account already has it.
    pub(super) fn commit_once(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        account: AccountId,
        message: Message,
    ) -> Step {
        let (stamped, keeps) = (message.stanza.clone(), !message.over_bound);
        let then = |seen| match seen {
            Seen::New => self.submit(from, message),
            Seen::Again => {
                self.metrics.resends_recognised.inc();
                // The original may not be committed yet.
                let writer = self.writer.clone();
                Step::Run(Box::pin(async move {
                    while !writer.settled().await {}
                    After::Done
                }))
            }
            Seen::Unknown => {
                let (resends, writer) = (self.resends.clone(), self.writer.clone());
                let (sender, to) = (message.from, message.to);
                let under_way = self.config.borrow().limits.under_way();
                read_first(from, stanza, move || {
                    let (resends, writer) = (resends.clone(), writer.clone());
                    let (sender, to) = (sender.clone(), to.clone());
                    async move {
                        settled(&writer).await?;
                        resends
                            .federation
                            .load(&sender, &to, account, under_way)
                            .await
                    }
                })
            }
        };
        self.resends
            .federation
            .look(&stamped, (account, keeps), then)
    }

    fn load_resends(&self, from: &Arc<SessionHandle>, stanza: &Stanza, why: Suspicion) -> Step {
        let (resends, writer, session) = (self.resends.clone(), self.writer.clone(), from.clone());
        read_first(from, stanza, move || {
            let (resends, writer, session) = (resends.clone(), writer.clone(), session.clone());
            let why = why.clone();
            async move {
                let Some(account) = session.account else {
                    *session.resends.lock() = Watch::No;
                    return Ok(());
                };
                settled(&writer).await?;
                let window = resends.load(account, why).await?;
                *session.resends.lock() = window;
                Ok(())
            }
        })
    }
}

/// Waits for pending commits, because the last messages of a broken stream may not be stored yet.
async fn settled(writer: &Writer) -> Result<(), eider_storage::Error> {
    match writer.settled().await {
        true => Ok(()),
        false => Err(eider_storage::Error::Unavailable(
            "pending commits did not finish in time".into(),
        )),
    }
}

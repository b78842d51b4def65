//! Filters out duplicates: messages that a client resends after losing its session, or a remote server after a broken stream.
//!
//! The comparison itself is in `core/src/sessions/resends.rs`. Where the original is looked for depends on the sender and the
//! recipient.
//!
//! `check_duplicate` compares a local client's message with those that its account has sent. Its state is the session's
//! `DuplicateCheck`, in `from.resends`: `No` if no resends are expected, `Suspect` if they are possible, and `Window` once the
//! account's recent messages are loaded. After some minutes, `forget_if_over` resets it to `No`.
//!
//! `commit_once` is for senders without an account here, such as remote users. It compares with the messages that the recipient
//! has received. `resend_suspects` is for originals that only a room or another cluster member can find. `refuse_unless_stored`
//! keeps a filter from refusing the resend of a message that was already accepted.
//!
//! A duplicate is dropped without a reply (`Step::Done`). If the earlier messages are not in memory, the returned step loads
//! them, and the stanza is then routed again from the start. `stanza` is always the stanza as it was received, and
//! `message.stanza` the same with both addresses filled in, which the comparison needs.

use std::sync::Arc;

use eider_base::errors::unconfirmed;
use eider_core::messages::message::Message;
use eider_core::messages::refusals::Reason;
use eider_core::messages::writer::Writer;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::resends::federation::Seen;
use eider_core::sessions::resends::{DuplicateCheck, Resends, Suspicion};
use eider_core::sessions::resumable::Lineage;
use eider_storage::AccountId;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::stanza::{Kind, MessageType, Stanza};
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::filters::refusal;
use super::{Router, Step, StepOutcome, answer, load_and_reroute};

impl Router {
    /// Checks whether the account has sent this message before. Returns `None` if it is new. Otherwise returns a step that drops
    /// the duplicate, or that loads the earlier messages and has this one routed again.
    pub(super) fn check_duplicate(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        message: &Message,
    ) -> Option<Step> {
        // Only the room knows whether it has got a groupchat message. The sender's archive may have one that was lost on the way.
        if message.stanza.message_type() == MessageType::Groupchat {
            return None;
        }
        let mut watch = from.resends.lock();
        watch.forget_if_over(Instant::now());
        // A client that has failed to resume, or has announced a resend, is likely to resend, and also by plain ids.
        if matches!(*watch, DuplicateCheck::NotLoaded(_))
            && watch.failed().is_empty()
            && let Some(account) = from.account
        {
            let ids = self.writer.origin_ids();
            if ids.is_new(account, from.bare.as_str(), &message.stanza, from.key) {
                return None;
            }
        }
        match &mut *watch {
            DuplicateCheck::NotLoaded(suspicion) if suspicion.concerns(&message.stanza) => {
                let suspicion = suspicion.as_ref().clone();
                drop(watch);
                Some(self.load_resends(from, stanza, suspicion))
            }
            DuplicateCheck::Loaded(window) => {
                let is_duplicate = window.recognises(&message.stanza);
                is_duplicate.then(|| {
                    self.metrics.resends_recognised.inc();
                    Step::Done
                })
            }
            // No resends are expected, or this message has no id that can be compared. A suspicion stays, because the next
            // message may have one.
            DuplicateCheck::Off | DuplicateCheck::NotLoaded(_) => None,
        }
    }

    /// If the message may be a resend, returns the sessions that the client has failed to resume, which may have sent the
    /// original. The caller passes them to the room or to the recipient's home, which does the comparison. The list can be empty;
    /// the message is then compared only by its origin-id.
    ///
    /// A remote user has no sessions here. For some minutes after its server may have lost a stream, it is described as one such
    /// session.
    pub(super) fn resend_suspects(
        &self,
        from: &SessionHandle,
        message: &Message,
    ) -> Option<Lineage> {
        if from.account.is_none() {
            return self.resends.federation.suspects(&from.full, &message.to);
        }
        let mut watch = from.resends.lock();
        watch.forget_if_over(Instant::now());
        watch.suspects(&message.stanza)
    }

    /// Submits a message from a sender without an account to the writer, unless the recipient, `account`, already has it.
    pub(super) fn commit_once(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        account: AccountId,
        message: Message,
    ) -> Step {
        // The check may remember a new message, to recognise a second copy on another stream. It must not remember one that is
        // over the offline limit, because `submit` refuses that.
        let (stamped, will_be_stored) = (message.stanza.clone(), !message.over_offline_limit);
        // This runs under the check's lock, so that two streams cannot both submit the same message.
        let on_checked = |seen| match seen {
            Seen::New => self.submit(from, message),
            Seen::Again => {
                self.metrics.resends_recognised.inc();
                // This is a duplicate, but the original may still be waiting for its commit. Finishing the step lets the
                // duplicate be acknowledged to its sender, so first wait for the writer. `settled` returns false on a timeout.
                let writer = self.writer.clone();
                Step::Run(Box::pin(async move {
                    while !writer.settled().await {}
                    StepOutcome::Done
                }))
            }
            Seen::Unknown => {
                // The recipient's earlier messages from this sender must be loaded first.
                let (resends, writer) = (self.resends.clone(), self.writer.clone());
                let (sender, to) = (message.from, message.to);
                // If only messages in transit between two members can be duplicates, `load` needs no more than this many.
                let max_in_flight = self.config.borrow().limits.stanzas_in_progress_max();
                load_and_reroute(from, stanza, move || {
                    let (resends, writer) = (resends.clone(), writer.clone());
                    let (sender, to) = (sender.clone(), to.clone());
                    async move {
                        wait_for_commits(&writer).await?;
                        let read = resends
                            .federation
                            .load(&sender, &to, account, max_in_flight);
                        read.await
                    }
                })
            }
        };
        self.resends
            .federation
            .with_duplicate_check(&stamped, account, will_be_stored, on_checked)
    }

    /// Waits for the `decision` of a filter or a restriction, and has the stanza routed if it is allowed. Otherwise sends the
    /// refusal, unless the stanza is a resend of a message that is already stored.
    pub(super) fn refuse_unless_stored(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        decision: BoxFuture<'static, Result<(), StanzaError>>,
    ) -> BoxFuture<'static, StepOutcome> {
        let (resends, writer) = (self.resends.clone(), self.writer.clone());
        let (cache, from, stanza) = (self.cache.clone(), from.clone(), stanza.clone());
        Box::pin(async move {
            let Err(mut error) = decision.await else {
                return StepOutcome::Reroute;
            };
            from.resends.lock().forget_if_over(Instant::now());
            let is_suspect = from.resends.lock().suspects(&stanza).is_some();
            if is_suspect && stanza.kind() == Kind::Message {
                if Box::pin(is_stored(&resends, &writer, &from, &stanza)).await {
                    return StepOutcome::Done;
                }
                // The original may still exist where `is_stored` does not look: in a room's archive, or at the recipient's home.
                // `resource-constraint` would tell the client that it was not stored, so report that it may have arrived.
                if error.condition == StanzaCondition::ResourceConstraint {
                    error = unconfirmed();
                }
            }
            let why = Reason::Sender("it did not pass a filter, a spam limit or a contact policy");
            (cache.refusals).record(from.bare.as_str(), &stanza, Some(&error), why);
            answer(&from, refusal(&stanza, &error));
            StepOutcome::Done
        })
    }

    /// Loads the account's recent messages for duplicate detection, and has the stanza routed again.
    fn load_resends(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        suspicion: Suspicion,
    ) -> Step {
        let (resends, writer, session) = (self.resends.clone(), self.writer.clone(), from.clone());
        load_and_reroute(from, stanza, move || {
            let (resends, writer, session) = (resends.clone(), writer.clone(), session.clone());
            let suspicion = suspicion.clone();
            async move {
                let Some(account) = session.account else {
                    *session.resends.lock() = DuplicateCheck::Off;
                    return Ok(());
                };
                wait_for_commits(&writer).await?;
                let window = resends.load(account, suspicion).await?;
                keep_first_window(&session, window);
                Ok(())
            }
        })
    }
}

/// A message in another lane may have loaded the window meanwhile, and used some of it.
fn keep_first_window(session: &SessionHandle, window: DuplicateCheck) {
    let mut check = session.resends.lock();
    if !matches!(*check, DuplicateCheck::Loaded(_)) {
        *check = window;
    }
}

/// Whether the account is known to have sent this message before. It loads the account's recent messages if necessary, and
/// returns false if that fails.
async fn is_stored(
    resends: &Resends,
    writer: &Writer,
    from: &SessionHandle,
    stanza: &Stanza,
) -> bool {
    let not_loaded = match &*from.resends.lock() {
        DuplicateCheck::NotLoaded(suspicion) => Some(suspicion.as_ref().clone()),
        DuplicateCheck::Off | DuplicateCheck::Loaded(_) => None,
    };
    if let Some((account, suspicion)) = from.account.zip(not_loaded)
        && writer.settled().await
        && let Ok(window) = resends.load(account, suspicion).await
    {
        keep_first_window(from, window);
    }
    match (&mut *from.resends.lock(), stanza.to()) {
        (DuplicateCheck::Loaded(window), Some(to)) => {
            window.recognises(&stanza.addressed(&from.full, to))
        }
        _ => false,
    }
}

/// Waits for pending commits, because the last messages of a broken stream may not be stored yet.
async fn wait_for_commits(writer: &Writer) -> Result<(), eider_storage::Error> {
    if writer.settled().await {
        Ok(())
    } else {
        Err(eider_storage::Error::Unavailable(
            "pending commits did not finish in time".into(),
        ))
    }
}

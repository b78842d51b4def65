//! Handles the presences that are queued for a room together, so that the room waits for the database once and not for each.
//!
//! One query checks all their nicknames. In a cluster, one write also stores all their changes: the room applies each presence,
//! *gathers* the effects, and carries them out in order after that write.

use std::collections::HashSet;
use std::sync::Arc;

use eider_core::messages::writer::Stored;
use eider_core::sessions::SessionHandle;
use eider_xmpp::ns;
use eider_xmpp::stanza::{IqType, Kind};
use tokio::sync::oneshot;

use crate::room::{Effect, Effects, Event, Incoming};
use crate::task::{Job, Task, Work};

/// The most jobs that are taken from the queue for one batch.
const BATCH_MAX: usize = 64;

/// The effects of presences that the room has applied, but neither stored nor announced.
#[derive(Default)]
pub(crate) struct Gathered {
    pub effects: Vec<Effect>,
    done: Vec<oneshot::Sender<Stored>>,
}

impl Job {
    fn input(&self) -> Option<&Incoming> {
        match &self.work {
            Work::Event(Event::Received(input, _)) => Some(input),
            _ => None,
        }
    }

    /// The presence that this job handles, if it is one.
    pub(crate) fn presence(&self) -> Option<&Incoming> {
        self.input()
            .filter(|input| input.stanza.kind() == Kind::Presence)
    }

    /// Whether this is a request that changes nothing, such as the archive query that follows most joins.
    fn is_query(&self) -> bool {
        self.input().is_some_and(|Incoming { stanza, .. }| {
            let is_read = stanza.iq_type() == Ok(IqType::Get) || stanza.has("query", ns::MAM);
            stanza.kind() == Kind::Iq && is_read
        })
    }
}

impl Task {
    /// Handles a presence and those that are queued behind it. Queries in between are handled afterwards.
    pub(crate) async fn handle_presences(&mut self, first: Job) {
        let (presences, queries) = self.take_batch(first);
        self.look_up_nicks_of(&presences);

        let is_in_cluster = self.shared.sessions.peers.is_member();
        self.gathered = is_in_cluster.then(Gathered::default);
        for job in presences {
            self.handle_job(job).await;
        }
        self.nick_holders = Default::default();
        if let Some(Gathered { effects, done }) = self.gathered.take() {
            self.run_all_effects(Effects(effects), &mut None).await;
            for done in done {
                let _ = done.send(Ok(None));
            }
        }

        for job in queries {
            self.handle_job(job).await;
        }
    }

    /// Takes presences and queries from the queue. In a cluster, a client's presence does not follow another of its jobs in the same
    /// batch, because its seat changes once for the whole batch.
    fn take_batch(&mut self, first: Job) -> (Vec<Job>, Vec<Job>) {
        let is_in_cluster = self.shared.sessions.peers.is_member();
        let sender = |job: &Job| job.input().map(|input| input.from.full.clone());
        let mut senders = HashSet::from([sender(&first)]);
        let mut presences = vec![first];
        let mut queries = Vec::new();

        while presences.len() + queries.len() < BATCH_MAX
            && self.deferred_job.is_none()
            && let Ok(job) = self.jobs.try_recv()
        {
            let is_first_of_sender = senders.insert(sender(&job));
            if job.presence().is_some() && (is_first_of_sender || !is_in_cluster) {
                presences.push(job);
            } else if job.is_query() && is_in_cluster {
                queries.push(job);
            } else {
                // It cannot be put back in the queue.
                self.deferred_job = Some(job);
            }
        }
        (presences, queries)
    }

    /// Gathers a presence's effects and its `done`, if they can wait for the end of the batch. `joiner` is its sender, unless that
    /// was in the room before.
    pub(crate) fn gather(
        &mut self,
        out: &mut Effects,
        joiner: Option<Arc<SessionHandle>>,
        done: &mut Option<oneshot::Sender<Stored>>,
    ) -> bool {
        let Some(gathered) = &mut self.gathered else {
            return false;
        };
        // It is in the room by the time that these are broadcast, and the answer to its join has their outcome.
        for effect in &mut gathered.effects {
            if let (Effect::Broadcast(frame), Some(joiner)) = (effect, &joiner) {
                frame.except.push(joiner.key);
            }
        }

        // Any other effect can change the room, for example destroy it, before the next presence is applied.
        let only_sends = |effect: &Effect| {
            matches!(
                effect,
                Effect::Answer(..)
                    | Effect::Show(..)
                    | Effect::Send(..)
                    | Effect::Respond(..)
                    | Effect::Broadcast(_)
            )
        };
        let can_wait = out.0.iter().all(only_sends);
        if can_wait {
            gathered.effects.append(&mut out.0);
            gathered.done.extend(done.take());
        }
        can_wait
    }
}

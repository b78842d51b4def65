//! Sends a notification to one page (batch) of a pubsub node's subscribers. Each cluster member gets it once, with the
//! addresses of the subscribers that it serves.
//!
//! A page is complete only when all members have answered. The node's next event therefore cannot overtake it, even if another
//! member sends that event.
//!
//! The subscribers of one other member form a *part*. Addressees are referred to by their index in the page, and the result of
//! `carry` is the indices of those whose copies must be retried.
//!
//! A *transient* notification goes only to online sessions. Any other is stored for its recipient, and must not be stored twice
//! when the work of a failed member is repeated. For a short time after this member has taken over slots from a failed one,
//! `peers.inherited()` returns a time. `Batch::deliver` then looks for a duplicate among the messages stored since that time.

use std::collections::HashMap;
use std::time::Duration;

use eider_base::slots::Run;
use eider_core::peers::messages;
use eider_core::spec::Component;
use eider_pubsub::{Addressee, Notifier};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use super::delivery::Batch;
use super::homes::Page;
use super::notifier::RETRY_PAUSE;
use super::requests::{PubsubServices, admins};

/// The approximate limit on the bytes of addresses in one message between members.
const ADDRESS_BYTES: usize = 256 * 1024;
/// How far back to search for duplicates when the part of a failed member is delivered again. It includes a margin for clock
/// skew.
const DUPLICATE_WINDOW_SECONDS: u64 = 180;
/// How many times during a retry delay the page checks whether it must stop.
const CHECKS_PER_PAUSE: u32 = 10;

/// The addressees that are sent to another member in one message, with their indices in the batch.
#[derive(Default)]
struct Part {
    indices: Vec<usize>,
    /// Each address with the headers of its copy: its subscription ids, and the collections through which it is subscribed.
    to: Vec<(Jid, Vec<String>, Vec<String>)>,
    bytes: usize,
}

impl Part {
    fn add(&mut self, index: usize, addressee: &Addressee) {
        let headers = addressee.subids.iter().chain(&addressee.collections);
        self.bytes += addressee.jid.as_str().len() + headers.map(String::len).sum::<usize>();
        self.indices.push(index);
        (self.to).push((
            addressee.jid.clone(),
            addressee.subids.clone(),
            addressee.collections.clone(),
        ));
    }
}

/// Divides addressees into those whose copies this member delivers or forwards one by one, and the parts for other members.
fn divide(batch: &Batch<'_>, indices: Vec<usize>) -> (Vec<usize>, Vec<(Run, Part)>) {
    let peers = &batch.shared.sessions.peers;
    // After a takeover, the failed member may have sent this page already. The copies are then sent one by one, because a part
    // cannot ask its receiver to check for duplicates.
    let may_repeat = !batch.is_transient && peers.inherited().is_some();
    if !peers.is_member() || may_repeat {
        return (indices, Vec::new());
    }
    let (mut local, mut parts) = (Vec::new(), Vec::new());
    let mut open = HashMap::<Run, Part>::new();
    for index in indices {
        let addressee = &batch.to[index];
        // `None` if the slot is served here, has no live home, or has queued peer messages that a part could overtake.
        let Some(run) = peers.direct_home(batch.slot(&addressee.jid)) else {
            local.push(index);
            continue;
        };
        let part = open.entry(run).or_default();
        if part.bytes >= ADDRESS_BYTES {
            parts.push((run, std::mem::take(part)));
        }
        part.add(index, addressee);
    }
    parts.extend(open);
    (local, parts)
}

impl Notifier for Page<'_> {
    fn carry<'a>(
        &'a self,
        to: &'a [Addressee],
        message: &'a Stanza,
        only_online: bool,
    ) -> BoxFuture<'a, Vec<usize>> {
        Box::pin(async move {
            let peers = &self.shared.sessions.peers;
            let batch = Batch::new(self.shared, to, message, only_online);
            // `admit` leaves out the addressees that a host's isolation separates from the service, and all of them if the
            // notification has expired.
            let (local, parts) = divide(&batch, batch.admit());
            let mut replies = Vec::new();
            for (run, part) in parts {
                // For the statistics of cross-member traffic, the whole part counts towards its first addressee's domain.
                if let Some((service, (first, ..))) = message.from().zip(part.to.first()) {
                    let bytes = message.as_bytes().len() + part.bytes;
                    peers.count_pushed(service.domain(), first.domain(), bytes);
                }
                let notices = messages::Notices {
                    stanza: message.clone(),
                    to: part.to,
                    only_online,
                };
                replies.push((part.indices, peers.ask_directly(run, &notices)));
            }
            // The parts are already on their way, so the other members deliver them while this one delivers the rest.
            let mut failed = batch.deliver(local, peers.inherited()).await;
            for (indices, answer) in replies {
                match answer.get().await {
                    Some(refused) => {
                        // The member answers with positions in its part, which `indices` maps to positions in the batch.
                        for at in refused {
                            failed.extend(indices.get(at).copied());
                        }
                    }
                    // The member has failed or is stopping, and may have delivered some of its part. The copies are sent again
                    // one by one, with a check for duplicates. Such copies wait until another member has taken over their
                    // accounts.
                    None => {
                        let since =
                            eider_base::clock::timestamp().minus_seconds(DUPLICATE_WINDOW_SECONDS);
                        let refused = batch.deliver(indices, Some(since)).await;
                        failed.extend(refused);
                    }
                }
            }
            failed
        })
    }

    /// Waits before a retry. Returns false early if the server is stopping or the node is moving to another member.
    fn pause(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let step: Duration = RETRY_PAUSE / CHECKS_PER_PAUSE;
            for _ in 0..CHECKS_PER_PAUSE {
                tokio::time::sleep(step).await;
                if self.must_end() {
                    return false;
                }
            }
            true
        })
    }

    fn admins(&self, service: &str) -> Vec<BareJid> {
        let config = self.shared.config.borrow();
        let found = Component::of(&config, service);
        found.map_or_else(Vec::new, |(_, host)| admins(host))
    }
}

impl PubsubServices {
    /// Delivers this member's part of a page. Copies for slots that have moved meanwhile are forwarded. Returns the indices of
    /// the copies that cannot be accepted now, or `None` if this member is stopping.
    pub async fn receive(&self, notices: messages::Notices) -> Option<Vec<usize>> {
        // Sessions that are being saved for shutdown would miss their copies. The sender instead delivers them to the members
        // that take these sessions over.
        if self.0.closing.is_cancelled() {
            return None;
        }
        let addressee = |(jid, subids, collections)| Addressee {
            jid,
            subids,
            collections,
        };
        let to: Vec<Addressee> = notices.to.into_iter().map(addressee).collect();
        let batch = Batch::new(&self.0, &to, &notices.stanza, notices.only_online);
        let repeated = self.0.sessions.peers.inherited();
        Some(batch.deliver((0..to.len()).collect(), repeated).await)
    }
}

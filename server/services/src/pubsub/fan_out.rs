//! Sends a page of notifications: once to each member, with the addresses of the subscribers whose home it is.
//!
//! A page is complete when all members have answered, so a node's next event cannot overtake it, wherever that is sent from.

use std::collections::HashMap;
use std::time::Duration;

use eider_base::slots::Run;
use eider_core::peers::messages;
use eider_core::spec::Component;
use eider_pubsub::{Addressee, Carrier};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use super::delivery::Batch;
use super::homes::Page;
use super::notifier::RETRY_PAUSE;
use super::requests::{PubsubServices, admins};

/// A message between members has about this many bytes of addresses at most.
const ADDRESS_BYTES: usize = 256 * 1024;
/// A member that has failed received its part of a page at most this long ago, including a margin for clock skew.
const REPEATED_SECONDS: u64 = 180;
/// How often a pause checks whether its page must end.
const CHECKS_PER_PAUSE: u32 = 10;

/// The addressees, by index, that one message takes to another member.
#[derive(Default)]
struct Part {
    indices: Vec<usize>,
    to: Vec<(Jid, Vec<String>, Vec<String>)>,
    bytes: usize,
}

impl Part {
    fn add(&mut self, index: usize, one: &Addressee) {
        let headers = one.subids.iter().chain(&one.collections);
        self.bytes += one.jid.as_str().len() + headers.map(String::len).sum::<usize>();
        self.indices.push(index);
        (self.to).push((one.jid.clone(), one.subids.clone(), one.collections.clone()));
    }
}

/// Divides addressees into those that this member must deal with, and the parts for other members.
fn divide(batch: &Batch<'_>, indices: Vec<usize>) -> (Vec<usize>, Vec<(Run, Part)>) {
    let peers = &batch.shared.sessions.peers;
    // A failed home may have sent this page before, and only single messages are checked for duplicates.
    let may_repeat = !batch.is_transient && peers.inherited().is_some();
    if !peers.is_member() || may_repeat {
        return (indices, Vec::new());
    }
    let (mut own, mut parts) = (Vec::new(), Vec::new());
    let mut open = HashMap::<Run, Part>::new();
    for index in indices {
        let one = &batch.to[index];
        let Some(run) = peers.direct_home(batch.slot(&one.jid)) else {
            own.push(index);
            continue;
        };
        let part = open.entry(run).or_default();
        if part.bytes >= ADDRESS_BYTES {
            parts.push((run, std::mem::take(part)));
        }
        part.add(index, one);
    }
    parts.extend(open);
    (own, parts)
}

impl Carrier for Page<'_> {
    fn carry<'a>(
        &'a self,
        to: &'a [Addressee],
        message: &'a Stanza,
        only_online: bool,
    ) -> BoxFuture<'a, Vec<usize>> {
        Box::pin(async move {
            let peers = &self.shared.sessions.peers;
            let batch = Batch::new(self.shared, to, message, only_online);
            let (own, parts) = divide(&batch, batch.admit());
            let mut asked = Vec::new();
            for (run, part) in parts {
                if let Some((service, (first, ..))) = message.from().zip(part.to.first()) {
                    let bytes = message.as_bytes().len() + part.bytes;
                    peers.count_pushed(service.domain(), first.domain(), bytes);
                }
                let notices = messages::Notices {
                    stanza: message.clone(),
                    to: part.to,
                    only_online,
                };
                asked.push((part.indices, peers.ask_directly(run, &notices)));
            }
            let mut failed = batch.deliver(own, peers.inherited()).await;
            for (indices, answer) in asked {
                match answer.get().await {
                    Some(refused) => {
                        for at in refused {
                            failed.extend(indices.get(at).copied());
                        }
                    }
                    // The gates hold these copies until their slots have new homes.
                    None => {
                        let since = eider_base::clock::timestamp().minus_seconds(REPEATED_SECONDS);
                        let refused = batch.deliver(indices, Some(since)).await;
                        failed.extend(refused);
                    }
                }
            }
            failed
        })
    }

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
        // Sessions that are being saved would miss their copies. The sender's gates keep those for the next homes.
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

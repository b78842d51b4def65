//! Handles `eider federation`: lists, retries and closes streams with remote servers. In a cluster, it combines the results of
//! all members.

use eider_xmpp::jid::prepare_domain;

use super::operations::Context;
use super::protocol::{Failure, FailureKind};
use crate::cluster::peers::messages;
pub use crate::cluster::peers::payload::{Done, FederationRequest};
use crate::config::Config;
use crate::s2s::Federation;
use crate::s2s::status::PairInfo;

/// Carries out a request on this member. A test is walked by the member that is asked for it alone.
pub fn local(federation: &Federation, wanted: &FederationRequest) -> Done {
    let mut done = Done::default();
    match wanted {
        FederationRequest::List => done.pairs = federation.list(),
        FederationRequest::Retry { domain } => done.count = federation.retry(domain),
        FederationRequest::Close { domain } => done.count = federation.end(domain),
        FederationRequest::Test { .. } => {}
    }
    done
}

/// Carries out a request on every member, and tells the caller which did not answer.
///
/// # Errors
/// If a member did not answer a request that changes something.
pub async fn on_all_members(
    context: &Context,
    federation: &Federation,
    wanted: FederationRequest,
) -> Result<Done, Failure> {
    let mut all = local(federation, &wanted);
    let message = messages::Federation { request: wanted };
    let peers = &context.live()?.accounts.sessions.peers;
    let outcomes = peers.ask_homes_of_domains(&message).await;
    let asked = outcomes.len();
    let answers = context.answers(outcomes).await;
    if answers.len() < asked && message.request != FederationRequest::List {
        let what = "a member that is the home of remote domains did not answer";
        return Err(Failure::new(FailureKind::Failed, what).hint("eider cluster status"));
    }
    for done in answers {
        all.pairs.extend(done.pairs);
        all.count += done.count;
    }
    // A stream of theirs may end at another member than their home. That one has more to say, and comes first.
    let is_only_heard = |one: &PairInfo| one.proof.is_none() && one.waiting == 0;
    let order = |one: &PairInfo| (one.to.clone(), one.from.clone(), is_only_heard(one));
    all.pairs.sort_by_cached_key(order);
    all.pairs.dedup_by(|next, first| {
        let is_same = (&next.to, &next.from) == (&first.to, &first.from);
        if is_same {
            first.their_proof = first.their_proof.take().or(next.their_proof.take());
            first.failure = first.failure.take().or(next.failure.take());
        }
        is_same
    });
    Ok(all)
}

/// A domain as it was typed.
///
/// # Errors
/// It is none, or is served here.
pub fn named(config: &Config, domain: &str) -> Result<String, Failure> {
    let prepared = prepare_domain(domain);
    let wrong = |what: String| Failure::new(FailureKind::Usage, what);
    let domain = prepared.map_err(|_| wrong(format!("{domain} is not a valid domain")))?;
    match config.host(&domain) {
        Some(_) => Err(wrong(format!(
            "{domain} is a host of this server, not a remote domain"
        ))),
        None => Ok(domain.into_owned()),
    }
}

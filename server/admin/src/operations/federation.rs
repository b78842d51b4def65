//! Operations on the streams with remote servers.

use eider_config::Config;
use eider_core::peers::messages;
pub use eider_core::peers::payload::{FederationReply, FederationRequest};
use eider_s2s::Federation;
use eider_s2s::status::{PairInfo, Step};
use eider_xmpp::jid::prepare_domain;

use super::{Context, Declaration, Entry, Operation, Paging, Placement};
use crate::paging::slice;
use crate::protocol::{Count, Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<FederationList>(),
    Entry::of::<FederationTest>(),
    Entry::of::<FederationRetry>(),
    Entry::of::<FederationClose>(),
];

inputs! {
    /// Lists remote domains with their streams and queued stanzas.
    pub struct FederationList {
        /// Continues after this cursor, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Tests each step of connecting to a domain. This counts as a change, because it opens connections.
    pub struct FederationTest {
        /// The remote domain.
        pub domain: String,
        /// The local host to connect as; by default, the first one.
        pub from: Option<String>,
    }

    /// Retries the stanzas that are queued for a domain.
    pub struct FederationRetry {
        /// The remote domain.
        pub domain: String,
    }

    /// Closes the streams to and from a domain.
    pub struct FederationClose {
        /// The remote domain.
        pub domain: String,
    }
}

impl Operation for FederationList {
    type Output = Vec<PairInfo>;
    const DECLARATION: Declaration = Declaration::reads("federation", "federation-list")
        .tagged_in("federation", "list")
        .paged(Paging::By("cursor"))
        .on(Placement::Keeper);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = enabled(context)?;
        let listed = on_all_members(context, service, FederationRequest::List);
        let mut pairs = listed.await?.pairs;
        if self.after.is_some() || self.limit.is_some() {
            for pair in &mut pairs {
                pair.cursor = Some(format!("{}/{}", pair.to, pair.from));
            }
        }
        Ok(slice(pairs, self.after.as_deref(), self.limit, |pair| {
            pair.cursor.as_deref().unwrap_or_default()
        }))
    }
}

impl Operation for FederationTest {
    type Output = Vec<Step>;
    const DECLARATION: Declaration = Declaration::changes("federation", "federation-test")
        .tagged_in("federation", "test")
        .on(Placement::Keeper)
        .title("Test a domain");
    audit!(domain, from);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = enabled(context)?;
        let first = context.config.hosts.first().map(|host| host.name.clone());
        let from = self.from.or(first).unwrap_or_default();
        let domain = remote_domain(&context.config, &self.domain)?;
        Ok(service.test(&from, &domain).await)
    }
}

impl Operation for FederationRetry {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("federation", "federation-retry")
        .tagged_in("federation", "retry")
        .on(Placement::Keeper)
        .title("Retry now")
        .success("The queued stanzas are being sent again.");
    audit!(domain);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = enabled(context)?;
        let domain = remote_domain(&context.config, &self.domain)?;
        let request = FederationRequest::Retry { domain };
        let count = on_all_members(context, service, request).await?.count as u64;
        Ok(Count { count })
    }
}

impl Operation for FederationClose {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("federation", "federation-close")
        .tagged_in("federation", "close")
        .on(Placement::Keeper)
        .title("Close streams")
        .success("The streams were closed.")
        .warning("Stanzas for this domain wait until a new stream is open.");
    audit!(domain);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = enabled(context)?;
        let domain = remote_domain(&context.config, &self.domain)?;
        let request = FederationRequest::Close { domain };
        let count = on_all_members(context, service, request).await?.count as u64;
        Ok(Count { count })
    }
}

fn enabled(context: &Context) -> Result<&Federation, Failure> {
    let service = context.live()?.federation.as_deref();
    service
        .filter(|_| context.config.federation.enabled)
        .ok_or_else(|| {
            let what = "federation is disabled";
            Failure::new(FailureKind::Failed, what).hint("set federation.enabled = true")
        })
}

/// Runs a request on this member. `Test` does nothing here, because it is never sent on to other members.
pub fn local(federation: &Federation, wanted: &FederationRequest) -> FederationReply {
    let mut done = FederationReply::default();
    match wanted {
        FederationRequest::List => done.pairs = federation.list(),
        FederationRequest::Retry { domain } => done.count = federation.retry(domain),
        FederationRequest::Close { domain } => done.count = federation.end(domain),
        FederationRequest::Test { .. } => {}
    }
    done
}

/// Runs a request on every member, and merges the results. Fails if a member does not answer, unless the request only lists.
async fn on_all_members(
    context: &Context,
    federation: &Federation,
    wanted: FederationRequest,
) -> Result<FederationReply, Failure> {
    let mut all = local(federation, &wanted);
    let message = messages::Federation { request: wanted };
    let peers = &context.live()?.accounts.sessions.peers;
    let outcomes = peers.ask_all_by_run(&message).await;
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
    // A pair is a local domain (`from`) and a remote one (`to`). Its inbound stream, which sets `their_proof` (the method of
    // authentication), may be on another member than its outbound one, which sets `proof`. So a pair can be listed twice. The
    // outbound entry has more details, so it sorts first and the other is merged into it.
    let is_inbound_only = |one: &PairInfo| one.proof.is_none() && one.waiting == 0;
    let order = |one: &PairInfo| (one.to.clone(), one.from.clone(), is_inbound_only(one));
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

/// Normalises a domain, and checks that it is not one of this server's hosts.
fn remote_domain(config: &Config, domain: &str) -> Result<String, Failure> {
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

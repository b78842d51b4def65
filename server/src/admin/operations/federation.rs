//! Operations on the streams with remote servers.

use super::{Context, Declaration, Entry, Operation, Paging, Placement};
use crate::admin::federation::{self, FederationRequest};
use crate::admin::paging::slice;
use crate::admin::protocol::{Count, Failure, FailureKind};
use crate::s2s::Federation;
use crate::s2s::status::{PairInfo, Step};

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
        let listed = federation::on_all_members(context, service, FederationRequest::List);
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
        .on(Placement::Keeper);
    audit!(domain, from);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = enabled(context)?;
        let first = context.config.hosts.first().map(|host| host.name.clone());
        let from = self.from.or(first).unwrap_or_default();
        let domain = federation::named(&context.config, &self.domain)?;
        Ok(service.test(&from, &domain).await)
    }
}

impl Operation for FederationRetry {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("federation", "federation-retry")
        .tagged_in("federation", "retry")
        .on(Placement::Keeper);
    audit!(domain);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = enabled(context)?;
        let domain = federation::named(&context.config, &self.domain)?;
        let request = FederationRequest::Retry { domain };
        let count = federation::on_all_members(context, service, request)
            .await?
            .count as u64;
        Ok(Count { count })
    }
}

impl Operation for FederationClose {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("federation", "federation-close")
        .tagged_in("federation", "close")
        .on(Placement::Keeper);
    audit!(domain);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let service = enabled(context)?;
        let domain = federation::named(&context.config, &self.domain)?;
        let request = FederationRequest::Close { domain };
        let count = federation::on_all_members(context, service, request)
            .await?
            .count as u64;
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

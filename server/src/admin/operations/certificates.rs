//! Operations on TLS certificates.

use super::{Context, Declaration, Entry, Operation, Paging};
use crate::admin::certificates::{self, CertificateInfo};
use crate::admin::paging::slice;
use crate::admin::protocol::{Count, Failure};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<CertificateList>(),
    Entry::of::<CertificateRenew>(),
];

inputs! {
    /// Lists the certificate that is presented for each name.
    pub struct CertificateList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Continues after this name, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Orders new certificates now, and returns the number of hosts.
    pub struct CertificateRenew {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
    }
}

impl Operation for CertificateList {
    type Output = Vec<CertificateInfo>;
    const DECLARATION: Declaration =
        Declaration::reads("certificates", "certificate-list").paged(Paging::By("name"));
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let mut all = certificates::list(&context.config, &context.live()?.tls).await?;
        if let Some(host) = &self.host {
            context.require_host(host)?;
            all.retain(|one| one.host == *host);
        }
        Ok(slice(all, self.after.as_deref(), self.limit, |one| {
            &one.name
        }))
    }
}

impl Operation for CertificateRenew {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("certificates", "certificate-renew");
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let tls = &context.live()?.tls;
        let count = certificates::renew(&context.config, tls, self.host.as_deref()).await?;
        Ok(Count { count })
    }
}

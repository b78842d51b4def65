//! The operations that list, add, adopt, remove and test hooks. A *hook* is a program outside the server that is notified of
//! events, or asked to allow actions. This file declares the operations, and `registry` does most of the work.
//!
//! Events about stored changes wait in the database, and in a cluster only one member, the keeper, sends them. Removing a hook
//! deletes these events, and that operation runs on the keeper. The others run on the member that received the request.

pub mod registry;

use std::time::Instant;

use eider_config::{HookEventKind, HookFallback, HookFilter};
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Operation, Paging, Placement};
use crate::operations::hooks::registry::{HookAdded, HookInfo, HookTested};
use crate::paging::slice;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<HookList>(),
    Entry::of::<HookAdd>(),
    Entry::of::<HookAdopt>(),
    Entry::of::<HookRemove>(),
    Entry::of::<HookTest>(),
];

inputs! {
    /// Lists hooks with their waiting events and last error.
    pub struct HookList {
        /// Only the hooks that were added for this host; by default, all hooks.
        pub host: Option<String>,
        /// Continues after this name, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Adds a hook to all members. `[hook_api]` in the configuration must allow its target.
    pub struct HookAdd {
        /// A name of lowercase letters, digits and hyphens, unique for its host.
        pub name: String,
        /// The host whose events it gets; by default, all hosts and the server itself.
        pub host: Option<String>,
        /// The events of which it is notified.
        #[serde(default)]
        pub events: Vec<HookEventKind>,
        /// The actions that it is asked to allow or refuse.
        #[serde(default)]
        pub filters: Vec<HookFilter>,
        /// What happens if a filter does not answer. Required with `filters`.
        pub on_failure: Option<HookFallback>,
        /// The URL that gets the events. Give either this or `jid`.
        pub url: Option<String>,
        /// The bare JID that gets the events as messages.
        pub jid: Option<String>,
        /// How long to wait for an answer; by default, 5000.
        pub timeout_ms: Option<u32>,
        /// The most events that it gets at once, and separately the most filter calls; by default, 32.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub concurrent_calls: Option<u32>,
    }

    /// Makes the caller the creator of a hook that was added at run time. A paused hook then gets its waiting events.
    pub struct HookAdopt {
        /// Its name.
        pub name: String,
        /// The host for which it was added. The administrator of one host must give it.
        pub host: Option<String>,
    }

    /// Removes a hook that was added at run time, and deletes its waiting events.
    pub struct HookRemove {
        /// Its name.
        pub name: String,
        /// The host for which it was added. The administrator of one host must give it.
        pub host: Option<String>,
    }

    /// Sends the event `test` to a hook, and fails if the hook does not accept it.
    pub struct HookTest {
        /// Its name.
        pub name: String,
        /// The host for which it was added. The administrator of one host must give it.
        pub host: Option<String>,
    }
}

impl Operation for HookList {
    type Output = Vec<HookInfo>;
    const DECLARATION: Declaration =
        Declaration::reads("hooks", "hook-list").paged(Paging::By("name"));
    concerns!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let all = registry::list(context, self.host.as_deref()).await?;
        Ok(slice(all, self.after.as_deref(), self.limit, |one| {
            &one.name
        }))
    }
}

impl Operation for HookAdd {
    type Output = HookAdded;
    const DECLARATION: Declaration = Declaration::changes("hooks", "hook-add").title("Add hook");
    concerns!(host);

    fn audit(&self) -> Value {
        // The path and the query of a URL often contain a secret.
        let url = self
            .url
            .as_ref()
            .and_then(|url| url.parse::<axum::http::Uri>().ok());
        json!({
            "name": self.name,
            "host": self.host,
            "events": self.events,
            "filters": self.filters,
            "on_failure": self.on_failure,
            "url_host": url.as_ref().and_then(|url| url.host()),
            "jid": self.jid,
        })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        registry::add(context, self).await
    }
}

impl Operation for HookAdopt {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("hooks", "hook-adopt")
        .title("Adopt hook")
        .success("The hook is now yours.")
        .warning("Its target gets the waiting events and all new ones. Its former creator may still control that target.");
    concerns!(host);
    audit!(name, host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        registry::adopt(context, &self.name, self.host.as_deref()).await
    }
}

impl Operation for HookRemove {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("hooks", "hook-remove")
        .on(Placement::Keeper)
        .title("Remove hook")
        .success("The hook was removed.")
        .warning("The hook gets no more events.");
    concerns!(host);
    audit!(name, host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        registry::remove(context, &self.name, self.host.as_deref()).await
    }
}

impl Operation for HookTest {
    type Output = HookTested;
    const DECLARATION: Declaration = Declaration::changes("hooks", "hook-test").title("Test hook");
    concerns!(host);
    audit!(name, host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let hook = registry::find(context, &self.name, self.host.as_deref())?;
        let started = Instant::now();
        hook.test().await.map_err(|error| {
            let what = format!(
                "the hook {} did not accept the test event: {error}",
                self.name
            );
            Failure::new(FailureKind::Failed, what)
        })?;
        let milliseconds = started.elapsed().as_millis() as u64;
        Ok(HookTested { milliseconds })
    }
}

//! Operations on external components.

use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Operation, Paging, Placement};
use crate::admin::commands::not_running;
use crate::admin::components::{Added, ComponentInfo, Registry};
use crate::admin::paging::slice;
use crate::admin::protocol::Failure;
use crate::cluster::peers::messages;

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ComponentList>(),
    Entry::of::<ComponentAdd>(),
    Entry::of::<ComponentRemove>(),
];

inputs! {
    /// Lists components with their connections.
    pub struct ComponentList {
        /// Continues after this domain, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Allows a component to connect, and returns it as the only item of a list.
    pub struct ComponentAdd {
        /// Its domains, secret and load balancing.
        pub component: Added,
    }

    /// Removes a component that was added by command, and returns it as the only item of a list.
    pub struct ComponentRemove {
        /// Its domain.
        pub name: String,
    }
}

impl Operation for ComponentList {
    type Output = Vec<ComponentInfo>;
    const DECLARATION: Declaration = Declaration::reads("components", "component-list")
        .tagged_in("component", "list")
        .paged(Paging::By("component"))
        .on(Placement::Keeper);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let all = registry(context)?.list();
        Ok(slice(all, self.after.as_deref(), self.limit, |one| {
            &one.component
        }))
    }
}

impl Operation for ComponentAdd {
    type Output = Vec<ComponentInfo>;
    const DECLARATION: Declaration = Declaration::changes("components", "component-add")
        .tagged_in("component", "add")
        .on(Placement::Keeper);

    fn audit(&self) -> Value {
        json!({ "name": self.component.name, "further_names": self.component.further_names })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let added = registry(context)?.add(self.component).await;
        notify_members(context).await?;
        Ok(vec![added?])
    }
}

impl Operation for ComponentRemove {
    type Output = Vec<ComponentInfo>;
    const DECLARATION: Declaration = Declaration::changes("components", "component-remove")
        .tagged_in("component", "remove")
        .on(Placement::Keeper);
    audit!(name);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let removed = registry(context)?.remove(&self.name).await;
        notify_members(context).await?;
        Ok(vec![removed?])
    }
}

fn registry(context: &Context) -> Result<Registry<'_>, Failure> {
    let live = context.live()?;
    Ok(Registry {
        storage: &context.commands.storage,
        reloader: &live.reloader,
        components: live.components.as_deref().ok_or_else(not_running)?,
    })
}

/// Makes the other members read the list again. This also follows a failure, which may have been stored nevertheless.
async fn notify_members(context: &Context) -> Result<(), Failure> {
    let peers = &context.live()?.accounts.sessions.peers;
    let outcomes = peers.ask_all_by_run(&messages::ComponentsChanged {}).await;
    context.answers(outcomes).await;
    Ok(())
}

//! Operations on external components. Added components are stored in the database, not in the configuration file.
//!
//! Adding and adopting run on the member that received the request, because a forwarded request does not carry its caller.

mod creators;
mod stored;

use eider_config::{Balancing, Config, ExternalComponent, Secret, component_name_fault};
use eider_core::peers::messages;
pub use eider_gateways::ComponentInfo;
use eider_xmpp::jid::prepare_domain;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::stored::StoredComponent;
pub(crate) use self::stored::{forget_creator, read_added};
pub use self::stored::{load_added, poll};
use super::{Context, Declaration, Entry, Operation, Paging, Placement};
use crate::commands::not_running;
use crate::grant::creator;
use crate::paging::slice;
use crate::protocol::{Failure, FailureKind, Password};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ComponentList>(),
    Entry::of::<ComponentAdd>(),
    Entry::of::<ComponentAdopt>(),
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

    /// Makes the caller the creator of a component that was added by command. A paused component can then connect again.
    pub struct ComponentAdopt {
        /// Its domain.
        pub name: String,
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
        let components = context.config.components.iter();
        let all = components.map(|one| info(context, one));
        let mut all = all.collect::<Result<Vec<_>, _>>()?;

        // The list is useful without the creators too, while the database is down.
        let stored = stored::read_checked(context.storage(), &context.config).await;
        for one in stored.ok().flatten().unwrap_or_default() {
            if let Some(info) = all
                .iter_mut()
                .find(|info| !info.configured && info.component == one.added.name)
            {
                info.created_by = one.creator.map(|creator| creator.name);
                info.paused = one.problem.map(|problem| problem.to_string());
            }
        }
        Ok(slice(all, self.after.as_deref(), self.limit, |one| {
            &one.component
        }))
    }
}

impl Operation for ComponentAdd {
    type Output = Vec<ComponentInfo>;
    const DECLARATION: Declaration = Declaration::changes("components", "component-add")
        .tagged_in("component", "add")
        .title("Add component")
        .success("The component may connect now.");

    fn audit(&self) -> Value {
        json!({ "name": self.component.name, "further_names": self.component.further_names })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let added = normalise(&context.config, self.component)?;
        let creator = creator(context).await?;
        change(context, |all| {
            // Another request may have taken one of the names since the configuration was read.
            let taken = Vec::from_iter(all.iter().flat_map(|one| one.added.names()));
            if let Some(name) = added.names().find(|name| taken.contains(name)) {
                return Err(exists(name));
            }
            all.push(StoredComponent {
                added: added.clone(),
                creator: Some(creator.clone()),
                problem: None,
            });
            Ok(())
        })
        .await?;

        tracing::info!(name = added.name, "component added by command");
        Ok(vec![ComponentInfo {
            component: added.name,
            created_by: Some(creator.name),
            ..ComponentInfo::default()
        }])
    }
}

impl Operation for ComponentAdopt {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("components", "component-adopt")
        .title("Adopt component")
        .success("The component is now yours.")
        .warning("Anybody who knows its secret can connect as this component again. Its former creator may know it.");
    audit!(name);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let creator = creator(context).await?;
        change(context, |all| {
            let at = position(&context.config, all, &self.name)?;
            all[at].creator = Some(creator.clone());
            Ok(())
        })
        .await?;
        tracing::info!(
            name = self.name,
            by = creator.name,
            "component adopted by command"
        );
        Ok(())
    }
}

impl Operation for ComponentRemove {
    type Output = Vec<ComponentInfo>;
    const DECLARATION: Declaration = Declaration::changes("components", "component-remove")
        .tagged_in("component", "remove")
        .on(Placement::Keeper)
        .title("Remove component")
        .success("The component was removed.")
        .warning("The component is disconnected, and its secret is deleted.");
    audit!(name);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let removed = change(context, |all| {
            let at = position(&context.config, all, &self.name)?;
            let mut removed = info(context, &(&all.remove(at).added).into())?;
            removed.configured = false;
            Ok(removed)
        })
        .await?;
        tracing::info!(name = removed.component, "component removed by command");
        Ok(vec![removed])
    }
}

/// A component's connections and queue, which only the keeper knows.
fn info(context: &Context, component: &ExternalComponent) -> Result<ComponentInfo, Failure> {
    let live = context.live()?;
    let components = live.components.as_deref().ok_or_else(not_running)?;
    let is_added = live.reloader.added_components().contains(component);
    Ok(components.info(component, !is_added))
}

/// Changes the stored list, and makes all members load it. They do so after a database error too, because the write may have been
/// committed nevertheless.
async fn change<T>(
    context: &Context,
    edit: impl FnMut(&mut Vec<StoredComponent>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let live = context.live()?;
    let changed = stored::change(context.storage(), edit).await;
    let loaded = load_added(context.storage(), &live.reloader).await;

    let peers = &live.accounts.sessions.peers;
    let outcomes = peers.ask_all_by_run(&messages::ComponentsChanged {}).await;
    context.answers(outcomes).await;
    let value = changed?;
    loaded?;
    Ok(value)
}

/// The index in the stored list of the component that a command names.
fn position(config: &Config, all: &[StoredComponent], name: &str) -> Result<usize, Failure> {
    let name = prepare_domain(name).unwrap_or(name.into());
    if let Some(at) = all.iter().position(|one| one.added.name == *name) {
        return Ok(at);
    }
    if config.component(&name).is_some() {
        let what = format!("{name} is defined in the configuration");
        return Err(Failure::new(FailureKind::Usage, what)
            .hint("change or remove it there, then run `eider reload`"));
    }
    let what = format!("there is no component {name}");
    Err(Failure::new(FailureKind::NotFound, what).hint("eider component list"))
}

/// A component that was added by command, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Added {
    /// Its domain.
    pub name: String,
    /// The secret with which it authenticates.
    pub secret: Password,
    /// Additional domains that it serves.
    pub further_names: Vec<String>,
    /// The number of connections that share the load; 0 allows any number.
    pub instances: Option<u32>,
    /// The addresses by which stanzas are distributed over its connections.
    pub balancing: Option<Balancing>,
}

impl From<&Added> for ExternalComponent {
    fn from(added: &Added) -> Self {
        ExternalComponent {
            name: added.name.clone(),
            secret: Some(Secret::new(added.secret.0.clone())),
            additional_names: added.further_names.clone(),
            instances: added.instances,
            balancing: added.balancing,
            ..ExternalComponent::default()
        }
    }
}

impl Added {
    fn names(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.name).chain(&self.further_names)
    }
}

/// Normalises and checks the domains of a new component.
fn normalise(config: &Config, added: Added) -> Result<Added, Failure> {
    let name = check_new_name(config, &added.name)?;
    let further = added
        .further_names
        .iter()
        .map(|name| check_new_name(config, name));
    let mut further_names = further.collect::<Result<Vec<_>, _>>()?;
    further_names.sort();
    further_names.dedup();
    further_names.retain(|other| *other != name);
    Ok(Added {
        name,
        further_names,
        ..added
    })
}

fn exists(name: &str) -> Failure {
    let what = format!("the component {name} already exists");
    Failure::new(FailureKind::Exists, what).hint("eider component list")
}

/// Normalises a new component's domain, and checks that it is valid and not in use.
fn check_new_name(config: &Config, name: &str) -> Result<String, Failure> {
    let prepared = prepare_domain(name).map(|name| name.into_owned());
    let name = prepared.unwrap_or_else(|_| name.to_owned());
    if config.component(&name).is_some() {
        return Err(exists(&name));
    }
    // The new component would be last in the list, so with this index its name is compared with those of all others.
    match component_name_fault(config, config.components.len(), &name) {
        Some(what) => Err(Failure::new(FailureKind::Usage, format!("{name} {what}"))),
        None => Ok(name),
    }
}

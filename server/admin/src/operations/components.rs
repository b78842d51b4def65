//! Operations on external components. Added components are stored in the database, not in the configuration file.

use std::sync::Arc;

use eider_config::{Balancing, Config, ExternalComponent, Secret, component_name_fault};
use eider_core::peers::messages;
pub use eider_gateways::ComponentInfo;
use eider_gateways::Components;
use eider_storage::Storage;
use eider_xmpp::jid::prepare_domain;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Operation, Paging, Placement};
use crate::commands::not_running;
use crate::paging::slice;
use crate::protocol::{Failure, FailureKind, Password};
use crate::runtime::reload::Reloader;

/// The database key of the list of added components.
const KEY: &str = "components";
/// The format version of the stored list.
const VERSION: u32 = 1;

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
        .on(Placement::Keeper)
        .title("Add component")
        .success("The component may connect now.");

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
        .on(Placement::Keeper)
        .title("Remove component")
        .success("The component was removed.")
        .warning("The component is disconnected, and its secret is deleted.");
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

/// Makes the other members reload the list. Call it after a failed write too, which may have been committed nevertheless.
async fn notify_members(context: &Context) -> Result<(), Failure> {
    let peers = &context.live()?.accounts.sessions.peers;
    let outcomes = peers.ask_all_by_run(&messages::ComponentsChanged {}).await;
    context.answers(outcomes).await;
    Ok(())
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

impl From<&ExternalComponent> for Added {
    fn from(component: &ExternalComponent) -> Self {
        let secret = component.secret.as_ref().map(Secret::reveal);
        Added {
            name: component.name.clone(),
            secret: Password(secret.unwrap_or_default().to_owned()),
            further_names: component.additional_names.clone(),
            instances: component.instances,
            balancing: component.balancing,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Stored {
    version: u32,
    components: Vec<Added>,
}

/// Loads the components that were added by command into the running configuration.
///
/// # Errors
/// If the query fails.
pub async fn load_added(
    storage: &dyn Storage,
    reloader: &Reloader,
) -> Result<(), eider_storage::Error> {
    if let Some(added) = read_added(storage).await? {
        reloader.set_components(added);
    }
    Ok(())
}

/// The components that were added by command, or `None` if there is no readable list.
pub(crate) async fn read_added(
    storage: &dyn Storage,
) -> Result<Option<Vec<ExternalComponent>>, eider_storage::Error> {
    let Some(bytes) = storage.meta_get(KEY).await? else {
        return Ok(None);
    };
    match serde_json::from_slice::<Stored>(&bytes) {
        Ok(stored) if stored.version == VERSION => {
            return Ok(Some(stored.components.iter().map(Into::into).collect()));
        }
        _ => tracing::error!(
            "cannot parse the stored list of components; those added with `eider component add` are not loaded"
        ),
    }
    Ok(None)
}

/// Lists, adds and removes components. Changes are made one at a time.
struct Registry<'a> {
    storage: &'a Arc<dyn Storage>,
    /// Publishes the list in the running configuration.
    reloader: &'a Reloader,
    components: &'a Components,
}

impl Registry<'_> {
    fn list(&self) -> Vec<ComponentInfo> {
        let config = self.reloader.current();
        config.components.iter().map(|one| self.info(one)).collect()
    }

    fn info(&self, component: &ExternalComponent) -> ComponentInfo {
        let is_added = self.reloader.added_components().contains(component);
        self.components.info(component, !is_added)
    }

    async fn add(&self, added: Added) -> Result<ComponentInfo, Failure> {
        let _guard = self.components.lock_changes().await;
        let config = self.reloader.current();
        let name = check_new_name(&config, &added.name)?;
        let further = added
            .further_names
            .iter()
            .map(|name| check_new_name(&config, name));
        let mut further_names = further.collect::<Result<Vec<_>, _>>()?;
        further_names.sort();
        further_names.dedup();
        further_names.retain(|other| *other != name);
        let added = Added {
            name,
            further_names,
            ..added
        };
        let mut all = self.reloader.added_components();
        all.push((&added).into());
        self.store(all).await?;
        tracing::info!(name = added.name, "component added by command");
        Ok(self.info(&(&added).into()))
    }

    async fn remove(&self, name: &str) -> Result<ComponentInfo, Failure> {
        let _guard = self.components.lock_changes().await;
        let name = prepare_domain(name).map_or(name.into(), |name| name.into_owned());
        let mut all = self.reloader.added_components();
        let Some(at) = all.iter().position(|one| one.name == name) else {
            let is_configured = self.reloader.current().component(&name).is_some();
            return Err(if is_configured {
                Failure::new(
                    FailureKind::Usage,
                    format!("{name} is defined in the configuration"),
                )
                .hint("remove it there, then run `eider reload`")
            } else {
                Failure::new(
                    FailureKind::NotFound,
                    format!("there is no component {name}"),
                )
                .hint("eider component list")
            });
        };
        let info = self.info(&all.remove(at));
        self.store(all).await?;
        tracing::info!(name, "component removed by command");
        Ok(info)
    }

    async fn store(&self, all: Vec<ExternalComponent>) -> Result<(), Failure> {
        let stored = Stored {
            version: VERSION,
            components: all.iter().map(Into::into).collect(),
        };
        let bytes = serde_json::to_vec(&stored).unwrap_or_default();
        self.storage.meta_set(KEY, &bytes).await?;
        self.reloader.set_components(all);
        Ok(())
    }
}

/// Normalises a new component's domain, and checks that it is valid and not in use.
fn check_new_name(config: &Config, name: &str) -> Result<String, Failure> {
    let prepared = prepare_domain(name).map(|name| name.into_owned());
    let name = prepared.unwrap_or_else(|_| name.to_owned());
    if config.component(&name).is_some() {
        let what = format!("the component {name} already exists");
        return Err(Failure::new(FailureKind::Exists, what).hint("eider component list"));
    }
    // The new component would be last in the list, so with this index its name is compared with those of all others.
    match component_name_fault(config, config.components.len(), &name) {
        Some(what) => Err(Failure::new(FailureKind::Usage, format!("{name} {what}"))),
        None => Ok(name),
    }
}

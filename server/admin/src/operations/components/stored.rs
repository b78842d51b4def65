//! The stored list of the components that were added by command.
//!
//! A component is paused while its creator lacks the right to add it. It then has no secret in the running configuration, so its
//! connections are closed and refused, and its stanzas wait.

use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_base::clock;
use eider_config::{Config, ExternalComponent};
use eider_net::access::grants::{GrantProblem, Grants, Rights};
use eider_storage::{COMPONENTS_KEY, Creator, Error, Storage};
use serde::{Deserialize, Serialize};

use super::{Added, creators};
use crate::runtime::reload::Reloader;

/// The format version of the list.
const VERSION: u32 = 1;
/// The most attempts to write the list while other requests change it too.
const ATTEMPTS: usize = 32;
/// How often the creators' rights are read.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How often unknown creators are looked up in the audit log. A member of 0.6.0 drops all creators when it writes the list.
const LOOKUP_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Serialize, Deserialize)]
struct List {
    version: u32,
    components: Vec<StoredComponent>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredComponent {
    #[serde(flatten)]
    pub added: Added,
    /// `None` if an older version has written the list, until [`fill_in_creators`] finds it.
    #[serde(default)]
    pub creator: Option<Creator>,
    /// Why it is paused. Only [`read_checked`] sets this.
    #[serde(skip)]
    pub problem: Option<GrantProblem>,
}

impl StoredComponent {
    fn component(&self) -> ExternalComponent {
        let mut component = ExternalComponent::from(&self.added);
        if self.problem.is_some() {
            component.secret = None;
        }
        component
    }
}

fn parse(bytes: &[u8]) -> Option<Vec<StoredComponent>> {
    match serde_json::from_slice::<List>(bytes) {
        Ok(list) if list.version == VERSION => return Some(list.components),
        _ => tracing::error!(
            "cannot parse the stored list of components; those added with `eider component add` are not loaded"
        ),
    }
    None
}

fn encode(components: Vec<StoredComponent>) -> Vec<u8> {
    let list = List {
        version: VERSION,
        components,
    };
    serde_json::to_vec(&list).expect("texts and numbers")
}

/// `None` if there is no readable list.
async fn read(storage: &dyn Storage) -> Result<Option<Vec<StoredComponent>>, Error> {
    Ok(storage
        .meta_get(COMPONENTS_KEY)
        .await?
        .as_deref()
        .and_then(parse))
}

/// Like [`read`], and checks the creators' rights.
pub(super) async fn read_checked(
    storage: &dyn Storage,
    config: &Config,
) -> Result<Option<Vec<StoredComponent>>, Error> {
    let mut list = read(storage).await?;
    let grants = Grants::new(config);
    for one in list.iter_mut().flatten() {
        let rights = Rights::of(storage, one.creator.as_ref()).await?;
        let verdict =
            grants.check_integration(&rights, "components:write", None, clock::timestamp());
        one.problem = verdict.err();
    }
    Ok(list)
}

/// The components for a command that runs without a server, or `None` if there is no readable list.
pub(crate) async fn read_added(
    storage: &dyn Storage,
) -> Result<Option<Vec<ExternalComponent>>, Error> {
    let list = read(storage).await?;
    Ok(list.map(|list| list.iter().map(StoredComponent::component).collect()))
}

/// Loads the components into the running configuration.
///
/// # Errors
/// If a query fails.
pub async fn load_added(storage: &dyn Storage, reloader: &Reloader) -> Result<(), Error> {
    let _loading = reloader.loading_components.lock().await;
    let Some(list) = read_checked(storage, &reloader.current()).await? else {
        return Ok(());
    };
    let all = Vec::from_iter(list.iter().map(StoredComponent::component));
    if all == reloader.added_components() {
        return Ok(());
    }

    for one in &list {
        if let Some(problem) = one.problem {
            tracing::warn!(
                component = one.added.name,
                "the component is paused, because {problem}"
            );
        }
    }
    reloader.set_components(all);
    Ok(())
}

/// Stores the creators that the list lacks, as far as the audit log has them.
async fn fill_in_creators(storage: &dyn Storage) -> Result<(), Error> {
    let mut found = read(storage).await?.unwrap_or_default();
    found.retain(|one| one.creator.is_none());
    if found.is_empty() {
        return Ok(());
    }

    let changes = creators::changes(storage).await?;
    for one in &mut found {
        one.creator = creators::find(storage, &changes, &one.added.name).await?;
    }
    found.retain(|one| one.creator.is_some());
    if found.is_empty() {
        return Ok(());
    }

    change(storage, |list| {
        // A component may have been adopted or replaced meanwhile.
        for one in list.iter_mut().filter(|one| one.creator.is_none()) {
            let same = found.iter().find(|other| other.added == one.added);
            one.creator = same.and_then(|same| same.creator.clone());
        }
        Ok(())
    })
    .await
}

/// Pauses and resumes components as their creators' rights change, until it is dropped.
pub async fn poll(storage: Arc<dyn Storage>, reloader: Arc<Reloader>) {
    let mut config = reloader.watch();
    let mut next_lookup = Instant::now();
    loop {
        let has_components = !reloader.added_components().is_empty();
        if has_components && next_lookup <= Instant::now() {
            match fill_in_creators(&*storage).await {
                Ok(()) => next_lookup = Instant::now() + LOOKUP_INTERVAL,
                Err(error) => tracing::debug!(%error, "cannot look up the creators of components"),
            }
        }
        if has_components && let Err(error) = load_added(&*storage, &reloader).await {
            tracing::debug!(%error, "cannot read the stored components");
        }

        // The reloader holds the sender, so this ends only with a new configuration or after the interval.
        let _ = tokio::time::timeout(POLL_INTERVAL, config.changed()).await;
    }
}

/// Changes the list in the database. `edit` runs again if another request was faster.
pub(super) async fn change<T, E: From<Error>>(
    storage: &dyn Storage,
    mut edit: impl FnMut(&mut Vec<StoredComponent>) -> Result<T, E>,
) -> Result<T, E> {
    for _ in 0..ATTEMPTS {
        let before = storage
            .meta_init(COMPONENTS_KEY, &encode(Vec::new()))
            .await?;
        let mut list = parse(&before).unwrap_or_default();
        let result = edit(&mut list)?;
        if storage
            .meta_swap(COMPONENTS_KEY, &before, &encode(list))
            .await?
        {
            return Ok(result);
        }
    }
    let why = "other requests are changing the components at the same time; try again";
    Err(Error::Unavailable(why.into()).into())
}

/// Deletes an erased account's address from the components that it added. They stay paused.
pub(crate) async fn forget_creator(storage: &dyn Storage, account: &str) -> Result<(), Error> {
    let forget = |list: &mut Vec<StoredComponent>| {
        let creators = list.iter_mut().filter_map(|one| one.creator.as_mut());
        Ok::<bool, Error>(Creator::forget(creators, account))
    };
    if forget(&mut read(storage).await?.unwrap_or_default())? {
        change(storage, forget).await?;
    }
    Ok(())
}

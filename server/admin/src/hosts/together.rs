//! Sets and clears a host's option `keep_together`, which puts all its accounts and rooms into one slot. Two members must never
//! serve the host while they disagree about its slots.
//!
//! Members learn of a change at different times, and any of them can begin to serve a host through its configuration file. So the
//! option changes only while the host's row is in the state `erasing`, in which no member begins to serve it, and all running
//! members confirm each step before the next:
//!
//! 1. The row is `erasing`, without the option. Nobody serves the host.
//! 2. The row is `removed`, with the option. Everybody knows the host's slot.
//! 3. The row is `served`.
//!
//! `prepare` takes steps 1 and 2, and the command that adds the host then takes step 3. An erasure goes back to step 1, in
//! `release`, before it deletes the row.
//!
//! A member *confirms* step 1 or 2 by loading it and replying that it does not serve the host. `running_confirmed` means that
//! every running member has done so. `all_confirmed` also requires that no member is starting, because such a member may have
//! read the old list of hosts and cannot reply yet.

use eider_config::{HostOptions, KEEP_TOGETHER, domains_kept_together};
use eider_storage::{StoredHost, StoredHostState};

use super::change::{Applied, Row, change, merged_options, validate};
use super::{Snapshot, erase};
use crate::operations::Context;
use crate::protocol::{Failure, FailureKind};

const NO_OPTIONS: &str = "{}";

/// Refuses new options that would change the slots of a host's names. `domains_kept_together` returns the domains that share the
/// slot, or `None` without the option. These are the host's own domain and those of its group chat and pubsub services, so
/// changing the label of a service is refused, just like setting or clearing the option.
pub(super) fn check_unchanged(
    name: &str,
    row: Option<&StoredHost>,
    options: &str,
) -> Result<(), Failure> {
    let before = row.and_then(|row| domains_kept_together(name, &row.options));
    match (before, domains_kept_together(name, options)) {
        (before, after) if before == after => Ok(()),
        (Some(_), Some(_)) => Err(Failure::usage(format!(
            "rooms.label and pubsub.label cannot be changed, because {name} has {KEEP_TOGETHER}"
        ))),
        _ => Err(not_new_host(name)),
    }
}

fn not_new_host(name: &str) -> Failure {
    Failure::usage(format!(
        "{KEEP_TOGETHER} can be chosen only when a host is new, and {name} already exists or has data"
    ))
    .hint("to change it, erase the host and add it again, which deletes its data")
}

/// If the host is to be kept together, takes steps 1 and 2.
pub(super) async fn prepare(
    context: &Context,
    name: &str,
    changes: &HostOptions,
) -> Result<(), Failure> {
    let snapshot = Snapshot::read(context).await?;
    let row = snapshot.row(name);
    // A host that is in the configuration file, is already served or is being erased cannot be added. The caller reports why.
    if snapshot.is_in_file(name) || row.is_some_and(|row| row.state != StoredHostState::Removed) {
        return Ok(());
    }
    let options = merged_options(name, row, changes)?;
    if domains_kept_together(name, &options).is_none() {
        return Ok(());
    }
    // Check the final configuration first, so that invalid options leave no row behind.
    let served = Some((StoredHostState::Served, options.clone()));
    validate(&snapshot, name, &served)?;
    // An existing row is `removed` here. It must already have the option, so it is at step 2, which is repeated below to get the
    // members' confirmations. Without a row, the host must have no data, because the option would move that data's names to
    // another slot.
    if row.is_some() {
        check_unchanged(name, row, &options)?;
    } else if erase::has_data(context.storage(), name).await? {
        return Err(not_new_host(name));
    } else {
        reserve(context, name).await?;
    }
    let expected = row.cloned().unwrap_or_else(|| reservation(name));
    let removed = Some((StoredHostState::Removed, options));
    if !replace(context, name, Some(&expected), removed)
        .await?
        .all_confirmed
    {
        return Err(unconfirmed(name));
    }
    Ok(())
}

/// Takes step 1. Unless all members confirm it, the row is deleted again.
async fn reserve(context: &Context, name: &str) -> Result<(), Failure> {
    let reserved = Some((StoredHostState::Erasing, NO_OPTIONS.to_owned()));
    if replace(context, name, None, reserved).await?.all_confirmed {
        return Ok(());
    }
    replace(context, name, Some(&reservation(name)), None).await?;
    Err(unconfirmed(name))
}

/// After an erasure, goes back to step 1 if the host was kept together.
pub(super) async fn release(context: &Context, name: &str) -> Result<(), Failure> {
    let snapshot = Snapshot::read(context).await?;
    let row = snapshot.row(name).filter(|row| {
        row.state == StoredHostState::Erasing && domains_kept_together(name, &row.options).is_some()
    });
    let reserved = Some((StoredHostState::Erasing, NO_OPTIONS.to_owned()));
    if row.is_none()
        || replace(context, name, row, reserved)
            .await?
            .running_confirmed
    {
        return Ok(());
    }
    let what = format!("the data of {name} is erased, but a running member has not confirmed that");
    Err(Failure::new(FailureKind::Failed, what).hint(HINT))
}

/// The row as step 1 stores it.
fn reservation(name: &str) -> StoredHost {
    StoredHost {
        name: name.to_owned(),
        state: StoredHostState::Erasing,
        options: NO_OPTIONS.to_owned(),
        paused_admins: Vec::new(),
    }
}

/// Stores `row` as the host's row, or deletes the row if that is `None`, and has all members load the change. Fails if the
/// current row is not `expected`, which means that another command has changed it.
async fn replace(
    context: &Context,
    name: &str,
    expected: Option<&StoredHost>,
    row: Row,
) -> Result<Applied, Failure> {
    let edit = |snapshot: &Snapshot| {
        if snapshot.row(name) == expected {
            Ok(row.clone())
        } else {
            let what = format!("another command is changing {name} at the same time");
            Err(Failure::new(FailureKind::Failed, what).hint("try again"))
        }
    };
    change(context, name, &edit).await
}

const HINT: &str =
    "check `eider cluster status` and the members' configuration files, then repeat the command";

fn unconfirmed(name: &str) -> Failure {
    let what = format!(
        "{name} was not added: with {KEEP_TOGETHER}, every running member must first confirm that it does not serve the host"
    );
    Failure::new(FailureKind::Failed, what).hint(HINT)
}

//! Ends the memberships, accounts and rooms that an earlier pass has imported, and that have since ended on the old server. A dry
//! run only lists them. Accounts and rooms that are merely missing may be in another part of the old server's data, so they stop
//! the import until `--complete` or `--partial` says which it is.
//!
//! Nothing is deleted with an account or a room, and a pass whose data has it again undoes the change.

use eider_admin::operations::groups::{GroupList, GroupSet, GroupShow};
use eider_admin::operations::import::{
    ImportBatch, ImportCompare, ImportGroupMark, ImportGroupMarked, ImportOwners, ImportedValue,
    member_entry,
};
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::clock;
use eider_import::record::{Account, Room};
use eider_import::staging::Staging;
use eider_import::{Kind, Owner, Record};

use super::Job;
use super::removals::{Removals, kinds_to_keep};
use super::report::warn;
use super::send::{address, is_refusal};
use super::target::Target;

/// The configuration of a closed room. It must not get a default that deletes messages, or shows them to more people.
const CLOSED: [(&str, &str); 7] = [
    ("muc#roomconfig_allowinvites", "0"),
    ("muc#roomconfig_enablearchiving", "1"),
    ("muc#roomconfig_membersonly", "1"),
    ("muc#roomconfig_publicroom", "0"),
    ("muc#roomconfig_whois", "moderators"),
    ("x-muc#roomconfig_hidehistory", "1"),
    ("x-muc#roomconfig_retentiondays", "0"),
];

/// Keeps a pass from leaving accounts and rooms usable that may have been deleted on the old server.
///
/// # Errors
/// If the data lacks some of an earlier pass, and neither `--complete` nor `--partial` is given. A dry run only warns.
pub async fn check(job: Job<'_>, staging: &Staging) -> Result<(), Failure> {
    if job.import.complete || job.import.partial {
        return Ok(());
    }
    let mut missing = Vec::new();
    for (domain, is_room) in staging.domains()? {
        for owner in imported(job, &domain, is_room).await? {
            if is_merely_missing(job, staging, &owner).await? {
                missing.push(owner);
            }
        }
    }
    let Some(first) = missing.first() else {
        return Ok(());
    };

    let what = format!(
        "this data lacks {} of the accounts and rooms of earlier imports, for example {}",
        missing.len(),
        address(first)
    );
    let advice = "if they were deleted on the old server, add --complete to disable or close them; \
                  if this is only a part of its data, add --partial";
    if job.import.dry_run {
        warn(
            job.global,
            &format!("{what}, so the import will stop; {advice}"),
        );
        return Ok(());
    }
    let hint = format!("{advice}; --dry-run lists them; nothing was imported");
    Err(Failure::new(FailureKind::Failed, what).hint(hint))
}

/// The enabled accounts or the rooms of a domain that earlier passes have imported.
pub async fn imported(job: Job<'_>, domain: &str, is_room: bool) -> Result<Vec<Owner>, Failure> {
    let mut owners = Vec::new();
    if matches!(job.target, Target::New) {
        return Ok(owners);
    }
    let mut request = ImportOwners {
        domain: domain.to_owned(),
        is_room,
        after: None,
    };
    loop {
        let page = job.ask(&request).await?;
        owners.extend(page.names.into_iter().map(|name| Owner {
            host: domain.to_owned(),
            name,
            is_room,
        }));
        if page.next.is_none() {
            return Ok(owners);
        }
        request.after = page.next;
    }
}

/// Whether an account or a room is still usable, and only `--complete` would end it.
async fn is_merely_missing(
    job: Job<'_>,
    staging: &Staging,
    owner: &Owner,
) -> Result<bool, Failure> {
    Ok(staging.is_gone(owner, true)?
        && !staging.is_gone(owner, false)?
        && (!owner.is_room || has_members(job, owner).await?))
}

pub async fn end(job: Job<'_>, staging: &Staging, removals: &mut Removals) -> Result<(), Failure> {
    if matches!(job.target, Target::New) {
        return Ok(());
    }
    for (domain, is_room) in staging.domains()? {
        end_owners(job, staging, &domain, is_room, removals).await?;
        if is_room {
            continue;
        }
        let list = GroupList {
            host: Some(domain.clone()),
            after: None,
            limit: None,
        };
        for group in job.ask(&list).await? {
            if !group.from_directory {
                end_memberships(job, staging, &group.group, removals).await?;
            }
        }
    }
    Ok(())
}

fn count(job: Job<'_>, removals: &mut Removals, owner: &Owner, kind: Kind, label: String) {
    let value = ImportedValue {
        key: String::new(),
        kind,
        label,
    };
    removals.removed += 1;
    removals.list(job.global, owner, &value);
}

async fn end_memberships(
    job: Job<'_>,
    staging: &Staging,
    group: &str,
    removals: &mut Removals,
) -> Result<(), Failure> {
    let (name, host) = group.rsplit_once('@').unwrap_or_default();
    let show = GroupShow {
        group: group.to_owned(),
    };
    let mut outside = Vec::new();
    for jid in job.ask(&show).await?.members {
        let account = Owner::account(jid.split('@').next().unwrap_or_default(), host);
        if staging.is_outside(&account, name)? {
            outside.push((member_entry(&jid), account));
        }
    }
    if outside.is_empty() {
        return Ok(());
    }

    // A member without a mark was added on Eider.
    let request = ImportGroupMarked {
        host: host.to_owned(),
        name: name.to_owned(),
        entries: outside.iter().map(|(entry, _)| entry.clone()).collect(),
    };
    let marked = job.ask(&request).await?;
    outside.retain(|(entry, _)| marked.contains(entry));
    let (mut clear, mut leaving) = (Vec::new(), Vec::new());
    for (entry, account) in outside {
        if kinds_to_keep(job, staging, &account)?.contains(&Kind::Group) {
            removals.kept += 1;
        } else {
            clear.push(entry);
            leaving.push(account);
        }
    }

    if !job.import.dry_run && !leaving.is_empty() {
        let change = GroupSet {
            remove: leaving.iter().map(address).collect(),
            ..GroupSet::of(group.to_owned())
        };
        match job.ask(&change).await {
            Err(failure) if is_refusal(&failure) => {
                warn(
                    job.global,
                    &format!("cannot remove members from {group}: {}", failure.what),
                );
                return Ok(());
            }
            result => drop(result?),
        }
        let mark = ImportGroupMark {
            host: request.host,
            name: request.name,
            set: Vec::new(),
            clear,
            room: None,
        };
        job.ask(&mark).await?;
    }
    for account in &leaving {
        let label = format!("membership of the group {name}");
        count(job, removals, account, Kind::Group, label);
    }
    Ok(())
}

async fn end_owners(
    job: Job<'_>,
    staging: &Staging,
    domain: &str,
    is_room: bool,
    removals: &mut Removals,
) -> Result<(), Failure> {
    for owner in imported(job, domain, is_room).await? {
        if !staging.is_gone(&owner, job.import.complete)? {
            if is_merely_missing(job, staging, &owner).await? {
                removals.list_missing(job.global, &owner);
            }
        } else if is_room && close_room(job, &owner).await? {
            let label = "access to the room, which is closed".to_owned();
            count(job, removals, &owner, Kind::Room, label);
        } else if !is_room && disable_account(job, &owner).await? {
            let label = "access to the account, which is disabled".to_owned();
            count(job, removals, &owner, Kind::Account, label);
        }
    }
    Ok(())
}

fn batch_with(owner: &Owner, record: Record) -> ImportBatch {
    ImportBatch {
        owner: address(owner),
        is_room: owner.is_room,
        pass: clock::timestamp().0,
        records: vec![record],
        last: false,
        keep: Vec::new(),
        recreate: false,
    }
}

/// Returns false if an earlier pass has disabled it, and an administrator has enabled it again.
async fn disable_account(job: Job<'_>, owner: &Owner) -> Result<bool, Failure> {
    if job.import.dry_run {
        return Ok(true);
    }
    let account = Account {
        disabled: true,
        ..Account::default()
    };
    let batch = batch_with(owner, Record::Account(account));
    Ok(!job.ask(&batch).await?.stored.is_empty())
}

/// Whether a room still has imported affiliations, which a closed one has lost.
async fn has_members(job: Job<'_>, owner: &Owner) -> Result<bool, Failure> {
    let compare = ImportCompare {
        owner: address(owner),
        is_room: true,
        records: Vec::new(),
        after: Some(String::new()),
    };
    let values = job.ask(&compare).await?.removable;
    Ok(values.iter().any(|value| value.kind == Kind::Affiliation))
}

/// Makes a room members-only, and removes its imported affiliations. Returns whether that has changed anything.
async fn close_room(job: Job<'_>, owner: &Owner) -> Result<bool, Failure> {
    if job.import.dry_run {
        return has_members(job, owner).await;
    }

    let config = CLOSED.map(|(field, value)| (field.to_owned(), vec![value.to_owned()]));
    let room = Room {
        config: config.into(),
        ..Room::default()
    };
    let mut batch = batch_with(owner, Record::Room(room));
    let closed = job.ask(&batch).await?;
    // A room that stays open must keep its bans.
    if let Some(skip) = closed.skipped.first() {
        let text = format!(
            "{} is gone from the old server, and is not closed: {}",
            batch.owner, skip.reason
        );
        warn(job.global, &text);
        return Ok(false);
    }

    batch.records.clear();
    batch.last = true;
    batch.keep = vec![Kind::Room, Kind::VCard, Kind::Setting];
    Ok(job.ask(&batch).await?.removed > 0 || !closed.stored.is_empty())
}

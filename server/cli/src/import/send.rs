//! Sends the staged records to the server, grouped by owner. The server skips records that it already has, so any request can be
//! repeated.
//!
//! *Staged* records are those read from the old server into a temporary store, `Staging`. It also keeps the report: `settle`
//! counts a record's outcome, and `remark` adds a warning. An `Origin` is the file and line that a record came from.

mod groups;

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io;
use std::num::NonZeroU32;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;
use std::time::Duration;

use eider_admin::commands::not_running;
use eider_admin::operations::import::{ImportBatch, ImportFile, ImportHeldNames, ImportOutcome};
use eider_admin::operations::{Operation, Placement};
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::{clock, random};
use eider_config::Config;
use eider_import::passwords::replace_with_keys;
use eider_import::record::{Account, Upload};
use eider_import::staging::{Cursor, Origin, RecordOutcome, Staged, Staging};
use eider_import::{Kind, Owner, Record};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::Job;
use super::removals::{Removals, kinds_to_keep, kinds_to_keep_in_service};
use super::target::Target;
use crate::progress_bar::ProgressBar;

pub const OWNERS_PER_PAGE: u32 = 500;

/// Enough attempts to outlast the failover of a cluster member or of the database.
const ATTEMPTS: u32 = 20;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// With the server stopped, this many owners are imported at once, so that the database writes while messages are converted.
const OWNERS_AT_ONCE: usize = 4;

/// In the progress bar, each account or room counts as this many records, in addition to its own.
const OWNER_WEIGHT: u64 = 100;

/// Sends all staged records, and returns what the server removed as a result.
pub async fn all(job: Job<'_>, staging: &mut Staging) -> Result<Removals, Failure> {
    let total = staging.records()? + staging.owner_count()? * OWNER_WEIGHT;
    let mut page = staging.owners(None, OWNERS_PER_PAGE)?;
    let sender = Sender {
        job,
        staging: RefCell::new(staging),
        pass: clock::timestamp().0,
        bar: RefCell::new(ProgressBar::new(job.global, "Importing", total)),
        done: Cell::new(0),
        rooms: RefCell::default(),
        removals: RefCell::default(),
    };
    let at_once = match job.target {
        Target::Running(_) => 1,
        Target::Stopped(_) | Target::New => OWNERS_AT_ONCE,
    };
    while !page.is_empty() {
        // Only owners of one rank run at once. Accounts rank first, by number of SCRAM hashes, then rooms and groups.
        for same_rank in page.chunk_by(Staged::has_rank_of) {
            stream::iter(same_rank)
                .map(Ok)
                .try_for_each_concurrent(at_once, |staged| sender.send_owner(staged))
                .await?;
        }
        page = (sender.staging.borrow()).owners(page.last(), OWNERS_PER_PAGE)?;
    }
    Ok(sender.removals.into_inner())
}

/// Replaces an account's password with keys.
pub fn derive_keys(
    config: &Config,
    account: &mut Account,
    address: &str,
) -> Result<(), &'static str> {
    let iterations = NonZeroU32::new(config.login.iterations).unwrap_or(NonZeroU32::MIN);
    replace_with_keys(
        account,
        address,
        std::array::from_fn(|_| random::bytes()),
        iterations,
    )
}

/// Whether a failover can cause this failure, so that a retry may succeed. Requests for the accounts and rooms of a dead cluster
/// member fail until another member takes them over.
fn is_transient<O: Operation>(failure: &Failure) -> bool {
    match failure.kind {
        FailureKind::Database | FailureKind::OutcomeUnknown => true,
        // Another member is unreachable. If the local server has stopped, the import ends.
        FailureKind::NotRunning => *failure != not_running(),
        FailureKind::Failed => matches!(O::DECLARATION.placement, Placement::Home),
        _ => false,
    }
}

impl Job<'_> {
    /// Sends a request, and repeats it during a failover.
    pub async fn ask<O: Operation + Clone>(self, operation: &O) -> Result<O::Output, Failure> {
        let mut attempts = 1;
        loop {
            match self.target.ask(operation.clone()).await {
                Err(failure) if attempts < ATTEMPTS && is_transient::<O>(&failure) => {}
                result => return result,
            }
            attempts += 1;
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}

pub fn address(owner: &Owner) -> String {
    if owner.name.is_empty() {
        return owner.host.clone();
    }
    format!("{}@{}", owner.name, owner.host)
}

struct Sender<'a> {
    job: Job<'a>,
    staging: RefCell<&'a mut Staging>,
    /// Identifies this run of the import by its start time.
    pass: i64,
    bar: RefCell<ProgressBar>,
    done: Cell<u64>,
    removals: RefCell<Removals>,
    /// The addresses of the rooms that the server has accepted.
    rooms: RefCell<HashSet<String>>,
}

impl Sender<'_> {
    fn advance(&self, units: u64) {
        self.done.update(|done| done + units);
        self.bar.borrow_mut().show(self.done.get());
    }

    async fn send_owner(&self, staged: &Staged) -> Result<(), Failure> {
        let keep = kinds_to_keep(self.job, &self.staging.borrow(), &staged.owner)?;
        if staged.owner.name.is_empty() {
            self.send_held_names(staged).await?;
            self.send_pubsub_service(staged).await?;
        }
        // An owner without a name stands for the host, which otherwise has only groups and files of removed accounts.
        if staged.owner.name.is_empty() || self.send_batches(staged, &keep).await? {
            if staged.owner.is_room {
                self.rooms.borrow_mut().insert(address(&staged.owner));
            }
            self.files_and_groups(staged).await?;
        }
        self.advance(OWNER_WEIGHT);
        Ok(())
    }

    async fn ask<O: Operation + Clone>(&self, operation: &O) -> Result<O::Output, Failure> {
        self.job.ask(operation).await
    }

    /// Sends all of an owner's records but its uploads. Returns false if the server refuses the owner. The server removes records
    /// of earlier imports that are missing now, unless their kind is in `keep`.
    async fn send_batches(&self, staged: &Staged, keep: &[Kind]) -> Result<bool, Failure> {
        let owner = address(&staged.owner);
        let mut cursor = Cursor::new(staged, Kind::Account..=Kind::Offline);
        while !cursor.is_done() {
            let (mut records, origins) = self.staging.borrow().batch(&mut cursor)?;
            if let (Some(Record::Account(account)), Some(origin)) =
                (records.first_mut(), origins.first())
            {
                self.set_keys(&staged.owner, account, *origin)?;
            }
            let batch = ImportBatch {
                owner: owner.clone(),
                is_room: staged.owner.is_room,
                pass: self.pass,
                records,
                last: cursor.is_done(),
                keep: keep.to_vec(),
                recreate: self.job.import.recreate,
            };
            let outcome = self.ask(&batch).await?;
            if let Some(reason) = &outcome.refused {
                self.staging.borrow_mut().reject(&cursor, reason)?;
                return Ok(false);
            }
            self.record_outcome(&staged.owner, &origins, &outcome)?;
        }
        Ok(true)
    }

    /// Replaces an account's password with keys, and reports an account that ends up without any.
    fn set_keys(
        &self,
        owner: &Owner,
        account: &mut Account,
        origin: Origin,
    ) -> Result<(), Failure> {
        let derived = derive_keys(self.job.config, account, &address(owner));
        let host = self.job.config.host(&owner.host);
        match derived {
            _ if host.is_some_and(|host| host.is_from_source(&owner.name)) => {}
            _ if !account.keys.is_empty() => {}
            Ok(()) => self.staging.borrow_mut().remark(
                origin,
                "an account has no password in this data; if it is new, set one with `eider user passwd`",
            )?,
            Err(reason) => {
                let reason = format!("{reason}; set another with `eider user passwd`");
                self.staging
                    .borrow_mut()
                    .settle(owner, origin.other(), RecordOutcome::Skipped(&reason))?;
            }
        }
        Ok(())
    }

    /// Records the server's answer to a batch in the report. The indexes in `outcome` refer to `origins`.
    fn record_outcome(
        &self,
        owner: &Owner,
        origins: &[Origin],
        outcome: &ImportOutcome,
    ) -> Result<(), Failure> {
        self.record_outcome_as(owner, owner, origins, outcome)
    }

    /// Like [`Sender::record_outcome`], but lists the removals under the address of `shown`.
    fn record_outcome_as(
        &self,
        owner: &Owner,
        shown: &Owner,
        origins: &[Origin],
        outcome: &ImportOutcome,
    ) -> Result<(), Failure> {
        let default_result = outcome
            .refused
            .as_deref()
            .map_or(RecordOutcome::Unchanged, RecordOutcome::Skipped);
        let mut results = vec![default_result; origins.len()];
        let stored = outcome
            .stored
            .iter()
            .map(|index| (*index, RecordOutcome::Imported));
        let skipped = outcome
            .skipped
            .iter()
            .map(|skip| (skip.index, RecordOutcome::Skipped(&skip.reason)));
        for (index, result) in stored.chain(skipped) {
            if let Some(slot) = results.get_mut(index as usize) {
                *slot = result;
            }
        }
        for (origin, result) in origins.iter().zip(results) {
            self.staging.borrow_mut().settle(owner, *origin, result)?;
        }
        for note in &outcome.notes {
            if let Some(origin) = origins.get(note.index as usize) {
                self.staging.borrow_mut().remark(*origin, &note.reason)?;
            }
        }
        if let Some(origin) = origins.first() {
            self.warn_of_awaited(*origin, &outcome.awaited)?;
        }
        let mut removals = self.removals.borrow_mut();
        removals.removed += u64::from(outcome.removed);
        removals.kept += u64::from(outcome.kept);
        for value in &outcome.removals {
            removals.list(self.job.global, shown, value);
        }
        self.advance(origins.len() as u64);
        Ok(())
    }

    /// Names the addresses that have got rights, and that will not get an account from this data.
    fn warn_of_awaited(&self, origin: Origin, addresses: &[String]) -> Result<(), Failure> {
        let staging = self.staging.borrow();
        for jid in addresses {
            let (name, host) = jid.split_once('@').unwrap_or_default();
            if !staging.has(&Owner::account(name, host))? {
                let text = format!(
                    "{jid} is a contact or has an affiliation, but has no account; nobody can register that name, and an account that you create gets those rights"
                );
                staging.remark(origin, &text)?;
            }
        }
        Ok(())
    }

    /// Sends the nodes and items of a host's pubsub service, if the data has that.
    async fn send_pubsub_service(&self, staged: &Staged) -> Result<(), Failure> {
        let Some(service) = self.staging.borrow().pubsub_service_of(&staged.owner) else {
            return Ok(());
        };
        let keep = kinds_to_keep_in_service(&self.staging.borrow(), &staged.owner)?;
        let mut cursor = Cursor::new(staged, Kind::Node..=Kind::Item);
        while !cursor.is_done() {
            let (records, origins) = self.staging.borrow().batch(&mut cursor)?;
            let batch = ImportBatch {
                owner: address(&service),
                is_room: false,
                pass: self.pass,
                records,
                last: cursor.is_done(),
                keep: keep.clone(),
                recreate: self.job.import.recreate,
            };
            let outcome = self.ask(&batch).await?;
            self.record_outcome_as(&staged.owner, &service, &origins, &outcome)?;
        }
        Ok(())
    }

    /// Sends the held names of a host or a service.
    async fn send_held_names(&self, staged: &Staged) -> Result<(), Failure> {
        let mut cursor = Cursor::new(staged, Kind::HeldName..=Kind::HeldName);
        while !cursor.is_done() {
            let (records, origins) = self.staging.borrow().batch(&mut cursor)?;
            if records.is_empty() {
                break;
            }
            let names = records.into_iter().filter_map(|record| match record {
                Record::HeldName(name) => Some(name),
                _ => None,
            });
            let request = ImportHeldNames {
                domain: staged.owner.host.clone(),
                records: names.collect(),
                recreate: self.job.import.recreate,
            };
            let outcome = self.ask(&request).await?;
            self.record_outcome(&staged.owner, &origins, &outcome)?;
        }
        Ok(())
    }

    /// Sends the uploaded files and shared groups, with one request for each.
    async fn files_and_groups(&self, staged: &Staged) -> Result<(), Failure> {
        let owner = &staged.owner;
        let mut cursor = Cursor::new(staged, Kind::Upload..=Kind::Group);
        let (mut names, mut groups, mut rejected) = (HashMap::new(), Vec::new(), Vec::new());
        while !cursor.is_done() {
            let (records, origins) = self.staging.borrow().batch(&mut cursor)?;
            for (record, origin) in records.into_iter().zip(origins) {
                let (name, viewers, sent) = match record {
                    Record::Upload(upload) => {
                        let outcome = self.send_file(owner, upload).await?;
                        self.record_outcome(owner, &[origin], &outcome)?;
                        continue;
                    }
                    Record::Group {
                        name,
                        members,
                        viewers,
                        room,
                    } => {
                        let sent = self.send_group(&owner.host, &name, &members, room).await?;
                        (name, viewers, sent)
                    }
                    Record::DirectoryGroup(group) => {
                        let sent = self.send_directory_group(&owner.host, &group).await?;
                        (group.name, group.viewers, sent)
                    }
                    _ => continue,
                };
                let outcome = match sent {
                    // Its contacts must not become permanent, as those of a rejected group do.
                    None => refused(format!(
                        "{name} was imported before, and has been removed or renamed on Eider since; --recreate imports it again"
                    )),
                    Some(outcome) if outcome.refused.is_some() => {
                        rejected.push(name);
                        outcome
                    }
                    Some(outcome) => {
                        names.insert(viewers.id.clone(), name.clone());
                        groups.push((name, viewers));
                        outcome
                    }
                };
                self.record_outcome(owner, &[origin], &outcome)?;
            }
        }
        for (name, viewers) in groups {
            if !self.show_group(owner, &name, &viewers, &names).await? {
                rejected.push(name);
            }
        }
        if owner.name.is_empty() {
            self.send_default_policies(staged).await?;
        }
        self.keep_contacts_of(staged, &rejected).await
    }

    /// Sends the contacts of a host's accounts again if groups were rejected, because they were first sent without what those
    /// groups give.
    async fn keep_contacts_of(&self, host: &Staged, rejected: &[String]) -> Result<(), Failure> {
        if rejected.is_empty() || !self.staging.borrow().has_shared_contacts()? {
            return Ok(());
        }
        for name in rejected {
            self.staging.borrow().reject_group(host, name)?;
        }

        let mut page = self.staging.borrow().owners(None, OWNERS_PER_PAGE)?;
        while !page.is_empty() {
            for staged in page.iter().filter(|one| one.owner.host == host.owner.host) {
                self.send_contacts_again(staged).await?;
            }
            page = (self.staging.borrow()).owners(page.last(), OWNERS_PER_PAGE)?;
        }
        Ok(())
    }

    /// The report has counted some of these contacts already, so those that the server skips become warnings.
    async fn send_contacts_again(&self, staged: &Staged) -> Result<(), Failure> {
        let mut cursor = Cursor::new(staged, Kind::Contact..=Kind::Contact);
        while !cursor.is_done() {
            let (records, origins) = self.staging.borrow().batch(&mut cursor)?;
            if records.is_empty() {
                break;
            }
            let batch = ImportBatch {
                owner: address(&staged.owner),
                is_room: false,
                pass: self.pass,
                records,
                last: false,
                keep: Vec::new(),
                recreate: self.job.import.recreate,
            };
            let outcome = self.ask(&batch).await?;
            for skip in &outcome.skipped {
                if let Some(origin) = origins.get(skip.index as usize) {
                    let text = format!("a contact is left out: {}", skip.reason);
                    self.staging.borrow().remark(*origin, &text)?;
                }
            }
        }
        Ok(())
    }

    async fn send_file(&self, owner: &Owner, upload: Upload) -> Result<ImportOutcome, Failure> {
        let name = upload.former_owner.as_ref().unwrap_or(&owner.name);
        let mut request = ImportFile {
            owner: format!("{name}@{}", owner.host),
            upload,
        };
        match self.ask(&request).await {
            Err(failure) if failure.kind == FailureKind::NotFound => {}
            result => return result,
        }
        // The server cannot open the file, for example because of systemd's sandbox, so put a copy into its data directory.
        let mut original = match File::open(&request.upload.file) {
            Ok(file) => file,
            Err(error) => {
                return Ok(refused(format!(
                    "cannot read {}: {error}",
                    request.upload.file.display()
                )));
            }
        };
        let directory = &self.job.config.data_directory;
        let failed = |error| {
            Failure::new(
                FailureKind::Failed,
                format!("cannot copy an upload to {}: {error}", directory.display()),
            )
        };
        request.upload.file =
            std::path::absolute(directory.join(format!("import-{}", self.pass))).map_err(failed)?;
        let outcome = match copy(&mut original, &request.upload.file, directory) {
            Ok(()) => self.ask(&request).await,
            Err(error) => Err(failed(error)),
        };
        // It may not have been created.
        let _ = std::fs::remove_file(&request.upload.file);
        outcome
    }
}

/// Whether only this record has failed, so that the import goes on.
pub fn is_refusal(failure: &Failure) -> bool {
    use FailureKind::{Database, NotRunning, OutcomeUnknown};
    !matches!(failure.kind, Database | OutcomeUnknown | NotRunning)
}

fn refused(reason: String) -> ImportOutcome {
    ImportOutcome {
        refused: Some(reason),
        ..ImportOutcome::default()
    }
}

/// Copies a file to a new one, which gets the owner of `directory`.
fn copy(original: &mut File, to: &Path, directory: &Path) -> io::Result<()> {
    let mut copy = File::create_new(to)?;
    if rustix::process::geteuid().is_root() {
        fchown(&copy, Some(directory.metadata()?.uid()), None)?;
    }
    io::copy(original, &mut copy).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreachable_member_is_awaited_but_a_stopped_server_is_not() {
        let unreachable = Failure::new(FailureKind::NotRunning, "the member cannot be reached");
        assert!(is_transient::<ImportBatch>(&unreachable));
        assert!(!is_transient::<ImportBatch>(&not_running()));
    }
}

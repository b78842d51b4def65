//! Deletes the data of a host that is no longer served. Each step is a small transaction, so an interrupted erasure can resume.

use eider_core::account::changes;
use eider_core::account::changes::{Account, Change};
use eider_core::account::clients::log_out_for_erasure;
use eider_core::account::leftovers::erase_rooms_and_nodes;
use eider_core::messages::notices::{Notices, Texts};
use eider_core::peers::messages;
use eider_maintenance::files;
use eider_storage::{Cause, ErasedRooms, RoomsListed, Storage, Timestamp};
use tokio::sync::Mutex;

use crate::migration::import::forget_service;
use crate::operations::Context;
use crate::protocol::{Failure, FailureKind, Reply};

/// Accounts, rooms or nodes per query, and other rows per transaction.
const BATCH: u32 = 100;

/// Held during an erasure. Otherwise a second erasure could continue after the first has finished and the host was added again.
pub(super) static ERASING: Mutex<()> = Mutex::const_new(());

/// Whether the database has accounts, rooms or nodes of a host.
pub(super) async fn has_data(storage: &dyn Storage, host: &str) -> Result<bool, Failure> {
    Ok(storage.account_count(host).await? > 0 || !storage.host_services(host, 1).await?.is_empty())
}

/// Deletes all data of the host.
pub(super) async fn run(context: &Context, host: &str) -> Result<(), Failure> {
    let storage = context.storage();
    let mut eraser = Eraser {
        context,
        host,
        deleted: 0,
    };
    // The host's API tokens would give access to a later host of the same name. Those of its accounts name their creators.
    for token in storage.token_list(None, "", u32::MAX).await? {
        let creators_host = token.created_by.split_once('@').map(|(_, host)| host);
        if token.hosts.iter().any(|own| own == host) || creators_host == Some(host) {
            storage.token_remove(None, &token.name).await?;
        }
    }
    eraser.remove_accounts().await?;
    storage.revocation_drop_lists(host).await?;
    loop {
        let services = storage.host_services(host, BATCH).await?;
        for service in &services {
            eraser.erase_service(service).await?;
        }
        if services.len() < BATCH as usize {
            break;
        }
    }
    forget_service(storage, host).await?;
    while eraser
        .record_step(storage.host_erase_step(host, BATCH, Cause::Request).await?)
        .await?
    {}
    // The sweep deletes what the steps above have left behind: the archives of rooms, and the items of large nodes. Its cutoff
    // time is 0, so that it keeps room name reservations and the keys that detect resent messages.
    while eraser
        .record_step(storage.sweep(Timestamp::default()).await?)
        .await?
    {}
    if let Some(databases) = storage.archive_databases() {
        // With `ErasedRooms::None`, the messages that the host's users sent to other hosts' rooms stay.
        databases.erase(host, ErasedRooms::None).await?;
    }
    // The notices are the host's message of the day and its welcome message.
    let clear = |texts: &mut Texts| *texts = Texts::default();
    let Some(live) = &context.commands.live else {
        // Without a running server, only the notices are left to clear. The uploaded files have expired with their accounts, and
        // the server deletes them when it starts.
        let notices = Notices::load(
            context.commands.storage.clone(),
            context.accounts().sessions,
        );
        return Ok(notices.await?.change(host, clear).await?);
    };
    live.notices.change(host, clear).await?;
    live.accounts
        .sessions
        .peers
        .ask_all(&messages::NoticesChanged {})
        .await;
    let Some(uploads) = &live.files else {
        return Ok(());
    };
    let deleted = match uploads.permit(storage).await {
        Ok(permit) => files::remove_expired(storage, &permit, None)
            .await
            .map_err(|e| e.to_string()),
        Err(error) => Err(error.to_string()),
    };
    deleted.map(drop).map_err(|why| {
        let what = format!("cannot delete the uploaded files: {why}");
        Failure::new(FailureKind::Failed, what).hint("run `eider check`, then repeat the command")
    })
}

struct Eraser<'a> {
    context: &'a Context,
    host: &'a str,
    /// The running total for progress reports.
    deleted: u64,
}

impl Eraser<'_> {
    /// Reports a step that has deleted `rows`, and returns whether there may be more.
    async fn record_step(&mut self, rows: u64) -> Result<bool, Failure> {
        // Stop if the host is served again: the configuration file may define it by now, or another member may have finished the
        // erasure and the host was added again. Without a running server, the configuration is stale and is not checked.
        let commands = &self.context.commands;
        if commands.live.is_some() && commands.config.get().host(self.host).is_some() {
            let what = format!(
                "the erasure has stopped, because {} is served again",
                self.host
            );
            return Err(Failure::new(FailureKind::Failed, what));
        }
        self.deleted += rows;
        let progress = Reply::Progress {
            what: format!("erasing {}", self.host),
            done: self.deleted,
            silent: Vec::new(),
        };
        // The caller may be gone.
        let _ = self.context.replies.send(progress).await;
        Ok(rows > 0)
    }

    /// Removes the host's accounts in the usual way, which also clears the members' caches and notifies contacts.
    async fn remove_accounts(&mut self) -> Result<(), Failure> {
        let (context, mut after) = (self.context, None::<String>);
        let changes = context.accounts();
        loop {
            let page = context
                .storage()
                .account_list(self.host, after.as_deref(), None, BATCH);
            let page = page.await?;
            if page.is_empty() {
                return Ok(());
            }
            for found in page {
                after = Some(found.localpart.clone());
                let account = Account {
                    localpart: found.localpart,
                    host: found.host,
                };
                log_out_for_erasure(context.storage(), &account).await?;
                let config = context.commands.config.get();
                erase_rooms_and_nodes(&changes, context.storage(), &config, &account).await?;
                match changes.change(config, account, Change::Remove, None).await {
                    Ok(_) | Err(changes::Error::Missing(_)) => self.record_step(1).await?,
                    Err(error) => return Err(error.into()),
                };
            }
        }
    }

    /// Deletes the rooms and pubsub nodes of one service domain.
    async fn erase_service(&mut self, service: &str) -> Result<(), Failure> {
        let storage = self.context.storage();
        loop {
            let rooms = storage
                .room_list(service, RoomsListed::All, None, BATCH)
                .await?;
            for room in &rooms {
                storage
                    .room_destroy(room.id, None, &[], Cause::Request)
                    .await?;
            }
            let nodes = storage.pubsub_nodes(service, None, BATCH).await?;
            for node in &nodes {
                storage
                    .pubsub_delete(service, node.id, None, Cause::Request)
                    .await?;
            }
            if !self.record_step((rooms.len() + nodes.len()) as u64).await? {
                return Ok(());
            }
        }
    }
}

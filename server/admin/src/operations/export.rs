//! The operation that writes accounts and rooms to a directory, for another server (XEP-0227).

use std::path::{Path, PathBuf};

use eider_core::account::changes;
use eider_xmpp::jid::BareJid;
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation};
use crate::erasure;
pub use crate::migration::export::Exported;
use crate::migration::export::directory::{Selection, create_directory};
use crate::migration::export::{Error, Export, Reader};
use crate::protocol::{Failure, FailureKind, Reply};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<ExportWrite>()];

inputs! {
    /// Writes accounts and rooms in the format of XEP-0227, and reports its progress.
    pub struct ExportWrite {
        /// An account's bare JID, or a host. If unset, all hosts are exported.
        pub only: Option<String>,
        /// The absolute path of a directory that is empty or does not exist yet.
        #[schema(value_type = String)]
        pub directory: PathBuf,
        /// Whether to write the layout of Prosody's `xep0227` storage.
        pub for_prosody: Option<bool>,
    }
}

impl Operation for ExportWrite {
    type Output = Exported;
    const DECLARATION: Declaration = Declaration::reads("server", "export")
        .needs(Needs::Database)
        .control_socket_only()
        .audited();

    fn audit(&self) -> Value {
        json!({ "only": self.only, "directory": self.directory.to_string_lossy() })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let selection = select(context, self.only.as_deref()).await?;
        if erasure::has_restored_accounts(context.storage()).await? {
            let what = "a restore has brought back erased accounts";
            let hint = "start the server, and wait until it has erased them again";
            return Err(Failure::new(FailureKind::Failed, what).hint(hint));
        }
        let directory = self.directory.as_path();
        prepare(directory).await?;
        let reader = match self.for_prosody {
            Some(true) => Reader::Prosody,
            _ => Reader::Server,
        };
        let replies = context.replies.clone();
        let progress = Box::new(move |done: u64| {
            // Progress that the caller is too slow to read is left out.
            let _ = replies.try_send(Reply::Progress {
                what: "messages".to_owned(),
                done,
                silent: Vec::new(),
            });
        });
        let (storage, config) = (context.commands.storage.clone(), context.config.clone());
        let export = Export::new(storage, config, reader, progress).await;
        let export = export.map_err(|error| failure(directory, error))?;
        let written = Box::pin(export.write(directory, selection, context.files())).await;
        written.map_err(|error| failure(directory, error))
    }
}

async fn select<'a>(context: &'a Context, only: Option<&str>) -> Result<Selection<'a>, Failure> {
    let hosts = context.config.hosts.iter();
    let Some(only) = only else {
        return Ok(Selection::Hosts(hosts.collect()));
    };
    if !only.contains('@') {
        let parsed = BareJid::parse(only);
        let name = parsed.as_ref().map_or(only, BareJid::domain);
        context.require_host(name)?;
        let host = context.config.host(name);
        return Ok(Selection::Hosts(Vec::from_iter(host)));
    }
    let account = context.account(only)?;
    let found = context
        .storage()
        .account_show(&account.host, &account.localpart)
        .await?;
    let found = found.ok_or_else(|| changes::Error::Missing(account.jid()))?;
    Ok(Selection::Account(Box::new(found)))
}

/// Creates the directory, or checks that it is empty.
async fn prepare(directory: &Path) -> Result<(), Failure> {
    let created = create_directory(directory).await;
    let entries = created.and_then(|()| directory.read_dir());
    let mut entries = entries.map_err(|error| {
        failure(directory, error.into()).hint("choose a directory that the server's user can write")
    })?;
    if entries.next().is_some() {
        let what = format!("{} is not empty", directory.display());
        return Err(Failure::new(FailureKind::Exists, what).hint("choose another directory"));
    }
    Ok(())
}

fn failure(directory: &Path, error: Error) -> Failure {
    match error {
        Error::Storage(error) => error.into(),
        Error::Io(error) => {
            let what = format!("cannot export to {}: {error}", directory.display());
            Failure::new(FailureKind::Failed, what)
        }
    }
}

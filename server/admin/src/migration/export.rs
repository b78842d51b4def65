//! XEP-0227: writes accounts and rooms in the portable import/export format. Its reader is in `server/import/`.
//!
//! An export only reads the database, in pages, so any member can run it with little memory. It is not a snapshot.

mod account;
mod archive;
pub(crate) mod boundaries;
pub(crate) mod directory;
mod held_names;
mod logouts;
mod nodes;
mod output;
mod prosody;
mod quotations;
mod room;
pub(crate) mod settings;
mod uploads;

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use eider_base::sealed_ids::{STANZA_ID_KEY, SealedIds};
use eider_config::Config;
use eider_core::messages::stanza_ids::StanzaIds;
use eider_core::roster::shared_groups::HostGroups;
use eider_storage::{AccountSummary, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use self::output::Output;

/// The rows that one query reads.
const PAGE_ROWS: u32 = 500;
/// The most omissions that are described. All are counted.
const REASONS_MAX: usize = 100;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Storage(#[from] eider_storage::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// What an export contains.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Exported {
    /// The number of accounts.
    pub accounts: u64,
    /// The number of rooms.
    pub rooms: u64,
    /// The number of archived and offline messages.
    pub messages: u64,
    /// The number of uploaded files.
    pub uploads: u64,
    /// The number of things that were left out.
    pub skipped: u64,
    /// Why the first 100 of those were left out.
    pub reasons: Vec<String>,
}

/// Who reads the export.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    /// Any server.
    Server,
    /// Prosody's `xep0227` storage.
    Prosody,
    /// The account's own user. The export then omits password keys and administrators' settings.
    User,
}

pub struct Export {
    storage: Arc<dyn Storage>,
    config: Arc<Config>,
    reader: Reader,
    ids: StanzaIds,
    done: Exported,
    /// The shared groups of the host whose account was exported last.
    groups: (String, Arc<HostGroups>),
    /// Called with the number of messages exported so far.
    progress: Box<dyn Fn(u64) + Send + Sync>,
}

impl Export {
    /// Prepares an export.
    ///
    /// # Errors
    /// If the key for stanza-ids cannot be read.
    pub async fn new(
        storage: Arc<dyn Storage>,
        config: Arc<Config>,
        reader: Reader,
        progress: Box<dyn Fn(u64) + Send + Sync>,
    ) -> Result<Export, Error> {
        let ids = StanzaIds::new(SealedIds::load(&*storage, STANZA_ID_KEY).await?);
        Ok(Export {
            groups: Default::default(),
            storage,
            config,
            reader,
            ids,
            done: Exported::default(),
            progress,
        })
    }

    /// Sends one account as a complete document, which has links to its uploaded files.
    ///
    /// # Errors
    /// If a query fails, or the receiver stops reading.
    pub async fn stream(
        mut self,
        account: &AccountSummary,
        to: mpsc::Sender<Bytes>,
    ) -> Result<(), Error> {
        let mut out = Output::channel(to);
        self.document(&mut out, account, None).await?;
        Ok(out.finish().await?)
    }

    /// Writes one account as a complete document. With `files`, its uploaded files are copied too.
    async fn document(
        &mut self,
        out: &mut Output,
        account: &AccountSummary,
        files: Option<&uploads::Copier>,
    ) -> Result<(), Error> {
        out.open("server-data", &[("xmlns", ns::PIE)]);
        out.open("host", &[("jid", account.host.as_str())]);
        self.user(out, account, files).await?;
        out.close("host");
        out.close("server-data");
        Ok(())
    }

    fn skip(&mut self, reason: String) {
        self.done.skipped += 1;
        if self.done.reasons.len() < REASONS_MAX {
            self.done.reasons.push(reason);
        }
    }

    /// Parses stored XML, so that a damaged row cannot spoil the file.
    fn parse(&mut self, owner: &str, xml: &[u8]) -> Option<Element> {
        let parsed = Element::parse_stored(xml);
        parsed
            .inspect_err(|error| self.skip(format!("{owner} has damaged XML: {error}")))
            .ok()
    }
}

/// A submitted data form (XEP-0004) with these fields.
fn form(form_type: &str, fields: Vec<(String, Vec<String>)>) -> Element {
    let field = |var: String, values: Vec<String>| {
        let value = |text: String| Element::new("value", ns::DATA_FORMS).with_text(text);
        Element::new("field", ns::DATA_FORMS)
            .with_attr("var", var)
            .with_children(values.into_iter().map(value))
    };
    let typed = field("FORM_TYPE".to_owned(), vec![form_type.to_owned()]);
    Element::new("x", ns::DATA_FORMS)
        .with_attr("type", "submit")
        .with_child(typed.with_attr("type", "hidden"))
        .with_children(fields.into_iter().map(|(var, values)| field(var, values)))
}

//! Block lists, archive preferences and offline messages as files of Prosody's `internal` storage, because its `xep0227` storage
//! has none of them. It also loses the subscription requests of an account without contacts.

use std::path::Path;

use eider_storage::{AccountSummary, ArchiveDefault, ArchivePreferences};
use eider_xmpp::element::{Element, Node};
use eider_xmpp::ns;
use tokio::fs::File;
use tokio::io::AsyncWriteExt as _;

use super::directory::{NAME_BYTES, create_directory};
use super::output::{append, create};
use super::{Error, Export};

/// The deepest offline message that is written. Lua refuses a whole file if its tables are nested about 200 deep.
const DEPTH_MAX: usize = 128;

/// Keeps the ASCII letters and digits of a text, and replaces each other byte.
fn escaped(text: &str, escape: fn(u8) -> String) -> String {
    let parts = text.bytes().map(|byte| {
        if byte.is_ascii_alphanumeric() {
            char::from(byte).to_string()
        } else {
            escape(byte)
        }
    });
    parts.collect()
}

fn file_name(name: &str) -> String {
    escaped(name, |byte| format!("%{byte:02x}"))
}

/// A Lua string literal.
fn literal(text: &str) -> String {
    format!("\"{}\"", escaped(text, |byte| format!("\\{byte:03}")))
}

/// The entries of a Lua table that give each address this value.
fn entries(jids: &[String], value: bool) -> String {
    let mut text = String::new();
    for jid in jids {
        text += &format!("[{}] = {value};\n", literal(jid));
    }
    text
}

/// The default is under the key `false`.
fn preferences(stored: &ArchivePreferences) -> String {
    let default = match stored.default {
        ArchiveDefault::Always => "true",
        ArchiveDefault::Never => "false",
        ArchiveDefault::Roster => "\"roster\"",
    };
    let (always, never) = (entries(&stored.always, true), entries(&stored.never, false));
    format!("[false] = {default};\n{always}{never}")
}

fn depth(element: &Element) -> usize {
    1 + element.children().map(depth).max().unwrap_or(0)
}

/// The entries of the Lua table for an element. Prosody omits the stream's namespace, except inside an element of another one.
fn element_entries(element: &Element, is_in_payload: bool) -> String {
    let has_xmlns = is_in_payload || element.ns() != ns::CLIENT;
    let mut attributes = String::new();
    if has_xmlns {
        attributes += &format!("[\"xmlns\"] = {}; ", literal(element.ns()));
    }
    for attribute in element.attrs() {
        let name = match attribute.ns.as_deref() {
            Some(namespace) => format!("{namespace}\u{1}{}", attribute.name),
            None => attribute.name.to_string(),
        };
        // A namespace can contain these. Prosody would raise an error, and deliver none of the later messages.
        if !name.contains(['<', '>', '&', ' ', '\'', '"']) {
            attributes += &format!("[{}] = {}; ", literal(&name), literal(&attribute.value));
        }
    }

    let name = literal(element.name());
    let mut text = format!("[\"name\"] = {name}; [\"attr\"] = {{ {attributes}}}; ");
    for node in element.nodes() {
        text += &match node {
            Node::Element(child) => format!("{{ {}}}; ", element_entries(child, has_xmlns)),
            Node::Text(content) => format!("{}; ", literal(content)),
        };
    }
    text
}

/// An account's file in the store `offline`. It is created for the first message.
pub(super) struct OfflineList<'a> {
    root: &'a Path,
    account: &'a AccountSummary,
    file: Option<File>,
}

impl<'a> OfflineList<'a> {
    pub(super) fn new(root: &'a Path, account: &'a AccountSummary) -> OfflineList<'a> {
        OfflineList {
            root,
            account,
            file: None,
        }
    }
}

impl Export {
    /// Adds a message to the list. Prosody adds the `delay` when it delivers the message.
    pub(super) async fn prosody_offline(
        &mut self,
        list: &mut OfflineList<'_>,
        message: &Element,
        id: &str,
        unix_micros: i64,
    ) -> Result<(), Error> {
        let account = list.account;
        if depth(message) > DEPTH_MAX {
            self.skip(format!(
                "{}@{} has an offline message that is nested too deeply for Prosody",
                account.localpart, account.host
            ));
            return Ok(());
        }
        if list.file.is_none() {
            let created = self.store_file(list.root, account, "offline", "list");
            list.file = created.await?;
        }
        let Some(file) = &mut list.file else {
            return Ok(());
        };

        let item = format!(
            "item({{ [\"key\"] = {}; [\"when\"] = {}; [\"with\"] = \"\"; {}}});\n",
            literal(id),
            unix_micros / 1_000_000,
            element_entries(message, false)
        );
        append(file, item.as_bytes()).await?;
        Ok(file.flush().await?)
    }

    /// Creates an account's file in a store, or reports that its name is too long.
    async fn store_file(
        &mut self,
        root: &Path,
        account: &AccountSummary,
        store: &str,
        extension: &str,
    ) -> Result<Option<File>, Error> {
        let host = file_name(&account.host);
        let file = format!("{}.{extension}", file_name(&account.localpart));
        if host.len().max(file.len()) > NAME_BYTES {
            self.skip(format!(
                "{}@{} is too long for a file name in {store}",
                account.localpart, account.host
            ));
            return Ok(None);
        }
        let directory = root.join("internal").join(host).join(store);
        create_directory(&directory).await?;
        Ok(Some(create(&directory.join(file)).await?))
    }

    pub(super) async fn prosody_stores(
        &mut self,
        root: &Path,
        account: &AccountSummary,
    ) -> Result<(), Error> {
        let Some(record) = self.storage.account_by_id(account.id).await? else {
            return Ok(());
        };
        let mut stores = Vec::new();
        if !record.block_list.jids.is_empty() {
            stores.push(("blocklist", entries(&record.block_list.jids, true)));
        }
        if let Some(stored) = &record.archive_preferences {
            stores.push(("archive_prefs", preferences(stored)));
        }

        for (store, table) in stores {
            self.write_table(root, account, store, &table).await?;
        }
        Ok(())
    }

    /// Writes an empty roster with the senders of its pending requests. Prosody's `xep0227` storage reads those in its loop over
    /// the roster's items.
    pub(super) async fn prosody_requests(
        &mut self,
        root: &Path,
        account: &AccountSummary,
        senders: &[String],
    ) -> Result<(), Error> {
        let table = format!(
            "[false] = {{ [\"pending\"] = {{\n{}}}; }};\n",
            entries(senders, true)
        );
        self.write_table(root, account, "roster", &table).await
    }

    async fn write_table(
        &mut self,
        root: &Path,
        account: &AccountSummary,
        store: &str,
        table: &str,
    ) -> Result<(), Error> {
        if let Some(mut out) = self.store_file(root, account, store, "dat").await? {
            append(&mut out, format!("return {{\n{table}}};\n").as_bytes()).await?;
            out.flush().await?;
        }
        Ok(())
    }
}

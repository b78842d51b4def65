//! Block lists and archive preferences as files of Prosody's `internal` storage, because its `xep0227` storage has neither.

use std::path::Path;

use eider_storage::{AccountSummary, ArchiveDefault, ArchivePreferences};
use tokio::io::AsyncWriteExt as _;

use super::directory::{NAME_BYTES, create_directory};
use super::output::{append, create};
use super::{Error, Export};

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

/// The entries of a Lua table that give each address this value.
fn entries(jids: &[String], value: bool) -> String {
    let mut text = String::new();
    for jid in jids {
        text += &format!(
            "[\"{}\"] = {value};\n",
            escaped(jid, |byte| format!("\\{byte:03}"))
        );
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

impl Export {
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

        let (host, file) = (
            file_name(&account.host),
            file_name(&account.localpart) + ".dat",
        );
        for (store, table) in stores {
            if host.len().max(file.len()) > NAME_BYTES {
                self.skip(format!(
                    "{}@{} is too long for a file name in {store}",
                    account.localpart, account.host
                ));
                continue;
            }
            let directory = root.join("internal").join(&host).join(store);
            create_directory(&directory).await?;
            let mut out = create(&directory.join(&file)).await?;
            append(&mut out, format!("return {{\n{table}}};\n").as_bytes()).await?;
            out.flush().await?;
        }
        Ok(())
    }
}

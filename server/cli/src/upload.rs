//! `eider upload`: lists and deletes the files that an account has uploaded (XEP-0363).

use clap::Subcommand;
use eider_admin::operations::uploads::{UploadDelete, UploadInfo, UploadList};
use eider_admin::protocol::Failure;

use crate::page::Page;
use crate::request::ask;
use crate::{Global, output};

/// List or delete uploaded files
#[derive(Debug, Subcommand)]
pub enum Upload {
    /// List the files of an account
    List {
        /// The account, for example anna@example.org
        account: String,
        /// Continue after the file with this id
        #[arg(long, value_name = "ID")]
        after: Option<String>,
        /// The maximum number of files to list
        #[arg(long, default_value_t = 1_000)]
        limit: u32,
    },
    /// Delete a file
    Delete {
        /// The file's URL, or its id from `eider upload list`
        file: String,
        /// Delete it only if an account of this host has uploaded it
        #[arg(long)]
        host: Option<String>,
    },
}

pub async fn run(global: &Global, command: Upload) -> Result<(), Failure> {
    match command {
        Upload::List {
            account,
            after,
            limit,
        } => {
            let page = Page {
                after,
                limit: Some(limit),
            };
            let (after, limit) = page.request();
            let limit = limit.unwrap_or_default();
            let files = ask(
                global,
                UploadList {
                    account,
                    after,
                    limit,
                },
            )
            .await?;
            list(global, &page.cut(files, "files", |file| &file.id));
        }
        Upload::Delete { file, host } => {
            let deleted = ask(global, UploadDelete { file, host }).await?;
            output::result(global, &deleted, "the file was deleted");
        }
    }
    Ok(())
}

fn list(global: &Global, files: &[UploadInfo]) {
    if global.json {
        return files.iter().for_each(output::json);
    }
    let row = |file: &UploadInfo| {
        // The name comes from the user.
        let name = file.name.replace(char::is_control, " ");
        vec![
            file.id.clone(),
            file.created.clone(),
            output::bytes(file.bytes),
            name,
        ]
    };
    let rows: Vec<_> = files.iter().map(row).collect();
    output::table(&["id", "created", "size", "name"], &rows, "no files");
}

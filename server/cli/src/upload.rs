//! `eider upload`: lists and deletes uploaded files (XEP-0363).

use clap::Subcommand;
use eider_admin::operations::stores::{UploadReconcile, UploadSurvey};
use eider_admin::operations::uploads::{
    PrunedFiles, UploadDelete, UploadInfo, UploadList, UploadPrune,
};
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
    /// Free space by deleting the oldest files of all accounts, except profile and permanent files
    Prune {
        /// The space to free, in MiB
        #[arg(long, value_name = "N", required_unless_present_any = ["unknown", "missing"])]
        mib: Option<u32>,
        /// Instead, delete the files that the database does not know, as after the restore of an older backup
        #[arg(long, conflicts_with = "mib")]
        unknown: bool,
        /// Instead, forget the files that the store has lost; they are then not served even if they return
        #[arg(long, conflicts_with = "mib")]
        missing: bool,
        /// Only show how many files would be deleted, and up to which date
        #[arg(long)]
        dry_run: bool,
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
        Upload::Prune {
            mib: None,
            unknown,
            missing,
            dry_run,
        } => {
            let request = UploadReconcile {
                unknown,
                missing,
                dry_run,
            };
            let files = ask(global, request).await?;
            let done = if dry_run { "would remove" } else { "removed" };
            let summary = format!(
                "{done} {} unknown and {} missing files",
                files.unknown, files.missing
            );
            output::result(global, &files, summary);
        }
        Upload::Prune {
            mib: Some(mib),
            dry_run,
            ..
        } => {
            let pruned = ask(global, UploadPrune { mib, dry_run }).await?;
            output::result(global, &pruned, describe(&pruned, dry_run));
        }
    }
    Ok(())
}

/// Warns if the upload store lacks files that the database lists. `eider check` reports a store that cannot be used.
pub(crate) async fn warn_of_missing_files(global: &Global) {
    if let Ok(survey) = ask(global, UploadSurvey { seconds: None }).await
        && survey.missing > 0
    {
        output::warn(format_args!(
            "{} lacks files that the database lists: {}",
            survey.place, survey.missing
        ));
    }
}

fn describe(pruned: &PrunedFiles, dry_run: bool) -> String {
    let Some(until) = &pruned.until else {
        return "there are no files that can be deleted".to_owned();
    };
    let done = if dry_run { "would delete" } else { "deleted" };
    let (files, size) = (pruned.files, output::bytes(pruned.bytes));
    format!("{done} the files that were uploaded until {until}: {files}, with {size}")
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

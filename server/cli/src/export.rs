//! `eider export` writes accounts and rooms for another server (XEP-0227), whether or not this one is running.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use eider_admin::operations::export::ExportWrite;
use eider_admin::protocol::{Failure, FailureKind};

use crate::request::ask;
use crate::{Global, output};

/// The arguments of `eider export`.
#[derive(Debug, Clone, Args)]
#[command(allow_missing_positional = true)]
pub struct Export {
    /// The account or the host to export [default: all hosts]
    #[arg(value_name = "ACCOUNT|HOST")]
    only: Option<String>,
    /// The directory to write, which must be empty or not exist
    directory: PathBuf,
    /// Write the layout that this server reads, instead of the standard one
    #[arg(long = "for", value_name = "SERVER")]
    layout: Option<Layout>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Layout {
    /// One complete file for each account, named after its address
    Prosody,
}

/// Writes the export.
///
/// # Errors
/// If it was not written, or something was left out.
pub async fn run(global: &Global, export: Export) -> Result<(), Failure> {
    let name = export.directory.to_string_lossy();
    if export.only.is_none() && name.contains(['.', '@']) && !name.contains('/') && name != "." {
        let what = format!("{name} looks like a host or an account, and not like a directory");
        let hint = format!("add the directory, or export everything with `eider export ./{name}`");
        return Err(Failure::usage(what).hint(hint));
    }
    let directory = std::path::absolute(&export.directory).map_err(|error| {
        let what = format!("{}: {error}", export.directory.display());
        Failure::new(FailureKind::Usage, what)
    })?;
    let operation = ExportWrite {
        only: export.only,
        directory: directory.clone(),
        for_prosody: Some(export.layout == Some(Layout::Prosody)),
    };
    let done = ask(global, operation).await?;
    if global.json {
        output::json(&done);
    } else {
        done.reasons.iter().for_each(output::warn);
        output::line(format_args!(
            "{} written; accounts: {}, rooms: {}, messages: {}, uploaded files: {}",
            directory.display(),
            done.accounts,
            done.rooms,
            done.messages,
            done.uploads
        ));
    }
    if done.skipped > 0 {
        let what = format!("the export is incomplete; left out: {}", done.skipped);
        return Err(Failure::new(FailureKind::Failed, what));
    }
    Ok(())
}

//! Finds the deleted files that a report keeps, and creates links to them.

use eider_base::clock;
use eider_uploads::evidence::{self, EvidenceLinks};
use eider_uploads::store;
use serde::{Deserialize, Serialize};

use crate::operations::Context;
use crate::protocol::Failure;

/// The most files of one message that are looked up.
const FILES_MAX: usize = 20;

/// A file that has been deleted, and is kept until its report is closed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ReportedFile {
    /// Its name.
    pub name: String,
    /// A link that works for an hour, for anybody who has it.
    pub url: String,
}

/// The kept files whose links are in `text`. `writer_host` is the domain of the message's writer, if this server has verified it.
pub(super) async fn deleted(
    context: &Context,
    text: &str,
    writer_host: Option<&str>,
) -> Result<Vec<ReportedFile>, Failure> {
    let mut ids = Vec::new();
    for part in text.split('/').filter(|part| store::is_id(part)) {
        if ids.len() < FILES_MAX && !ids.contains(&part) {
            ids.push(part);
        }
    }

    let (storage, mut files) = (context.storage(), Vec::new());
    for id in ids {
        let Some(upload) = storage.upload_get(id).await? else {
            continue;
        };
        let Some(host) = context.config.host(&upload.host) else {
            continue;
        };
        // Otherwise an administrator could open another tenant's deleted file by reporting a message with its old link.
        let may_open =
            context.caller.hosts.allows(&upload.host) || writer_host == Some(upload.host.as_str());
        if !may_open || !evidence::is_kept(storage, &upload).await? {
            continue;
        }
        let links = EvidenceLinks::load(storage).await?;
        let query = links.query(id, clock::timestamp());
        files.push(ReportedFile {
            url: format!("{}?{query}", store::url(&context.config, host, &upload)),
            name: upload.name,
        });
    }
    Ok(files)
}

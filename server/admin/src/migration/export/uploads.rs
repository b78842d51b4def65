//! Uploaded files (XEP-0363), which XEP-0227 leaves to extensions.

use std::path::PathBuf;
use std::sync::Arc;

use eider_base::clock;
use eider_storage::{AccountSummary, Upload, UploadPurpose};
use eider_uploads::store;
use eider_uploads::store::{Backend, Files};
use eider_xmpp::element::Element;
use eider_xmpp::{datetime, ns};
use futures_util::StreamExt as _;
use tokio::io::AsyncWriteExt as _;

use super::directory::create_directory;
use super::output::{Output, append, create};
use super::{Error, Export, PAGE_ROWS};

/// The directory for the files, below the export's own.
const DIRECTORY: &str = "uploads";

/// Copies uploaded files into an export.
pub struct Copier {
    /// `None` if the server has no place for uploads.
    pub files: Option<Arc<Files>>,
    /// The export's directory.
    pub root: PathBuf,
}

impl Copier {
    /// Why a file could not be copied.
    fn reason(&self) -> String {
        let Some(files) = &self.files else {
            return "this server has no upload store".to_owned();
        };
        let problem = files.problem().borrow().clone();
        problem.map_or_else(
            || "the upload store lacks it".to_owned(),
            |problem| problem.why,
        )
    }

    /// Returns the copy's path below the export's directory, or `None` if the store lacks the file.
    async fn copy(&self, upload: &Upload) -> Result<Option<String>, Error> {
        let content = match self
            .files
            .as_deref()
            .and_then(Files::store)
            .map(|store| store.backend())
        {
            Some(Backend::Directory(folder)) => folder.read(&upload.id, 0..upload.size).await?,
            Some(Backend::Bucket(bucket)) => bucket.read(&upload.id).await?,
            None => None,
        };
        let Some(mut content) = content else {
            return Ok(None);
        };
        create_directory(&self.root.join(DIRECTORY)).await?;
        let path = format!("{DIRECTORY}/{}", upload.id);
        let mut file = create(&self.root.join(&path)).await?;
        while let Some(chunk) = content.next().await {
            append(&mut file, &chunk?).await?;
        }
        file.flush().await?;
        Ok(Some(path))
    }
}

impl Export {
    /// Describes each file that can still be downloaded, and copies it if there is a copier.
    pub(super) async fn uploads(
        &mut self,
        out: &mut Output,
        account: &AccountSummary,
        files: Option<&Copier>,
    ) -> Result<(), Error> {
        let (now, mut after) = (clock::timestamp(), None::<String>);
        loop {
            let page = self
                .storage
                .upload_list(account.id, after.as_deref(), now, PAGE_ROWS)
                .await?;
            for upload in &page {
                if let Some(element) = self.file(upload, &account.localpart, files).await? {
                    out.element(&element, ns::PIE);
                }
            }
            out.drain().await?;
            after = page.last().map(|last| last.id.clone());
            if page.len() < PAGE_ROWS as usize {
                return Ok(());
            }
        }
    }

    /// Describes and copies the files that have stayed with the messages of a host's removed accounts.
    pub(super) async fn kept_uploads(
        &mut self,
        out: &mut Output,
        host: &str,
        files: &Copier,
    ) -> Result<(), Error> {
        let (now, mut after) = (clock::timestamp(), String::new());
        loop {
            let page = self.storage.upload_kept(host, &after, now, PAGE_ROWS);
            let page = page.await?;
            let Some((last, _)) = page.last() else {
                return Ok(());
            };
            after.clone_from(last);
            for (id, owner) in &page {
                let name = owner.split('@').next().unwrap_or_default();
                if let Some(upload) = self.storage.upload_get(id).await?
                    && let Some(element) = self.file(&upload, name, Some(files)).await?
                {
                    out.element(&element.with_attr("former-owner", name), ns::PIE);
                }
            }
            out.drain().await?;
        }
    }

    /// Copies a file of the account `name` if there is a copier, and returns its element. `None` if it cannot be copied.
    async fn file(
        &mut self,
        upload: &Upload,
        name: &str,
        files: Option<&Copier>,
    ) -> Result<Option<Element>, Error> {
        let copy = match files {
            Some(files) => files.copy(upload).await?,
            None => None,
        };
        if let (Some(files), None) = (files, &copy) {
            let (host, reason) = (&upload.host, files.reason());
            self.skip(format!("cannot copy a file of {name}@{host}: {reason}"));
            return Ok(None);
        }
        self.done.uploads += 1;
        Ok(Some(self.upload(upload).with_attr_opt("file", copy)))
    }

    fn upload(&self, upload: &Upload) -> Element {
        let host = self.config.host(&upload.host);
        let purpose = match upload.purpose {
            UploadPurpose::Message => None,
            UploadPurpose::Profile => Some("profile"),
            UploadPurpose::Ephemeral => Some("ephemeral"),
            UploadPurpose::Permanent => Some("permanent"),
        };
        let expires = (upload.purpose == UploadPurpose::Ephemeral).then_some(upload.expires_at.0);
        Element::new("upload", ns::EIDER_EXPORT)
            .with_attr_opt(
                "url",
                host.map(|host| store::url(&self.config, host, upload)),
            )
            .with_attr(
                "path",
                format!("{}/{}/{}", store::PATH, upload.id, upload.name),
            )
            .with_attr("name", &upload.name)
            .with_attr_opt("type", upload.content_type.as_deref())
            .with_attr("size", upload.size.to_string())
            .with_attr_opt("purpose", purpose)
            .with_attr_opt("expires", expires.map(datetime::format))
            .with_attr("created", datetime::format(upload.made_at.0))
    }
}

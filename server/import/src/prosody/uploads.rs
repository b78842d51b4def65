//! Reads uploaded files: those of `mod_http_file_share`, and those of the older `mod_http_upload`, which Metronome has too.

use std::io::ErrorKind;

use super::{Entry, ReadLocation, Reader, directory, time};
use crate::lua::Value;
use crate::record::Upload;
use crate::{Error, Kind, Record, files};

impl Reader<'_> {
    /// Reads an upload of `mod_http_file_share`. The entry is the client's request for a slot.
    pub(super) fn upload(&mut self, at: ReadLocation<'_>, entry: Entry) -> Result<(), Error> {
        let uploader = entry.with.as_deref().and_then(|jid| jid.split_once('@'));
        let (Some(slot), Some(name), Some((user, host))) =
            (&entry.key, entry.element.attr("filename"), uploader)
        else {
            return self.skip(at, Kind::Upload, "it lacks its slot, name or uploader");
        };
        let prefix = if self.is_snikket() {
            "/upload"
        } else {
            "/file_share"
        };
        let (service, stem) = (directory::encode(at.host), directory::encode(slot));
        let upload = Upload {
            url_path: format!("{}/{slot}/{name}", self.url_prefix(prefix)),
            name: name.to_owned(),
            content_type: entry.element.attr("content-type").map(str::to_owned),
            size: 0,
            at: entry.at,
            file: format!("{stem}.bin").into(),
            ..Upload::default()
        };
        let directory = format!("{service}/http_file_share");
        self.uploaded_file(ReadLocation { host, user, ..at }, &directory, upload)
    }

    pub(super) fn legacy_upload(
        &mut self,
        at: ReadLocation<'_>,
        item: &Value,
    ) -> Result<(), Error> {
        // Early versions store the file's whole path, and no `dir`.
        let mut parts = item.get("filename").text().unwrap_or_default().rsplit('/');
        let name = parts.next().unwrap_or_default();
        let slot = parts.next().or_else(|| item.get("dir").text());
        let (Some(slot), Some(when)) = (slot, time(item.get("time"))) else {
            return self.skip(at, Kind::Upload, "it lacks its directory or time");
        };
        let (directory, prefix) = if self.root.join("http_file_upload").exists() {
            ("http_file_upload", "/share")
        } else {
            ("http_upload", "/upload")
        };
        let upload = Upload {
            url_path: format!("{}/{slot}/{name}", self.url_prefix(prefix)),
            name: name.to_owned(),
            content_type: None,
            size: 0,
            at: when,
            file: format!("{slot}/{name}").into(),
            ..Upload::default()
        };
        self.uploaded_file(at, directory, upload)
    }

    /// The path of `--upload-url`, or else the module's default.
    fn url_prefix<'a>(&'a self, default: &'a str) -> &'a str {
        crate::values::url_path(self.source.upload_url.as_deref().unwrap_or(default))
    }

    /// Finds the file and emits its record. `upload.file` is relative to `--uploads`, or else to `directory` in the data
    /// directory.
    fn uploaded_file(
        &mut self,
        at: ReadLocation<'_>,
        directory: &str,
        mut upload: Upload,
    ) -> Result<(), Error> {
        let directory = match &self.source.uploads {
            Some(named) => Ok(named.clone()),
            None => files::inside(&self.root, &self.root.join(directory)),
        };
        let directory = match directory.and_then(|path| path.canonicalize()) {
            Ok(directory) => directory,
            Err(error) => {
                let reason = format!(
                    "cannot read the directory of uploads (name it with --uploads): {error}"
                );
                return self.skip(at, Kind::Upload, &reason);
            }
        };
        let path = directory.join(&upload.file);
        let found = files::inside(&directory, &path).and_then(|file| Ok((file.metadata()?, file)));
        let record = match found {
            Ok((metadata, file)) if metadata.is_file() => {
                self.source.progress.add(metadata.len());
                (upload.size, upload.file) = (metadata.len(), file);
                Ok(Record::Upload(upload))
            }
            Ok(_) => Err(format!("{} is not a file", path.display())),
            // Prosody records a slot when it is requested, also if the file never arrives.
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let text = "an upload has no file: it was never completed, or has expired";
                return self.sink.warn(at.place, text);
            }
            Err(error) => Err(format!("cannot read {}: {error}", path.display())),
        };
        self.emit(at, &at.account(), Kind::Upload, record)
    }
}

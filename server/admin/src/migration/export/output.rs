//! An XML document that is written piece by piece, to a file or to a download.

use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use eider_storage::disk;
use eider_xmpp::element::Element;
use eider_xmpp::stanza::attribute;
use tokio::fs::{File, OpenOptions};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc;

/// How much text is gathered before it is written.
const CHUNK_BYTES: usize = 64 * 1024;
/// How long the receiver of a download may take for one chunk.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

enum Target {
    File(File),
    Channel(mpsc::Sender<Bytes>),
}

pub struct Output {
    /// What has not been written yet.
    pub text: String,
    target: Target,
}

/// Creates a file that only its owner can read. An existing file or link is an error.
pub async fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(0o600);
    options.open(path).await
}

/// Writes to a file of an export, unless that would take the space that is kept for messages.
pub async fn append(file: &mut File, bytes: &[u8]) -> io::Result<()> {
    let _claim = disk::claim(&*file, bytes.len() as u64)?;
    file.write_all(bytes).await
}

impl Output {
    fn new(target: Target) -> Output {
        let text = "<?xml version='1.0' encoding='UTF-8'?>\n".to_owned();
        Output { text, target }
    }

    pub async fn file(path: &Path) -> io::Result<Output> {
        Ok(Output::new(Target::File(create(path).await?)))
    }

    pub fn channel(to: mpsc::Sender<Bytes>) -> Output {
        Output::new(Target::Channel(to))
    }

    pub fn open(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.text.push('<');
        self.text.push_str(name);
        for (name, value) in attributes {
            self.text.push_str(&attribute(name, value));
        }
        self.text.push('>');
    }

    pub fn close(&mut self, name: &str) {
        self.text.push_str(&format!("</{name}>\n"));
    }

    /// Appends an element where `parent_ns` is the default namespace.
    pub fn element(&mut self, element: &Element, parent_ns: &str) {
        element.write(&mut self.text, parent_ns);
        self.text.push('\n');
    }

    /// Writes the gathered text, if it is enough for a chunk.
    pub async fn drain(&mut self) -> io::Result<()> {
        if self.text.len() >= CHUNK_BYTES {
            self.write().await?;
        }
        Ok(())
    }

    /// Writes the rest.
    pub async fn finish(mut self) -> io::Result<()> {
        self.write().await?;
        if let Target::File(file) = &mut self.target {
            file.flush().await?;
        }
        Ok(())
    }

    async fn write(&mut self) -> io::Result<()> {
        let chunk = Bytes::from(std::mem::take(&mut self.text));
        match &mut self.target {
            Target::File(file) => append(file, &chunk).await,
            Target::Channel(to) => {
                let sent = to.send_timeout(chunk, SEND_TIMEOUT).await;
                sent.map_err(|_| io::Error::other("the receiver has stopped reading"))
            }
        }
    }
}

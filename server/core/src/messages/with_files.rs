//! Reads only the files of an archive, so that a client's gallery need not download the texts between them.

use eider_storage::{AccountId, ArchiveFilter, ArchivePage, Error, PageRequest, Storage};
use eider_xmpp::ns;
use eider_xmpp::payload::hints::is_encrypted;
use eider_xmpp::payload::visible::{Visible, announced_file, is_edit, is_retraction, visible};
use eider_xmpp::stanza::{Child, Stanza};
use futures_util::future::BoxFuture;

use super::selection;

/// The namespace of XEP-0385.
const MEDIA_SHARING: &str = "urn:xmpp:sims:1";
/// The link of an encrypted file has at least 99 bytes, of which 88 are its key (XEP-0454). This is their length in Base64.
const ENCRYPTED_LINK_CHARS_MIN: usize = 132;

fn is_file(child: Child<'_>) -> bool {
    child.is("x", ns::OOB)
        || child.is("file-sharing", ns::FILE_SHARING)
        || (child.is("reference", ns::REFERENCE)
            && child.element().has("media-sharing", MEDIA_SHARING))
}

/// Only the recipient can tell, unless the ciphertext is too short for a link.
fn may_be_encrypted_file(stanza: &Stanza) -> bool {
    let payload = stanza
        .child("encrypted", ns::OMEMO_OLD)
        .and_then(|encrypted| encrypted.child_text("payload", ns::OMEMO_OLD));
    match payload {
        Some(payload) => payload.len() >= ENCRYPTED_LINK_CHARS_MIN,
        None => is_encrypted(stanza) && visible(stanza) == Some(Visible::Message),
    }
}

/// An edit or a retraction does not show whether it changes a file or a caption, so all are included.
fn concerns_files(stanza: &Stanza) -> bool {
    stanza.children().any(is_file)
        || announced_file(stanza).is_some()
        || stanza.has("caption", ns::EIDER_CLIENT)
        || is_edit(stanza)
        || is_retraction(stanza)
        || may_be_encrypted_file(stanza)
}

/// One page of files and their changes, within the limits of `selection::query`.
pub fn query<'a>(
    storage: &'a dyn Storage,
    owner: AccountId,
    filter: &'a ArchiveFilter,
    page: PageRequest,
) -> BoxFuture<'a, Result<ArchivePage, Error>> {
    selection::query(storage, owner, filter, page, |row| {
        Stanza::parse_stored(row.bytes.clone()).is_ok_and(|stanza| concerns_files(&stanza))
    })
}

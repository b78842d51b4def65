//! Lets a client that has a copy of the conversation list find the entries that have changed.
//!
//! Each entry has a *version*, a hash of all that it shows. Its address puts it into one of 256 *buckets*. The client sends the
//! sum of each bucket's versions, and gets the addresses and versions in those buckets whose sums differ. The server keeps no
//! state for this, so a copy can be of any age, and can come from any member.

use std::collections::BTreeMap;
use std::fmt;

use eider_core::account::cache::CachedAccount;
use eider_core::conversations::Conversation;
use eider_core::names;
use eider_storage::short_digest;
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::ns;

use super::{Inbox, PAGE_MAX, bad_request, details, groups};
use crate::{Answer, Request, storage_error};

/// Hashes have 48 bits, so that JavaScript can add them exactly.
const HASH_BITS: u32 = 48;
const HASH_MASK: u64 = (1 << HASH_BITS) - 1;
/// The size above which a result has no further bucket.
const RESULT_BYTES: usize = 64 * 1024;
/// The size of an `<item/>` without its address.
const ITEM_BYTES: usize = 40;

/// The version of an entry, or the sum of a bucket. It is written as 14 hexadecimal digits, of which two are the bucket.
#[derive(Debug, Clone, Copy)]
pub(super) struct Version {
    bucket: u8,
    hash: u64,
}

impl Version {
    fn parse(text: &str) -> Option<Version> {
        if text.len() != 14 || !text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return None;
        }
        let number = u64::from_str_radix(text, 16).ok()?;
        Some(Version {
            bucket: (number >> HASH_BITS) as u8,
            hash: number & HASH_MASK,
        })
    }
}

impl fmt::Display for Version {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:02x}{:012x}", self.bucket, self.hash)
    }
}

fn hash_of(content: &str) -> u64 {
    short_digest(content) & HASH_MASK
}

#[derive(Default)]
struct Bucket<'a> {
    /// The sum that the client has sent. An empty bucket has 0.
    client_sum: u64,
    entries: Vec<(&'a str, Version)>,
}

impl Bucket<'_> {
    fn differs(&self) -> bool {
        let hashes = self.entries.iter().map(|(_, version)| version.hash);
        hashes.fold(0, u64::wrapping_add) & HASH_MASK != self.client_sum
    }
}

impl Inbox {
    /// `details` has the entry's elements with its label, state and group.
    pub(super) fn version(&self, conversation: &Conversation, details: &str) -> Version {
        // The positions themselves could be guessed from a hash, and would reveal the size of a room's hidden history.
        let ids = &self.conversations.ids;
        let latest = ids.encode(conversation.owner, conversation.latest.0);
        let shown = ids.encode(conversation.owner, conversation.shown.0);
        let Conversation { with, unread, .. } = conversation;
        let mut content = format!("{with}\0{latest}\0{shown}\0{unread}\0{details}");
        if let Some(reaction) = conversation.reaction {
            content.push_str(&ids.encode(conversation.owner, reaction.0));
        }

        content.extend(self.archive_version(conversation));

        Version {
            bucket: short_digest(with).to_be_bytes()[0],
            hash: hash_of(&content),
        }
    }

    /// In the list with all groups, a value that changes with each row of a room's archive. It spares a client the query for rows
    /// that no entry shows, such as encrypted edits. It is a hash, because the last row may be hidden from the account.
    pub(super) fn archive_version(&self, conversation: &Conversation) -> Option<String> {
        conversation.group.as_ref()?;
        let ids = &self.conversations.ids;
        let last = ids.encode(conversation.owner, conversation.last.0);
        Some(format!("{:012x}", hash_of(&last)))
    }

    /// Answers `<compare/>`.
    pub(super) async fn compare(&self, request: Request) -> Answer {
        let account = self.account(&request).await?;
        if request.set {
            return Err(bad_request("the request must have the type get"));
        }
        let start = u8::from_str_radix(request.payload.attr("start").unwrap_or("00"), 16)
            .map_err(|_| bad_request("start must be two hexadecimal digits"))?;
        let mut buckets = BTreeMap::<u8, Bucket<'_>>::new();
        for text in request.payload.text().split_whitespace() {
            let sum = Version::parse(text)
                .ok_or_else(|| bad_request("each sum must be 14 hexadecimal digits"))?;
            buckets.entry(sum.bucket).or_default().client_sum = sum.hash;
        }

        let turn = self
            .archives
            .turn(&request.config, account.id, request.to.as_str());
        let _turn = turn.await?;
        let has_all_groups = groups::is_requested(&request.payload);
        let listed = self.list(&request, &account, None, has_all_groups).await?;
        let versions = self.versions(&account, &listed.items).await?;
        for (conversation, version) in listed.items.iter().zip(versions) {
            let bucket = buckets.entry(version.bucket).or_default();
            bucket.entries.push((conversation.with.as_str(), version));
        }

        let result = groups::confirm(differences(&buckets, start), has_all_groups);
        let complete = listed.is_incomplete.then_some("false");
        Ok(Some(result.with_attr_opt("complete", complete)))
    }

    async fn versions(
        &self,
        account: &CachedAccount,
        list: &[Conversation],
    ) -> Result<Vec<Version>, StanzaError> {
        let mut versions = Vec::with_capacity(list.len());
        for page in list.chunks(PAGE_MAX) {
            let addresses: Vec<String> = page.iter().map(|one| one.with.clone()).collect();
            let names = names::visible(&self.conversations, account, &addresses).await;
            let names = names.map_err(|error| storage_error(&error))?;
            for conversation in page {
                let label = names.get(&conversation.with);
                versions.push(self.version(conversation, &details(conversation, label)));
            }
        }
        Ok(versions)
    }
}

/// The result for the buckets from `start` on. If it has no room for all, `next` is the `start` of the next request.
fn differences(buckets: &BTreeMap<u8, Bucket<'_>>, start: u8) -> Element {
    let mut result = Element::new("compare", ns::EIDER_CONVERSATIONS);
    let mut bytes = 0;
    for (number, bucket) in buckets.range(start..) {
        if !bucket.differs() {
            continue;
        }
        let id = format!("{number:02x}");
        if bytes > RESULT_BYTES {
            return result.with_attr("next", id);
        }

        let mut element = Element::new("bucket", ns::EIDER_CONVERSATIONS).with_attr("id", id);
        for (address, version) in &bucket.entries {
            bytes += address.len() + ITEM_BYTES;
            let item = Element::new("item", ns::EIDER_CONVERSATIONS)
                .with_attr("jid", *address)
                .with_attr("version", version.to_string());
            element.push(item);
        }
        result.push(element);
    }
    result
}

//! The encoding of requests, replies and hellos. A message is one byte for its kind, followed by its fields. Trailing bytes are
//! an error.

mod reply;
mod request;

pub(super) use reply::{decode_reply, encode_reply};
pub(super) use request::{decode_request, encode_request};

use bytes::Bytes;

use super::{ConnectionClass, Hello, Refused};
use crate::codec::{Error, Reader, Writer};
use crate::ids::{BootNonce, ClusterId, MemberId};
use crate::limits::{ADDRESS_BYTES, MEMBER_ADDRESSES};
use crate::log::{LogId, Vote};

/// Highest accepted term or index.
const MAX_TERM_OR_INDEX: u64 = 1 << 62;
/// The only frame format that this build supports.
const FORMAT: u16 = 1;

fn unknown(what: &'static str, value: u8) -> Error {
    let value = u64::from(value);
    Error::Unknown { what, value }
}

fn put_option<T>(to: &mut Writer, value: Option<T>, put: impl FnOnce(&mut Writer, T)) {
    to.bool(value.is_some());
    if let Some(value) = value {
        put(to, value);
    }
}

fn option<'a, T>(
    from: &mut Reader<'a>,
    what: &'static str,
    get: impl FnOnce(&mut Reader<'a>) -> Result<T, Error>,
) -> Result<Option<T>, Error> {
    if from.bool(what)? {
        get(from).map(Some)
    } else {
        Ok(None)
    }
}

/// Reads a term or index, rejecting values that could overflow later.
fn term_or_index(from: &mut Reader<'_>, what: &'static str) -> Result<u64, Error> {
    let value = from.varint(what)?;
    if value <= MAX_TERM_OR_INDEX {
        Ok(value)
    } else {
        Err(Error::TooLarge {
            what,
            value,
            limit: MAX_TERM_OR_INDEX,
        })
    }
}

fn put_id(to: &mut Writer, id: LogId) {
    to.varint(id.term);
    to.u64(id.node);
    to.varint(id.index);
}

fn id(from: &mut Reader<'_>) -> Result<LogId, Error> {
    Ok(LogId {
        term: term_or_index(from, "term")?,
        node: from.u64("leader")?,
        index: term_or_index(from, "index")?,
    })
}

fn put_vote(to: &mut Writer, vote: Vote) {
    to.varint(vote.term);
    to.u64(vote.node);
    to.bool(vote.committed);
}

fn vote(from: &mut Reader<'_>) -> Result<Vote, Error> {
    Ok(Vote {
        term: term_or_index(from, "term of a vote")?,
        node: from.u64("candidate")?,
        committed: from.bool("committed vote")?,
    })
}

fn maybe_id(from: &mut Reader<'_>) -> Result<Option<LogId>, Error> {
    option(from, "log id", id)
}

/// Reads a length-prefixed field as a slice of `whole`, without copying.
fn part(
    from: &mut Reader<'_>,
    whole: &Bytes,
    limit: usize,
    what: &'static str,
) -> Result<Bytes, Error> {
    Ok(whole.slice_ref(from.bytes(limit, what)?))
}

pub(super) fn put_hello(to: &mut Writer, class: ConnectionClass, hello: &Hello) {
    to.u16(FORMAT);
    to.u8(match class {
        ConnectionClass::Raft => 1,
        ConnectionClass::Calls => 2,
        ConnectionClass::Snapshot => 3,
        ConnectionClass::Traffic => 4,
    });
    put_option(to, hello.cluster, |to, cluster| to.raw(&cluster.0));
    to.u64(hello.member.0);
    to.u64(hello.nonce.0);
    to.u16(hello.formats.0);
    to.u16(hello.formats.1);
    put_option(to, hello.vote, put_vote);
    put_option(to, hello.last, put_id);
    let addresses = hello
        .addresses
        .iter()
        .filter(|one| one.len() <= ADDRESS_BYTES);
    let addresses: Vec<_> = addresses.take(MEMBER_ADDRESSES).collect();
    to.varint(addresses.len() as u64);
    addresses.iter().for_each(|one| to.bytes(one.as_bytes()));
}

pub(super) fn hello(from: &mut Reader<'_>) -> Result<(ConnectionClass, Hello), Error> {
    let format = from.u16("frame format")?;
    if format != FORMAT {
        let (what, value) = ("frame format", u64::from(format));
        return Err(Error::Unknown { what, value });
    }
    let class = match from.u8("connection class")? {
        1 => ConnectionClass::Raft,
        2 => ConnectionClass::Calls,
        3 => ConnectionClass::Snapshot,
        4 => ConnectionClass::Traffic,
        other => return Err(unknown("connection class", other)),
    };
    let cluster = option(from, "cluster", |from| from.array("cluster"))?;
    let member = MemberId(from.u64("member")?);
    let nonce = BootNonce(from.u64("boot nonce")?);
    let formats = (from.u16("lowest format")?, from.u16("highest format")?);
    let vote = option(from, "vote", vote)?;
    let last = maybe_id(from)?;
    let count = from.count(MEMBER_ADDRESSES, 1, "addresses")?;
    let mut addresses = Vec::with_capacity(count);
    for _ in 0..count {
        let text = std::str::from_utf8(from.bytes(ADDRESS_BYTES, "address")?);
        let text = text.map_err(|_| unknown("address that is no text", 0))?;
        addresses.push(text.to_owned());
    }
    let cluster = cluster.map(ClusterId);
    let hello = Hello {
        cluster,
        member,
        nonce,
        formats,
        vote,
        last,
        addresses,
    };
    Ok((class, hello))
}

/// Wire codes of the refusal reasons.
const REASONS: [(u8, Refused); 7] = [
    (1, Refused::Cluster),
    (2, Refused::Certificate),
    (3, Refused::TwoRuns),
    (4, Refused::Removed),
    (5, Refused::Reverted),
    (6, Refused::Format),
    (7, Refused::Busy),
];

pub(super) fn reason_byte(reason: Refused) -> u8 {
    let found = REASONS.iter().find(|(_, known)| *known == reason);
    found.map_or(0, |(byte, _)| *byte)
}

/// Decodes a refusal reason. Returns `None` if this build does not know it.
pub(super) fn reason(byte: u8) -> Option<Refused> {
    let found = REASONS.iter().find(|(known, _)| *known == byte);
    found.map(|(_, reason)| *reason)
}

#[cfg(test)]
mod tests;

//! Validates and normalises (*prepares*) the three parts of a JID, with PRECIS (RFC 8264, RFC 8265) and IDNA2008 (RFC 7622 §3).
//!
//! The `prepare_*` functions apply RFC 7622 strictly. `parse` is more lenient, because most servers and gateways still allow the
//! addresses of the older RFC 6122. It uses `any_domain` and the functions in `legacy`, which try the strict rules first and then
//! the older ones.
//!
//! The result is a `Repr`: the text of the JID, with the lengths in bytes of its localpart (`local`) and of its bare JID
//! (`bare`).

use std::borrow::Cow;
use std::net::{Ipv4Addr, Ipv6Addr};

use precis_core::profile::PrecisFastInvocation;
use precis_core::{IdentifierClass, StringClass};
use precis_profiles::{OpaqueString, UsernameCaseMapped};
use smallvec::SmallVec;

use super::{JidError, MAX_BYTES, MAX_PART_BYTES, NO_LOCALPART, Repr, legacy, split};

/// Longest name in the form that DNS carries, without the final dot (RFC 1035 §2.3.4).
const MAX_DOMAIN_ASCII_BYTES: usize = 253;

/// Longest label in the form that DNS carries (RFC 1035 §2.3.4).
const MAX_LABEL_BYTES: usize = 63;

pub(super) fn parse(input: &str) -> Result<Repr, JidError> {
    if let Some(repr) = parse_prepared(input) {
        return Ok(repr);
    }
    // Preparation shortens a part by at most a constant factor, so much longer input can be rejected at once.
    if input.len() > 4 * MAX_BYTES {
        return Err(JidError::TooLong);
    }
    let (localpart, domain, resource) = split(input);
    let localpart = localpart.map(legacy::localpart).transpose()?;
    let domain = any_domain(domain)?;
    let resource = resource.map(legacy::resource).transpose()?;
    Ok(join(localpart.as_deref(), &domain, resource.as_deref()))
}

/// Joins parts that are prepared.
pub(super) fn join(localpart: Option<&str>, domain: &str, resource: Option<&str>) -> Repr {
    let mut text: SmallVec<u8, 128> = SmallVec::new();
    if let Some(localpart) = localpart {
        text.extend_from_slice_copy(localpart.as_bytes());
        text.push(b'@');
    }
    text.extend_from_slice_copy(domain.as_bytes());
    let bare = text.len();
    if let Some(resource) = resource {
        text.push(b'/');
        text.extend_from_slice_copy(resource.as_bytes());
    }
    let text = std::str::from_utf8(&text).expect("joined from strings");
    Repr {
        text: text.into(),
        local: localpart.map_or(NO_LOCALPART, |part| offset(part.len())),
        bare: offset(bare),
    }
}

/// The common case: ASCII that preparation would not change. `None` means that full preparation is needed.
fn parse_prepared(input: &str) -> Option<Repr> {
    let bytes = input.as_bytes();
    let slash = memchr::memchr(b'/', bytes);
    let bare = slash.unwrap_or(bytes.len());
    let at = memchr::memchr(b'@', &bytes[..bare]);
    let domain = &bytes[at.map_or(0, |at| at + 1)..bare];
    if !domain_is_prepared(domain) {
        return None;
    }
    if let Some(at) = at {
        let localpart = &bytes[..at];
        if at == 0 || at > MAX_PART_BYTES || !localpart.iter().all(|b| LOCALPART[usize::from(*b)]) {
            return None;
        }
    }
    if let Some(slash) = slash {
        let resource = &bytes[slash + 1..];
        if !resource_is_prepared(resource) {
            return None;
        }
    }
    let local = at.map_or(NO_LOCALPART, offset);
    Some(Repr {
        text: input.into(),
        local,
        bare: offset(bare),
    })
}

fn offset(len: usize) -> u16 {
    u16::try_from(len).expect("parts are at most 1023 bytes each")
}

/// The ASCII bytes that UsernameCaseMapped leaves unchanged, except those that RFC 7622 §3.3.1 forbids.
const LOCALPART: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0x21;
    while byte < 0x7f {
        table[byte as usize] = !matches!(
            byte,
            b'"' | b'&' | b'\'' | b'/' | b':' | b'<' | b'>' | b'@' | b'A'..=b'Z'
        );
        byte += 1;
    }
    table
};

/// Whether a domain needs no preparation: it has only lower-case ASCII letters, digits and hyphens, is not an IPv4 literal, and
/// has no label with `--` at its third position, which IDNA would have to decode.
fn domain_is_prepared(domain: &[u8]) -> bool {
    if domain.is_empty() || domain.len() > MAX_DOMAIN_ASCII_BYTES {
        return false;
    }
    let mut letters = false;
    // The index at which the current label starts.
    let mut label = 0;
    for (at, &byte) in domain.iter().enumerate() {
        match byte {
            b'a'..=b'z' => letters = true,
            b'0'..=b'9' => {}
            // A hyphen can neither start nor end a label.
            b'-' if at > label && domain.get(at + 1).is_some_and(|next| *next != b'.') => {
                if at - label == 2 && domain[at + 1] == b'-' {
                    return false;
                }
            }
            b'.' if at > label && at - label <= MAX_LABEL_BYTES => {
                label = at + 1;
                continue;
            }
            _ => return false,
        }
    }
    letters && label < domain.len() && domain.len() - label <= MAX_LABEL_BYTES
}

fn resource_is_prepared(resource: &[u8]) -> bool {
    let printable = resource.iter().all(|byte| (0x20..0x7f).contains(byte));
    printable && (1..=MAX_PART_BYTES).contains(&resource.len()) && resource[0] != b' '
}

/// RFC 7622 §3.3: normalises a localpart with UsernameCaseMapped, and rejects the ASCII characters of §3.3.1.
pub fn prepare_localpart(part: &str) -> Result<Cow<'_, str>, JidError> {
    if part.is_empty() {
        return Err(JidError::EmptyLocalpart);
    }
    if part.len() > 4 * MAX_PART_BYTES {
        return Err(JidError::TooLong);
    }
    let prepared = if part.bytes().all(|byte| LOCALPART[usize::from(byte)]) {
        Cow::Borrowed(part)
    } else if part.is_ascii() {
        let lower = part.to_ascii_lowercase();
        if !lower.bytes().all(|byte| LOCALPART[usize::from(byte)]) {
            return Err(JidError::Localpart);
        }
        Cow::Owned(lower)
    } else {
        let mapped = UsernameCaseMapped::enforce(part).map_err(|_| JidError::Localpart)?;
        // Width mapping can turn a full-width character into a forbidden one.
        if mapped
            .bytes()
            .any(|byte| byte.is_ascii() && !LOCALPART[usize::from(byte)])
        {
            return Err(JidError::Localpart);
        }
        mapped
    };
    check_length(prepared, JidError::EmptyLocalpart)
}

/// RFC 7622 §3.2: an IP literal or a domain name, with U-labels in lower case and without the
/// final dot.
pub fn prepare_domain(part: &str) -> Result<Cow<'_, str>, JidError> {
    let name = any_domain(part)?;
    // UTS 46 accepts symbols that RFC 5892 forbids in U-labels. The PRECIS identifier class rejects them.
    let is_allowed =
        |label: &str| label.is_ascii() || IdentifierClass::default().allows(label).is_ok();
    if name.split('.').all(is_allowed) {
        Ok(name)
    } else {
        Err(JidError::Domain)
    }
}

/// Like [`prepare_domain`], but also accepts the symbols that IDNA2003, and therefore RFC 6122, allows in labels.
fn any_domain(part: &str) -> Result<Cow<'_, str>, JidError> {
    let part = part.strip_suffix('.').unwrap_or(part);
    if domain_is_prepared(part.as_bytes()) {
        return Ok(Cow::Borrowed(part));
    }
    if part.is_empty() {
        return Err(JidError::EmptyDomain);
    }
    if part.len() > 4 * MAX_PART_BYTES {
        return Err(JidError::TooLong);
    }
    if let Some(literal) = part
        .strip_prefix('[')
        .and_then(|part| part.strip_suffix(']'))
    {
        let address: Ipv6Addr = literal.parse().map_err(|_| JidError::Domain)?;
        return Ok(Cow::Owned(format!("[{address}]")));
    }
    if part
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.')
        && part.contains('.')
    {
        let _: Ipv4Addr = part.parse().map_err(|_| JidError::Domain)?;
        return Ok(Cow::Borrowed(part));
    }
    let name = idn(part)?;
    check_length(Cow::Owned(name), JidError::EmptyDomain)
}

/// Maps and validates an internationalised domain name (UTS 46), and returns it in Unicode form.
fn idn(part: &str) -> Result<String, JidError> {
    use idna::uts46::{AsciiDenyList, DnsLength, Hyphens, Uts46};
    let rules = Uts46::new();
    let ascii = rules
        .to_ascii(
            part.as_bytes(),
            AsciiDenyList::STD3,
            Hyphens::CheckFirstLast,
            DnsLength::Verify,
        )
        .map_err(|_| JidError::Domain)?;
    let (name, checked) = rules.to_unicode(
        ascii.as_bytes(),
        AsciiDenyList::STD3,
        Hyphens::CheckFirstLast,
    );
    checked.map_err(|_| JidError::Domain)?;
    // Mapping can turn a name into an IP address or add separators, and an A-label can decode to another A-label. Reject numeric
    // results, and those that do not convert back to the same ASCII form.
    let numeric = name.contains('.') && name.bytes().all(|b| b.is_ascii_digit() || b == b'.');
    let again = rules.to_ascii(
        name.as_bytes(),
        AsciiDenyList::STD3,
        Hyphens::CheckFirstLast,
        DnsLength::Verify,
    );
    if numeric || !again.is_ok_and(|again| again == ascii) {
        return Err(JidError::Domain);
    }
    Ok(name.into_owned())
}

/// RFC 7622 §3.4: OpaqueString. A leading space is refused too (RFC 7622 §3.5, example 18).
pub fn prepare_resource(part: &str) -> Result<Cow<'_, str>, JidError> {
    if part.is_empty() {
        return Err(JidError::EmptyResource);
    }
    if resource_is_prepared(part.as_bytes()) {
        return Ok(Cow::Borrowed(part));
    }
    if part.len() > 4 * MAX_PART_BYTES {
        return Err(JidError::TooLong);
    }
    let prepared = if part.is_ascii() {
        Cow::Borrowed(part)
    } else {
        OpaqueString::enforce(part).map_err(|_| JidError::Resource)?
    };
    let forbidden = prepared.starts_with(' ') || prepared.bytes().any(|b| b < 0x20 || b == 0x7f);
    if forbidden {
        return Err(JidError::Resource);
    }
    check_length(prepared, JidError::EmptyResource)
}

fn check_length(part: Cow<'_, str>, empty: JidError) -> Result<Cow<'_, str>, JidError> {
    match part.len() {
        0 => Err(empty),
        1..=MAX_PART_BYTES => Ok(part),
        _ => Err(JidError::TooLong),
    }
}

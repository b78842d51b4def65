//! RFC 6122: address parts that RFC 7622 refuses, but that most servers and gateways still allow
//!
//! Such a part is checked, not mapped: its owner must get back exactly what it sent. Two stringprep rules are not applied,
//! because they depend on the Unicode version of the peer: unassigned code points and the bidirectional rule.

use std::borrow::Cow;

use stringprep::tables;
use unicode_normalization::UnicodeNormalization as _;

use super::{JidError, MAX_PART_BYTES, prepare_localpart, prepare_resource};

/// A localpart that is valid under either RFC, in lower case.
pub(super) fn localpart(part: &str) -> Result<Cow<'_, str>, JidError> {
    prepare_localpart(part).or_else(|error| {
        if error != JidError::Localpart {
            return Err(error);
        }
        let lower = part.to_lowercase();
        if let Ok(prepared) = prepare_localpart(&lower) {
            return Ok(Cow::Owned(prepared.into_owned()));
        }
        // RFC 6122 §A.5
        if is_valid(&lower, " \"&'/:<>@") {
            Ok(Cow::Owned(lower))
        } else {
            Err(error)
        }
    })
}

/// A resource that is valid under either RFC.
pub(super) fn resource(part: &str) -> Result<Cow<'_, str>, JidError> {
    prepare_resource(part).or_else(|error| is_valid(part, "").then_some(part.into()).ok_or(error))
}

/// Whether `part`, after stringprep's mapping, is not empty and has no character that is prohibited or in `excluded`.
fn is_valid(part: &str, excluded: &str) -> bool {
    let kept = part.chars();
    let kept = kept.filter(|c| !tables::commonly_mapped_to_nothing(*c));
    let mut mapped = kept.nfkc().peekable();
    part.len() <= MAX_PART_BYTES
        && mapped.peek().is_some()
        && mapped.all(|c| !is_prohibited(c) && !excluded.contains(c))
}

/// RFC 6122 §A.5 and §B.5: the tables of RFC 3454 that both profiles prohibit.
fn is_prohibited(c: char) -> bool {
    tables::non_ascii_space_character(c)
        || tables::ascii_control_character(c)
        || tables::non_ascii_control_character(c)
        || tables::private_use(c)
        || tables::non_character_code_point(c)
        || tables::inappropriate_for_plain_text(c)
        || tables::inappropriate_for_canonical_representation(c)
        || tables::change_display_properties_or_deprecated(c)
        || tables::tagging_character(c)
}

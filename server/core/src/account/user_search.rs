//! XEP-0055: updates the user search index when vCards change, and converts a query into search terms.
//!
//! Each indexed word is prefixed with a space and its field's number, as in `" 0anna"`. A substring search for a term of the same
//! form therefore matches the start of a word in one field.

use std::collections::BTreeSet;

use eider_config::Host;
use eider_storage::{
    AccountId, Error, Profile, SearchEntry, Storage, fold, is_unspaced, name_spellings,
};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;

/// The names and labels of the fields (§7.2), in the order in which the index has them.
pub const FIELDS: [(&str, &str); 4] = [
    ("first", "Given name"),
    ("last", "Family name"),
    ("nick", "Nickname or user name"),
    ("email", "Email address"),
];

/// Longer values are cut, in the index and in searches.
const VALUE_CHARACTERS: usize = 100;

/// Whether the host lists this account, whatever its user chooses.
pub fn is_always_listed(host: &Host, account: &BareJid) -> bool {
    host.source.list_users && host.is_from_source(account.localpart().unwrap_or_default())
}

/// The alternative searches for these values of the [`FIELDS`]. A user must match all terms of one of them.
pub fn searches(values: &[String]) -> Vec<Vec<String>> {
    let mut searches = vec![Vec::new(), Vec::new()];
    for (field, value) in values.iter().enumerate() {
        let spellings = name_spellings(&truncate(value));
        for (search, spelling) in searches.iter_mut().zip(spellings.iter().cycle()) {
            search.extend(terms(field, spelling));
        }
    }
    searches.dedup();
    searches
}

/// The terms that search the field with this number. A name in a script without spaces, such as Chinese, is divided into neither
/// words nor fields, so such a term matches anywhere.
fn terms(field: usize, value: &str) -> Vec<String> {
    let term = |word: String| {
        if word.contains(is_unspaced) {
            word
        } else {
            indexed(field, &word)
        }
    };
    words(value).into_iter().map(term).collect()
}

/// `*`, which users of other servers append, is ignored.
fn words(value: &str) -> Vec<String> {
    let value = truncate(value).to_lowercase();
    let words = value.split(|c: char| c.is_whitespace() || c == '*');
    words
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect()
}

/// The words by which a value is found: each in lower case and folded, and its parts after a hyphen.
fn spellings(value: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for word in words(value) {
        for spelling in [fold(&word), word] {
            all.extend(spelling.split('-').skip(1).map(str::to_owned));
            all.insert(spelling);
        }
    }
    all
}

fn indexed(field: usize, word: &str) -> String {
    format!(" {field}{word}")
}

/// The name under which shared groups list an account that has this vCard and no profile.
pub fn name_in_vcard(account: &BareJid, vcard: &Element) -> Option<String> {
    name_on_card(&entry(account, Some(vcard)).card)
}

/// The full name in an entry, or else its nickname.
pub(crate) fn name_on_card(card: &[String]) -> Option<String> {
    let [first, last, nick, ..] = card else {
        return None;
    };
    let full = format!("{first} {last}").trim().to_owned();
    [full, nick.clone()]
        .into_iter()
        .find(|name| !name.is_empty())
}

fn truncate(value: &str) -> String {
    value.trim().chars().take(VALUE_CHARACTERS).collect()
}

fn entry(account: &BareJid, vcard: Option<&Element>) -> SearchEntry {
    let text = |path: &[&str]| {
        let found = vcard.and_then(|vcard| {
            path.iter()
                .try_fold(vcard, |at, name| at.child(name, ns::VCARD))
        });
        truncate(&found.map(Element::text).unwrap_or_default())
    };
    let (mut first, mut last) = (text(&["N", "GIVEN"]), text(&["N", "FAMILY"]));
    // Many clients set only the full name.
    if first.is_empty() && last.is_empty() {
        let full = text(&["FN"]);
        let (given, family) = full.rsplit_once(' ').unwrap_or((&full, ""));
        (first, last) = (given.to_owned(), family.to_owned());
    }
    let card = vec![first, last, text(&["NICKNAME"]), text(&["EMAIL", "USERID"])];
    let values = card.iter().map(String::as_str).enumerate();
    let values = values.chain([(2, account.localpart().unwrap_or_default())]);
    let words = values
        .flat_map(|(field, value)| {
            spellings(value)
                .into_iter()
                .map(move |word| indexed(field, &word))
        })
        .collect();
    SearchEntry { card, words }
}

/// Writes an account's entry from its vCard and profile. `is_listed` is whether everybody on the host may find the account.
/// `None` leaves that setting unchanged.
///
/// # Errors
/// If the database fails.
pub async fn index(
    storage: &dyn Storage,
    account: &BareJid,
    id: AccountId,
    is_listed: Option<bool>,
) -> Result<(), Error> {
    let profile = storage.profile_get(id).await?;
    index_with(storage, account, id, &profile, is_listed).await
}

/// Like [`index`], for a caller that has just read the profile.
///
/// # Errors
/// If the database fails.
pub async fn index_with(
    storage: &dyn Storage,
    account: &BareJid,
    id: AccountId,
    profile: &Profile,
    is_listed: Option<bool>,
) -> Result<(), Error> {
    let entry = entry_with(storage, account, id, profile).await?;
    storage.search_put(id, &entry, is_listed).await
}

/// An account's search result for a viewer who may not see its name. `None` if `terms` match only with that name.
///
/// # Errors
/// If the database fails.
pub async fn card_without_name(
    storage: &dyn Storage,
    account: &BareJid,
    id: AccountId,
    terms: &[String],
) -> Result<Option<Vec<String>>, Error> {
    let profile = super::profile::without_name(storage.profile_get(id).await?);
    let entry = entry_with(storage, account, id, &profile).await?;
    let is_found = terms.iter().all(|term| entry.words.contains(term.as_str()));
    Ok(is_found.then_some(entry.card))
}

async fn entry_with(
    storage: &dyn Storage,
    account: &BareJid,
    id: AccountId,
    profile: &Profile,
) -> Result<SearchEntry, Error> {
    let stored = storage.vcard_get(id).await?;
    let mut vcard = stored.and_then(|stored| Element::parse_stored(stored.xml).ok());
    // The parts of the vCard's name would hide the name of the profile.
    if profile.name.is_some()
        && let Some(card) = &mut vcard
    {
        card.retain_children(|child| !child.is("N", ns::VCARD));
        if let Some(assigned) = super::assigned_names::assigned_in(profile) {
            super::assigned_names::remove_other_names(card, assigned, account);
        }
    }
    let vcard = super::profile::add_to_vcard(vcard, profile);
    Ok(entry(account, vcard.as_ref()))
}

/// Updates an account's entry after a change of its vCard. Only accounts that were listed or in a group have one.
///
/// # Errors
/// If the database fails.
pub async fn vcard_changed(
    storage: &dyn Storage,
    account: &BareJid,
    id: AccountId,
) -> Result<(), Error> {
    match storage.search_is_listed(id).await? {
        Some(_) => index(storage, account, id, None).await,
        None => Ok(()),
    }
}

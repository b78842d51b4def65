//! A display name that an administrator or a source assigns is an identity: nobody else may choose it, or one that looks the same.
//! Its holder cannot show another name either, except her user name.
//!
//! Two accounts can still be assigned the same name. A name that a user chose is not protected.
//!
//! Names are compared by their *key*, a normalised form without case and invisible characters, in which look-alike characters
//! are the same. A profile is stored with the key of its assigned name, or with an empty key if its user chose the name.

use std::collections::HashMap;
use std::slice;
use std::time::Duration;

use eider_base::errors::storage_error;
use eider_base::retry;
use eider_storage::{AccountId, AssignedName, Error, Profile, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::plain_mentions::is_unspaced;
use eider_xmpp::stanza::{Child, Stanza};
use eider_xmpp::{nick, ns};

use super::cache::CachedAccount;

/// The most names in one profile. Each costs a query.
const NAMES_MAX: usize = 32;
/// The most characters of a key that are stored. Normalisation can make a name too long for an index.
const KEY_CHARACTERS: usize = 400;
const CLASSIFY_BATCH: u32 = 100;
const CLASSIFY_RETRY_DELAY: Duration = Duration::from_secs(60);

/// The stored key of a name, which is empty if the name is invisible. Spaces do not count in scripts that are written without them.
fn key_of(name: &str) -> String {
    let mut key = String::new();
    for word in nick::key(name).unwrap_or_default().split(' ') {
        if !key.is_empty() && !key.ends_with(is_unspaced) && !word.starts_with(is_unspaced) {
            key.push(' ');
        }
        key.push_str(word);
    }
    key.chars().take(KEY_CHARACTERS).collect()
}

/// The name in a profile, if it is assigned.
pub fn assigned_in(profile: &Profile) -> Option<&str> {
    profile.name.as_deref().filter(|_| !profile.is_name_chosen)
}

/// The words of a name's key, sorted, because the order of given and family names depends on the language.
fn words_of(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for c in nick::fold(name).chars() {
        if is_unspaced(c) {
            spaced.extend([' ', c, ' ']);
        } else {
            spaced.push(c);
        }
    }
    let mut words: Vec<String> = spaced.split_whitespace().map(str::to_owned).collect();
    words.sort_unstable();
    words
}

/// Whether the holder of an `assigned` name may show `name`. It must be that name or her user name, or be empty. Rooms tell
/// namesakes apart by a number or the user name in brackets.
pub fn is_own(assigned: &str, account: &BareJid, name: &str) -> bool {
    let user = account.localpart().unwrap_or_default();
    if name == assigned || name == user {
        return true;
    }

    let parts = name
        .strip_suffix(')')
        .and_then(|rest| rest.rsplit_once(" ("));
    let base = match parts {
        Some((base, added)) if added == user || added.parse::<u8>().is_ok() => base,
        _ => name,
    };
    let own = [words_of(assigned), words_of(user)];
    let words = words_of(name);
    words.is_empty() || own.contains(&words) || own.contains(&words_of(base))
}

impl CachedAccount {
    /// Whether the account may show this name. Without an assigned name, that is any.
    pub fn may_show(&self, name: &str) -> bool {
        let assigned = self.assigned_name.as_deref();
        assigned.is_none_or(|assigned| is_own(assigned, self.bare(), name))
    }

    /// Whether a part of the account's message or presence is a nickname (XEP-0172 §4) that it may not show.
    pub(crate) fn is_other_nick(&self, child: &Child<'_>) -> bool {
        child.is("nick", ns::NICK) && !self.may_show(&child.element().text())
    }
}

/// Removes the names from an account's vCard that differ from its `assigned` one.
pub fn remove_other_names(card: &mut Element, assigned: &str, account: &BareJid) {
    card.retain_children(|field| {
        let names = names_in_field(field);
        names.iter().all(|name| is_own(assigned, account, name))
    });
}

/// Stores a profile, with the key by which its name is found if it is assigned.
///
/// # Errors
/// If the database fails.
pub async fn store_profile(
    storage: &dyn Storage,
    id: AccountId,
    profile: &Profile,
) -> Result<(), Error> {
    let key = assigned_in(profile).map(key_of).unwrap_or_default();
    storage.profile_put(id, profile, &key).await
}

/// The accounts, on any host, that have been assigned this name or one that looks the same.
///
/// # Errors
/// If the database fails.
pub async fn holders(storage: &dyn Storage, name: &str) -> Result<Vec<BareJid>, Error> {
    let key = key_of(name);
    if key.is_empty() {
        return Ok(Vec::new());
    }
    let rows = storage.profile_assigned(slice::from_ref(&key)).await?;
    Ok(holders_among(&rows, &key))
}

/// The [`holders`] of several names, from one query. It has no entries if the names have too many holders for that.
///
/// # Errors
/// If the database fails.
pub async fn holders_by_name(
    storage: &dyn Storage,
    names: &[String],
) -> Result<HashMap<String, Vec<BareJid>>, Error> {
    let keys = names.iter().map(|name| key_of(name));
    let (keys, names): (Vec<String>, Vec<&String>) =
        keys.zip(names).filter(|(key, _)| !key.is_empty()).unzip();
    let rows = storage.profile_assigned(&keys).await?;
    if rows.len() == AssignedName::ROWS_MAX {
        return Ok(HashMap::new());
    }
    let holders = keys.iter().map(|key| holders_among(&rows, key));
    Ok(names.into_iter().cloned().zip(holders).collect())
}

fn holders_among(rows: &[AssignedName], key: &str) -> Vec<BareJid> {
    rows.iter()
        .filter(|row| row.key == key)
        .filter_map(|row| BareJid::parse(&row.holder).ok())
        .collect()
}

/// Whether a name is assigned to an account of `host`, and not also to `chooser`.
///
/// # Errors
/// If the database fails.
pub async fn is_taken(
    storage: &dyn Storage,
    host: &str,
    chooser: Option<&BareJid>,
    name: &str,
) -> Result<bool, Error> {
    let holders = holders(storage, name).await?;
    Ok(holders.iter().any(|holder| holder.domain() == host)
        && chooser.is_none_or(|own| !holders.contains(own)))
}

/// The names in a vCard (XEP-0054), a vCard4 (XEP-0292) or a nickname (XEP-0172).
pub fn names_in(payload: &Element) -> Vec<String> {
    if payload.is("nick", ns::NICK) {
        return vec![payload.text()];
    }
    payload.children().flat_map(names_in_field).collect()
}

fn names_in_field(field: &Element) -> Vec<String> {
    let part = |name: &str| {
        let found = field
            .children()
            .find(|part| part.name().eq_ignore_ascii_case(name));
        found.map(Element::text)
    };
    match field.name() {
        "FN" | "NICKNAME" => vec![field.text()],
        "fn" | "nickname" => field.children().map(Element::text).collect(),
        "N" | "n" => {
            // Clients order the parts by their language.
            let orders = [
                ["prefix", "given", "family", "surname"],
                ["prefix", "family", "surname", "given"],
            ];
            let join =
                |order: [&str; 4]| Vec::from_iter(order.into_iter().filter_map(part)).join(" ");
            let mut names = orders.map(join).to_vec();
            // A profile also shows the other parts, such as a middle name or a suffix.
            names.push(Vec::from_iter(field.children().map(Element::text)).join(" "));
            names
        }
        _ => Vec::new(),
    }
}

/// Checks the names that a user publishes about herself. The names in `kept` are hers already, so she may publish them again.
///
/// # Errors
/// `conflict` if a name is assigned to somebody else on her host.
pub async fn check_chosen(
    storage: &dyn Storage,
    account: &BareJid,
    names: &[String],
    kept: &[String],
) -> Result<(), StanzaError> {
    if names.len() > NAMES_MAX {
        let text = format!("a profile can have at most {NAMES_MAX} names");
        return Err(StanzaError::new(StanzaCondition::NotAcceptable).text(text));
    }
    for name in names.iter().filter(|name| !kept.contains(name)) {
        // With these characters, a name that is written backwards would be shown forwards.
        if name.contains(['\u{202d}', '\u{202e}']) {
            let text = "a name must not override the direction of text";
            return Err(StanzaError::new(StanzaCondition::NotAcceptable).text(text));
        }
        let is_taken = is_taken(storage, account.domain(), Some(account), name).await;
        if is_taken.map_err(|error| storage_error(&error))? {
            let text =
                "this name, or a similar one, is assigned to another user; choose a different one";
            return Err(StanzaError::new(StanzaCondition::Conflict).text(text));
        }
    }
    Ok(())
}

/// Removes the nicknames (XEP-0172 §4.1) from a user's contact request if one is not hers to choose. The request stays valid.
pub(crate) async fn without_taken_nick(
    storage: &dyn Storage,
    sender: &BareJid,
    request: &Stanza,
) -> Result<Stanza, StanzaError> {
    let is_nick = |child: &Child<'_>| child.is("nick", ns::NICK);
    let names: Vec<String> = request
        .children()
        .filter(is_nick)
        .map(|nick| nick.element().text())
        .collect();
    match check_chosen(storage, sender, &names, &[]).await {
        Ok(()) => Ok(request.clone()),
        // The database has failed, so it is unknown whether the names are allowed.
        Err(error) if error.kind == ErrorType::Wait => Err(error),
        Err(_) => Ok(request.rewrite().strip(&is_nick).build()),
    }
}

/// Decides whether the names that version 0.2 has stored were assigned or chosen.
pub async fn classify_old_names(storage: &dyn Storage) {
    while let Err(error) = classify_all(storage).await
        && retry::should_retry("classify old display names", &error)
    {
        tracing::debug!(%error, "cannot classify the display names of an older version");
        tokio::time::sleep(CLASSIFY_RETRY_DELAY).await;
    }
}

async fn classify_all(storage: &dyn Storage) -> Result<(), Error> {
    loop {
        let batch = storage.profile_unclassified(CLASSIFY_BATCH).await?;
        for old in &batch {
            // Version 0.2 did not record who set a name. A user who created her own account has probably chosen it.
            let assigned = old.name.as_deref().filter(|_| !old.is_self_registered);
            let key = assigned.map(key_of).unwrap_or_default();
            storage.profile_classify(old, &key).await?;
        }
        if batch.len() < CLASSIFY_BATCH as usize {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_holder_of_a_name_may_show_only_that_and_her_user_name() {
        let account = BareJid::parse("s1001@example.org").expect("a JID");
        for own in [
            "anna berg",
            "Berg Anna",
            "Anna Berg (2)",
            "Anna Berg (s1001)",
            "S1001",
            "",
        ] {
            assert!(is_own("Anna Berg", &account, own), "{own}");
        }
        for other in ["Mrs Berg", "Anna", "Anna Berg (teacher)", "Mrs Berg (2)"] {
            assert!(!is_own("Anna Berg", &account, other), "{other}");
        }
        assert!(is_own("王芳", &account, "芳 王") && !is_own("王芳", &account, "王老师"));
        assert!(is_own("Ben (5)", &account, "ben (5) (2)"));
    }
}

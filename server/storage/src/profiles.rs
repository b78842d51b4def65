//! Profiles, which administrators and account sources give to accounts, and the search for accounts by the words of their names.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use unicode_normalization::UnicodeNormalization;

use crate::codec::encode_strings;
use crate::{AccountFilter, AccountId, Error};

/// The most entries that a search reads from each of its two indexes.
const CANDIDATES_MAX: u32 = 10_000;
const WORDS_MAX: usize = 16;
/// Characters that Unicode does not decompose, with their usual replacements.
const SPECIAL_LETTERS: [(char, &str); 8] = [
    ('ß', "ss"),
    ('ı', "i"),
    ('ø', "o"),
    ('ł', "l"),
    ('đ', "d"),
    ('æ', "ae"),
    ('œ', "oe"),
    ('’', "'"),
];

/// An account's display name and details. Unlike its own vCard, they are not public.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    pub name: Option<String>,
    /// Whether the user chose the name. Otherwise an administrator or a source assigned it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_name_chosen: bool,
    pub email: Option<String>,
    pub phone: Option<String>,
    pub photo: Option<Vec<u8>>,
}

/// The part of a profile that a list of accounts shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProfileSummary {
    pub account: AccountId,
    pub name: Option<String>,
    /// Whether the profile or the vCard has a photo.
    pub has_photo: bool,
}

/// A name that an older version stored without saying whether it was assigned or chosen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnclassifiedName {
    pub account: AccountId,
    pub name: Option<String>,
    /// Whether the user created the account, and so has probably chosen the name.
    pub is_self_registered: bool,
}

#[async_trait]
pub trait Profiles {
    /// The profile, which is empty if none was stored.
    async fn profile_get(&self, account: AccountId) -> Result<Profile, Error>;

    /// Replaces the profile, and makes the account [due](crate::Groups::group_due). `name_key` is the key under which
    /// [`Profiles::profile_assigned`] finds it, and is empty unless it has an assigned name.
    async fn profile_put(
        &self,
        account: AccountId,
        profile: &Profile,
        name_key: &str,
    ) -> Result<(), Error>;

    /// The bare JIDs of up to 10,000 accounts, on any host, whose assigned name has this key. The key must not be empty.
    async fn profile_assigned(&self, name_key: &str) -> Result<Vec<String>, Error>;

    /// Some of the profiles that have no name key yet.
    async fn profile_unclassified(&self, limit: u32) -> Result<Vec<UnclassifiedName>, Error>;

    /// Stores the key of such a profile, unless its name has changed meanwhile.
    async fn profile_classify(&self, name: &UnclassifiedName, name_key: &str) -> Result<(), Error>;

    /// Records which name and photo have been published.
    async fn profile_published(&self, account: AccountId, published: &str) -> Result<(), Error>;

    /// The summaries of those accounts that exist, in any order.
    async fn profile_summaries(&self, accounts: &[AccountId])
    -> Result<Vec<ProfileSummary>, Error>;

    /// Finds accounts in which each word of `text` is a prefix of the localpart or of a word of the display name. Returns their
    /// localparts after `after`, in order. The result can be incomplete if the longest word matches over 10,000 accounts.
    async fn profile_search(
        &self,
        host: &str,
        text: &str,
        after: &str,
        filter: &AccountFilter,
        limit: u32,
    ) -> Result<Vec<String>, Error>;
}

// The statements of both engines. SQLite needs `?` in place of `$`.

pub(crate) const GET: &str =
    "SELECT name, email, phone, photo, coalesce(name IS NOT NULL AND name_key = '', false)
    FROM profile WHERE account = $1";
pub(crate) const PUT: &str = "INSERT INTO profile (account, name, email, phone, photo, words)
    SELECT id, $2, $3, $4, $5, $6 FROM account WHERE id = $1
    ON CONFLICT (account) DO UPDATE SET name = $2, email = $3, phone = $4, photo = $5, words = $6";
/// Follows [`PUT`], whose trigger clears the key of a changed name.
pub(crate) const PUT_KEY: &str = "UPDATE profile SET name_key = $2 WHERE account = $1";
pub(crate) const ASSIGNED: &str =
    "SELECT a.localpart || '@' || a.host FROM profile p JOIN account a ON a.id = p.account
    WHERE p.name_key = $1 LIMIT 10000";
pub(crate) const UNCLASSIFIED: &str =
    "SELECT p.account, p.name, a.source = 0 AND a.new_since IS NOT NULL
    FROM profile p JOIN account a ON a.id = p.account WHERE p.name_key IS NULL LIMIT $1";
pub(crate) const CLASSIFY: &str = "UPDATE profile SET name_key = $2 WHERE account = $1 AND name_key IS NULL AND coalesce(name, '') = $3";
pub(crate) const PUBLISHED: &str = "UPDATE profile SET published = $2 WHERE account = $1";
/// Each engine appends its test for membership in a list.
pub(crate) const SUMMARIES: &str =
    "SELECT a.id, p.name, p.photo IS NOT NULL OR coalesce(v.photo_hash, '') <> '' FROM account a
    LEFT JOIN profile p ON p.account = a.id LEFT JOIN vcard v ON v.account = a.id WHERE a.id";

fn words(text: &str) -> Vec<String> {
    let text = text.to_lowercase();
    let words = text.split(|c: char| c.is_whitespace() || c.is_control() || "._-,()\"".contains(c));
    words
        .filter(|word| !word.is_empty())
        .take(WORDS_MAX)
        .map(str::to_owned)
        .collect()
}

/// Removes the accents from a lower-case word, and replaces its special letters.
fn unaccented(word: &str) -> String {
    let is_accent = |letter: &char| ('\u{300}'..='\u{36f}').contains(letter);
    let word: String = word.nfd().filter(|c| !is_accent(c)).nfc().collect();
    let replace = |word: String, (letter, plain): &(char, &str)| word.replace(*letter, plain);
    SPECIAL_LETTERS.iter().fold(word, replace)
}

/// The value of the column `words`: each word of the name, with and without accents, and its parts after any apostrophe.
pub(crate) fn words_of(profile: &Profile) -> String {
    let mut all = Vec::new();
    for word in words(profile.name.as_deref().unwrap_or_default()) {
        let plain = unaccented(&word);
        for spelling in [word, plain] {
            all.extend(spelling.split(['\'', '’']).skip(1).map(str::to_owned));
            all.push(spelling);
        }
    }
    all.sort_unstable();
    all.dedup();
    encode_strings(&all)
}

/// The query of [`Profiles::profile_search`], and its parameters `$3` to `$6`. `$1` is the host, `$2` is `after`, and `$7` is the
/// limit. `each` is the engine's table function for the JSON list `$5`, and `find` its function that locates a substring.
pub(crate) fn search_query(
    text: &str,
    filter: &AccountFilter,
    each: &str,
    find: &str,
) -> (String, [String; 4]) {
    let words = words(text);
    let first = words
        .iter()
        .max_by_key(|word| word.len())
        .cloned()
        .unwrap_or_default();
    let (last, conditions) = (format!("{first}{}", char::MAX), filter.conditions());
    let sql = format!(
        "SELECT localpart FROM account a WHERE a.id IN (
         SELECT account FROM (SELECT account FROM account_word WHERE host = $1 AND word >= $3 AND word < $4
                              ORDER BY word LIMIT {CANDIDATES_MAX}) w
         UNION SELECT id FROM (SELECT id FROM account WHERE host = $1 AND localpart >= $3 AND localpart < $4
                               ORDER BY localpart LIMIT {CANDIDATES_MAX}) n)
         AND localpart > $2 AND {find}(localpart, $6) > 0{conditions}
         AND NOT EXISTS (SELECT 1 FROM {each} t WHERE {find}(a.localpart, t.value) <> 1
         AND NOT EXISTS (SELECT 1 FROM account_word o WHERE o.account = a.id AND {find}(o.word, t.value) = 1))
         ORDER BY localpart LIMIT $7"
    );
    (
        sql,
        [
            first,
            last,
            encode_strings(&words),
            filter.search.clone().unwrap_or_default(),
        ],
    )
}

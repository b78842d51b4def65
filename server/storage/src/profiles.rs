//! Profiles, which administrators and account sources give to accounts, and the search for accounts by the words of their names.
//!
//! A display name is *assigned* unless the user has chosen it. The column `name_key` is the same for assigned names that look
//! alike. It is empty for other profiles, and NULL if an older version stored the name.
//!
//! A chosen name can be *restricted*, which a key of `meta` records. That key counts only while the profile has a chosen name.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::codec::encode_strings;
use crate::folding::{fold, name_spellings};
use crate::groups::MARK_ACCOUNT;
use crate::revocations::record_profile;
use crate::sql::{Dialect, Sql, Statement, Transaction, Workload, statement};
use crate::words::is_unspaced;
use crate::{AccountFilter, AccountId, Error};

/// The most entries that a search reads from each of its two indexes.
const CANDIDATES_MAX: u32 = 10_000;
const WORDS_MAX: usize = 16;

/// The [`restricted_name_key`] of the account `a`.
const RESTRICTED_KEY: &str = "'name/' || a.host || '/restricted/' || a.id";

/// The key of `meta` which says that the chosen name of this account is restricted.
pub fn restricted_name_key(host: &str, id: AccountId) -> String {
    format!("name/{host}/restricted/{}", id.0)
}

/// The condition that the name in the profile `p` of the account `a` is restricted.
fn is_restricted() -> String {
    format!(
        "(coalesce(p.name IS NOT NULL AND p.name_key = '', false) AND EXISTS (SELECT 1 FROM meta m WHERE m.key = {RESTRICTED_KEY}))"
    )
}

/// Records whether the account's chosen name is restricted.
fn put_restriction(account: AccountId, is_restricted: bool) -> Statement {
    if is_restricted {
        let sql = format!(
            "INSERT INTO meta (key, value) SELECT {RESTRICTED_KEY}, $2 FROM account a WHERE a.id = $1 ON CONFLICT DO NOTHING"
        );
        statement!(sql, account, "1".as_bytes())
    } else {
        let sql = format!(
            "DELETE FROM meta WHERE key = (SELECT {RESTRICTED_KEY} FROM account a WHERE a.id = $1)"
        );
        statement!(sql, account)
    }
}

/// An account's display name and details. Unlike its own vCard, they are not public.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    pub name: Option<String>,
    /// Whether the user chose the name. Otherwise an administrator or a source assigned it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_name_chosen: bool,
    /// Whether the chosen name is only for contacts and fellow members, and not for all accounts of the host.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_name_restricted: bool,
    pub email: Option<String>,
    pub phone: Option<String>,
    pub photo: Option<Vec<u8>>,
    /// The address of a picture that a backend hosts. The server never fetches it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub picture_url: Option<String>,
}

/// The part of a profile that a list of accounts shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProfileSummary {
    pub account: AccountId,
    pub name: Option<String>,
    /// Whether the profile or the vCard has a photo.
    pub has_photo: bool,
}

/// The names that are stored for an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredName {
    /// A bare JID.
    pub address: String,
    /// The name in the viewer's roster.
    pub in_roster: Option<String>,
    /// The name in the profile, if the address is an account.
    pub in_profile: Option<String>,
    /// Whether that name is restricted, and the viewer is neither its owner nor has a subscription in the owner's roster.
    pub is_restricted: bool,
    /// Whether the viewer and the owner of a restricted name have an affiliation or a subscription in the same room.
    pub shares_room: bool,
    /// The picture in that profile.
    pub picture_url: Option<String>,
    /// Whether that account has a block list or privacy lists.
    pub has_lists: bool,
    pub has_vcard: bool,
    /// The configuration, if the address is a room.
    pub room_config: Option<Vec<u8>>,
}

/// The key of an assigned name, and one account that has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignedName {
    pub key: String,
    /// The account's bare JID.
    pub holder: String,
}

impl AssignedName {
    /// The most that one query returns.
    pub const ROWS_MAX: usize = 10_000;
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
pub trait Profiles: Sql {
    /// The profile, which is empty if none was stored.
    async fn profile_get(&self, account: AccountId) -> Result<Profile, Error> {
        let sql = format!(
            "SELECT p.name, p.email, p.phone, p.photo, coalesce(p.name IS NOT NULL AND p.name_key = '', false), p.picture_url, {}
             FROM profile p JOIN account a ON a.id = p.account WHERE p.account = $1",
            is_restricted()
        );
        let found = self.select(statement!(sql, account)).await?.first(|row| {
            Ok(Profile {
                name: row.get(0)?,
                email: row.get(1)?,
                phone: row.get(2)?,
                photo: row.get(3)?,
                is_name_chosen: row.get(4)?,
                picture_url: row.get(5)?,
                is_name_restricted: row.get(6)?,
            })
        })?;
        Ok(found.unwrap_or_default())
    }

    /// Replaces the profile, and makes the account [due](crate::Groups::group_due). `name_key` is the key under which
    /// [`Profiles::profile_assigned`] finds it, and is empty unless it has an assigned name.
    async fn profile_put(
        &self,
        account: AccountId,
        profile: &Profile,
        name_key: &str,
    ) -> Result<(), Error> {
        let sql = "INSERT INTO profile (account, name, email, phone, photo, words, picture_url)
                   SELECT id, $2, $3, $4, $5, $6, $7 FROM account WHERE id = $1
                   ON CONFLICT (account) DO UPDATE SET name = $2, email = $3, phone = $4, photo = $5, words = $6, picture_url = $7";
        let put = statement!(
            sql,
            account,
            profile.name,
            profile.email,
            profile.phone,
            profile.photo,
            words_of(profile),
            profile.picture_url
        );
        // A trigger clears the key of a changed name, so the key is written afterwards.
        let sql = "UPDATE profile SET name_key = $2 WHERE account = $1";
        let put_key = statement!(sql, account, name_key);
        // `MARK_ACCOUNT` makes the account due.
        let mark = statement!(MARK_ACCOUNT, account);
        let cleared = record_profile(self.dialect(), account, profile);
        let mut statements = vec![cleared, put, put_key, mark];
        if profile.is_name_chosen {
            statements.push(put_restriction(account, profile.is_name_restricted));
        }
        self.transact(Transaction::of(statements)).await.map(drop)
    }

    /// Up to [`AssignedName::ROWS_MAX`] accounts, on any host, whose assigned name has one of these keys. No key may be empty.
    async fn profile_assigned(&self, name_keys: &[String]) -> Result<Vec<AssignedName>, Error> {
        // Most keys are empty, so SQLite's statistics say that the index is of little use.
        let index = match self.dialect() {
            Dialect::Sqlite => "INDEXED BY profile_name_key",
            Dialect::Postgres => "",
        };
        let sql = format!(
            "SELECT p.name_key, a.localpart || '@' || a.host FROM profile p {index} CROSS JOIN account a
             WHERE p.name_key {} AND a.id = p.account LIMIT {}",
            self.dialect().is_among("$1"),
            AssignedName::ROWS_MAX,
        );
        self.select(statement!(sql, name_keys)).await?.all(|row| {
            Ok(AssignedName {
                key: row.get(0)?,
                holder: row.get(1)?,
            })
        })
    }

    /// Some of the profiles that have no name key yet.
    async fn profile_unclassified(&self, limit: u32) -> Result<Vec<UnclassifiedName>, Error> {
        // An account counts as self-registered if its password is Eider's own (source 0) and spam limits apply (`new_since`).
        let sql = "SELECT p.account, p.name, a.source = 0 AND a.new_since IS NOT NULL
                   FROM profile p JOIN account a ON a.id = p.account WHERE p.name_key IS NULL LIMIT $1";
        self.select(statement!(sql, limit)).await?.all(|row| {
            Ok(UnclassifiedName {
                account: row.get(0)?,
                name: row.get(1)?,
                is_self_registered: row.get(2)?,
            })
        })
    }

    /// Stores the key of such a profile, unless its name has changed meanwhile.
    async fn profile_classify(&self, name: &UnclassifiedName, name_key: &str) -> Result<(), Error> {
        let sql = "UPDATE profile SET name_key = $2 WHERE account = $1 AND name_key IS NULL AND coalesce(name, '') = $3";
        let text = name.name.as_deref().unwrap_or_default();
        let update = statement!(sql, name.account, name_key, text);
        self.execute(update).await.map(drop)
    }

    /// Records which name and photo the account's contacts were last sent through PEP. `published` has the form
    /// `PHOTO_HASH/NAME`.
    async fn profile_published(&self, account: AccountId, published: &str) -> Result<(), Error> {
        let sql = "UPDATE profile SET published = $2 WHERE account = $1";
        let update = statement!(sql, account, published);
        self.execute(update).await.map(drop)
    }

    /// The summaries of those accounts that exist, in any order.
    async fn profile_summaries(
        &self,
        accounts: &[AccountId],
    ) -> Result<Vec<ProfileSummary>, Error> {
        let is_listed = self.dialect().is_among("$1");
        let sql = format!(
            "SELECT a.id, p.name, p.photo IS NOT NULL OR coalesce(v.photo_hash, '') <> '' FROM account a
             LEFT JOIN profile p ON p.account = a.id LEFT JOIN vcard v ON v.account = a.id WHERE a.id {is_listed}"
        );
        self.select(statement!(sql, accounts)).await?.all(|row| {
            Ok(ProfileSummary {
                account: row.get(0)?,
                name: row.get(1)?,
                has_photo: row.get(2)?,
            })
        })
    }

    /// The stored names of each of these bare JIDs, in any order. Without a `viewer`, no roster is read.
    async fn profile_names(
        &self,
        viewer: Option<AccountId>,
        addresses: &[String],
    ) -> Result<Vec<StoredName>, Error> {
        let items = self.dialect().items("$2");
        let at = format!("{}(item.value, '@')", self.dialect().find());
        let localpart = format!("substr(item.value, 0, {at})");
        let domain = format!("substr(item.value, {at} + 1)");
        let is_restricted = is_restricted();
        let viewer_jid = "(SELECT me.localpart || '@' || me.host FROM account me WHERE me.id = $1)";
        // The subscriptions `from` and `both` are stored as 2 and 3.
        let sql = format!(
            "SELECT item.value, c.name, p.name, coalesce(a.blocked <> '[]' OR a.privacy_lists IS NOT NULL, false), r.config,
                    v.account IS NOT NULL, p.picture_url,
                    CASE WHEN {is_restricted} THEN NOT coalesce(a.id = $1, false) AND NOT EXISTS (SELECT 1 FROM roster o
                        WHERE o.account = a.id AND o.jid = {viewer_jid} AND o.subscription >= 2) ELSE false END,
                    CASE WHEN {is_restricted} THEN EXISTS (SELECT 1 FROM room_affiliation x JOIN room_affiliation y
                        ON y.room = x.room WHERE x.jid = item.value AND y.jid = {viewer_jid}) ELSE false END
             FROM {items}
             LEFT JOIN roster c ON c.account = $1 AND c.jid = item.value
             LEFT JOIN account a ON a.host = {domain} AND a.localpart = {localpart}
             LEFT JOIN profile p ON p.account = a.id
             LEFT JOIN vcard v ON v.account = a.id
             LEFT JOIN room r ON r.service = {domain} AND r.name = {localpart}"
        );
        let rows = self.select(statement!(sql, viewer, addresses)).await?;
        rows.all(|row| {
            Ok(StoredName {
                address: row.get(0)?,
                in_roster: row.get(1)?,
                in_profile: row.get(2)?,
                has_lists: row.get(3)?,
                room_config: row.get(4)?,
                has_vcard: row.get(5)?,
                picture_url: row.get(6)?,
                is_restricted: row.get(7)?,
                shares_room: row.get(8)?,
            })
        })
    }

    /// Finds accounts in which each word of `text` is a prefix of the localpart or of a word of the display name. Returns their
    /// localparts after `after`, in order. The result can be incomplete if the longest word matches over 10,000 accounts.
    ///
    /// A word in a script without spaces, such as Chinese, can be any part of a name. With only such words, the search reads all
    /// index entries of the host.
    async fn profile_search(
        &self,
        host: &str,
        text: &str,
        after: &str,
        filter: &AccountFilter,
        limit: u32,
    ) -> Result<Vec<String>, Error> {
        let mut found = Vec::new();
        for spelling in name_spellings(text) {
            found.extend(
                self.profile_search_as_spelt(host, &spelling, after, filter, limit)
                    .await?,
            );
        }
        found.sort_unstable();
        found.dedup();
        found.truncate(limit as usize);
        Ok(found)
    }

    /// Like [`Profiles::profile_search`], but does not fold the text.
    async fn profile_search_as_spelt(
        &self,
        host: &str,
        text: &str,
        after: &str,
        filter: &AccountFilter,
        limit: u32,
    ) -> Result<Vec<String>, Error> {
        let (infixes, prefixes): (Vec<String>, Vec<String>) = words(text)
            .into_iter()
            .partition(|word| word.contains(is_unspaced));
        // The longest prefix is the most selective, so it gives the range of index entries to read.
        let longest = prefixes.iter().max_by_key(|word| word.len());
        let range_start = longest.map_or("", String::as_str);
        let range_end = format!("{range_start}{}", char::MAX);
        let all_prefixes = encode_strings(&prefixes);
        let localpart_filter = filter.search.as_deref().unwrap_or_default();
        let sql = search_query(self.dialect(), filter);
        // Without a prefix, that range is the whole host, and the first infix selects the candidates.
        let scanned = infixes.first().filter(|_| prefixes.is_empty());
        let infix = scanned.map_or("", String::as_str);
        let all_infixes = encode_strings(&infixes);
        let query = statement!(
            sql,
            host,
            after,
            range_start,
            range_end,
            all_prefixes,
            localpart_filter,
            limit,
            infix,
            all_infixes
        );
        let rows = match scanned {
            Some(_) => self.select_as(Workload::Slow, query).await?,
            None => self.select(query).await?,
        };
        rows.all(|row| row.get(0))
    }
}

impl<T: Sql> Profiles for T {}

fn words(text: &str) -> Vec<String> {
    let text = text.to_lowercase();
    let words = text.split(|c: char| c.is_whitespace() || c.is_control() || "._-,()\"".contains(c));
    words
        .filter(|word| !word.is_empty())
        .take(WORDS_MAX)
        .map(str::to_owned)
        .collect()
}

/// The value of the column `words`: each word of the name, in lower case and folded, and its parts after any apostrophe.
fn words_of(profile: &Profile) -> String {
    let mut all = Vec::new();
    for word in words(profile.name.as_deref().unwrap_or_default()) {
        let plain = fold(&word);
        for spelling in [word, plain] {
            all.extend(spelling.split(['\'', '’']).skip(1).map(str::to_owned));
            all.push(spelling);
        }
    }
    all.sort_unstable();
    all.dedup();
    encode_strings(&all)
}

/// The query of [`Profiles::profile_search`]. It takes candidates from two indexes: the localparts, and `account_word`, which
/// triggers fill with the words of localparts and display names. Both are searched from `$3` to `$4`, for entries that contain
/// `$8`. A candidate must then match all prefixes and all infixes, which are in the JSON arrays `$5` and `$9`.
fn search_query(dialect: Dialect, filter: &AccountFilter) -> String {
    let each = dialect.json_items("$5");
    let each_infix = dialect.json_items("$9");
    let find = dialect.find();
    let conditions = filter.conditions();
    format!(
        "SELECT localpart FROM account a WHERE a.id IN (
         SELECT account FROM (SELECT account FROM account_word WHERE host = $1 AND word >= $3 AND word < $4
                              AND {find}(word, $8) > 0 ORDER BY word LIMIT {CANDIDATES_MAX}) w
         UNION SELECT id FROM (SELECT id FROM account WHERE host = $1 AND localpart >= $3 AND localpart < $4
                               AND {find}(localpart, $8) > 0 ORDER BY localpart LIMIT {CANDIDATES_MAX}) n)
         AND localpart > $2 AND {find}(localpart, $6) > 0{conditions}
         AND NOT EXISTS (SELECT 1 FROM {each} t WHERE {find}(a.localpart, t.value) <> 1
         AND NOT EXISTS (SELECT 1 FROM account_word o WHERE o.account = a.id AND {find}(o.word, t.value) = 1))
         AND NOT EXISTS (SELECT 1 FROM {each_infix} t WHERE {find}(a.localpart, t.value) = 0
         AND NOT EXISTS (SELECT 1 FROM account_word o WHERE o.account = a.id AND {find}(o.word, t.value) > 0))
         ORDER BY localpart LIMIT $7"
    )
}

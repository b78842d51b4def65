//! Profiles on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::sql::numbered;
use super::{Sqlite, all, execute, optional};
use crate::groups::MARK_ACCOUNT;
use crate::profiles::{
    ASSIGNED, CLASSIFY, GET, PUBLISHED, PUT, PUT_KEY, SUMMARIES, UNCLASSIFIED, search_query,
    words_of,
};
use crate::{AccountFilter, AccountId, Error, Profile, ProfileSummary, Profiles, UnclassifiedName};

#[async_trait]
impl Profiles for Sqlite {
    async fn profile_get(&self, account: AccountId) -> Result<Profile, Error> {
        let found = self.read(move |c| {
            optional(c, &numbered(GET), [account.0], |row| {
                Ok(Profile {
                    name: row.get(0)?,
                    email: row.get(1)?,
                    phone: row.get(2)?,
                    photo: row.get(3)?,
                    is_name_chosen: row.get(4)?,
                })
            })
        });
        Ok(found.await?.unwrap_or_default())
    }

    async fn profile_put(
        &self,
        account: AccountId,
        profile: &Profile,
        name_key: &str,
    ) -> Result<(), Error> {
        let (new, words) = (profile.clone(), words_of(profile));
        let name_key = name_key.to_owned();
        self.write(move |c| {
            let values = params![account.0, new.name, new.email, new.phone, new.photo, words];
            execute(c, &numbered(PUT), values)?;
            execute(c, &numbered(PUT_KEY), params![account.0, name_key])?;
            execute(c, &numbered(MARK_ACCOUNT), [account.0]).map(drop)
        })
        .await
    }

    async fn profile_assigned(&self, name_key: &str) -> Result<Vec<String>, Error> {
        let name_key = name_key.to_owned();
        self.read(move |c| all(c, &numbered(ASSIGNED), [name_key], |row| row.get(0)))
            .await
    }

    async fn profile_unclassified(&self, limit: u32) -> Result<Vec<UnclassifiedName>, Error> {
        self.read(move |c| {
            all(c, &numbered(UNCLASSIFIED), [limit], |row| {
                Ok(UnclassifiedName {
                    account: AccountId(row.get(0)?),
                    name: row.get(1)?,
                    is_self_registered: row.get(2)?,
                })
            })
        })
        .await
    }

    async fn profile_classify(&self, name: &UnclassifiedName, name_key: &str) -> Result<(), Error> {
        let (account, name_key) = (name.account.0, name_key.to_owned());
        let name = name.name.clone().unwrap_or_default();
        self.write(move |c| {
            execute(c, &numbered(CLASSIFY), params![account, name_key, name]).map(drop)
        })
        .await
    }

    async fn profile_published(&self, account: AccountId, published: &str) -> Result<(), Error> {
        let (sql, published) = (numbered(PUBLISHED), published.to_owned());
        self.write(move |c| execute(c, &sql, params![account.0, published]).map(drop))
            .await
    }

    async fn profile_summaries(
        &self,
        accounts: &[AccountId],
    ) -> Result<Vec<ProfileSummary>, Error> {
        let ids = serde_json::Value::from_iter(accounts.iter().map(|id| id.0)).to_string();
        let sql = format!("{SUMMARIES} IN (SELECT value FROM json_each(?1))");
        self.read(move |c| {
            all(c, &sql, [ids], |row| {
                Ok(ProfileSummary {
                    account: AccountId(row.get(0)?),
                    name: row.get(1)?,
                    has_photo: row.get(2)?,
                })
            })
        })
        .await
    }

    async fn profile_search(
        &self,
        host: &str,
        text: &str,
        after: &str,
        filter: &AccountFilter,
        limit: u32,
    ) -> Result<Vec<String>, Error> {
        let (sql, [first, last, words, part]) =
            search_query(text, filter, "json_each($5)", "instr");
        let (host, after) = (host.to_owned(), after.to_owned());
        self.read(move |c| {
            let values = params![host, after, first, last, words, part, limit];
            all(c, &numbered(&sql), values, |row| row.get(0))
        })
        .await
    }
}

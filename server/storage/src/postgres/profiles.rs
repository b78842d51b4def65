//! Profiles on PostgreSQL.

use async_trait::async_trait;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::pool::Lease;
use super::{Postgres, get};
use crate::groups::MARK_ACCOUNT;
use crate::profiles::{
    ASSIGNED, CLASSIFY, GET, PUBLISHED, PUT, PUT_KEY, SUMMARIES, UNCLASSIFIED, search_query,
    words_of,
};
use crate::{AccountFilter, AccountId, Error, Profile, ProfileSummary, Profiles, UnclassifiedName};

async fn put(
    lease: &mut Lease,
    account: AccountId,
    profile: &Profile,
    name_key: &str,
) -> Result<(), Error> {
    let statement = sqlx::query(PUT)
        .bind(account.0)
        .bind(&profile.name)
        .bind(&profile.email)
        .bind(&profile.phone)
        .bind(&profile.photo)
        .bind(words_of(profile));
    lease.execute(statement).await?;
    lease
        .execute(sqlx::query(PUT_KEY).bind(account.0).bind(name_key))
        .await?;
    lease
        .execute(sqlx::query(MARK_ACCOUNT).bind(account.0))
        .await
        .map(drop)
}

#[async_trait]
impl Profiles for Postgres {
    async fn profile_get(&self, account: AccountId) -> Result<Profile, Error> {
        let Some(row) = self.optional(sqlx::query(GET).bind(account.0)).await? else {
            return Ok(Profile::default());
        };
        Ok(Profile {
            name: get(&row, 0)?,
            email: get(&row, 1)?,
            phone: get(&row, 2)?,
            photo: get(&row, 3)?,
            is_name_chosen: get(&row, 4)?,
        })
    }

    async fn profile_put(
        &self,
        account: AccountId,
        profile: &Profile,
        name_key: &str,
    ) -> Result<(), Error> {
        let mut lease = self.begin().await?;
        let result = put(&mut lease, account, profile, name_key).await;
        lease.end(result).await
    }

    async fn profile_assigned(&self, name_key: &str) -> Result<Vec<String>, Error> {
        let rows = self.all(sqlx::query(ASSIGNED).bind(name_key)).await?;
        rows.iter().map(|row| get(row, 0)).collect()
    }

    async fn profile_unclassified(&self, limit: u32) -> Result<Vec<UnclassifiedName>, Error> {
        let rows = self
            .all(sqlx::query(UNCLASSIFIED).bind(i64::from(limit)))
            .await?;
        let name = |row: &PgRow| {
            Ok(UnclassifiedName {
                account: AccountId(get(row, 0)?),
                name: get(row, 1)?,
                is_self_registered: get(row, 2)?,
            })
        };
        rows.iter().map(name).collect()
    }

    async fn profile_classify(&self, name: &UnclassifiedName, name_key: &str) -> Result<(), Error> {
        let statement = sqlx::query(CLASSIFY)
            .bind(name.account.0)
            .bind(name_key)
            .bind(name.name.as_deref().unwrap_or_default());
        self.write(statement).await.map(drop)
    }

    async fn profile_published(&self, account: AccountId, published: &str) -> Result<(), Error> {
        self.write(sqlx::query(PUBLISHED).bind(account.0).bind(published))
            .await
            .map(drop)
    }

    async fn profile_summaries(
        &self,
        accounts: &[AccountId],
    ) -> Result<Vec<ProfileSummary>, Error> {
        let ids = Vec::from_iter(accounts.iter().map(|id| id.0));
        let statement = sqlx::query(AssertSqlSafe(format!("{SUMMARIES} = ANY($1)"))).bind(ids);
        let rows = self.all(statement).await?;
        let summary = |row: &PgRow| {
            Ok(ProfileSummary {
                account: AccountId(get(row, 0)?),
                name: get(row, 1)?,
                has_photo: get(row, 2)?,
            })
        };
        rows.iter().map(summary).collect()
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
            search_query(text, filter, "json_array_elements_text($5::json)", "strpos");
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(host)
            .bind(after)
            .bind(first)
            .bind(last)
            .bind(words)
            .bind(part)
            .bind(i64::from(limit));
        let rows = self.all(statement).await?;
        rows.iter().map(|row| get(row, 0)).collect()
    }
}

//! The town's accounts, rosters, rooms and history, written straight into the database.

use std::collections::HashMap;

use anyhow::Result;
use eider_storage::{AccountId, Config, PostgresConfig, RowFlags, Timestamp};
use sqlx::{AssertSqlSafe, Connection, PgConnection};

use crate::fuzz::Random;
use crate::load::scenario::day::history::{MONTH_US, Message, jid, store, store_in_ejabberd};
use crate::load::scenario::space::traffic::text;
use crate::load::scenario::talk::schedule::{Draft, Population};
use crate::load::server::{HOST, Plan, ROOMS, TOWN_GROUP_SIZE, add_accounts};

/// Each person has written one message per month, on average.
const MONTHS: i64 = 6;
/// The duplicate checks read this far back.
const RECENT_US: i64 = 2 * 3_600_000_000;
/// One of this many people has written a message in that time.
const PEOPLE_PER_RECENT_MESSAGE: i64 = 10;
const ROOM_CONFIG: &str =
    r#"{"is_open":true,"persistent":true,"public":false,"members_only":true,"shows_jids":true}"#;

fn message(population: Population, random: &mut Random, at: Timestamp) -> Message {
    let draft = Draft::choose(population, random);
    let from = jid(draft.writer);
    let flags = |outgoing: bool| RowFlags {
        archived: true,
        debt: false,
        outgoing,
    };
    let (attributes, rows, nick) = match draft.contact.map(jid) {
        Some(to) => (
            format!("type='chat' from='{from}/load' to='{to}'"),
            vec![
                (from.clone(), to.clone(), flags(true)),
                (to, from, flags(false)),
            ],
            None,
        ),
        None => {
            let room = population.room(draft.writer);
            let nick = population.nick(draft.writer).to_string();
            (
                format!("type='groupchat' from='{room}/{nick}'"),
                vec![(room, from, flags(false))],
                Some(nick),
            )
        }
    };

    let id = random.number();
    let body = text(random);
    Message {
        at,
        xml: format!(
            "<message xmlns='jabber:client' {attributes} id='{id:x}'><body>{body}</body></message>"
        ),
        text: Some(body),
        rows,
        nick,
    }
}

/// So many evenly spaced times from `start`, before `end`.
fn times(start: i64, end: i64, count: i64) -> impl Iterator<Item = Timestamp> {
    (0..count).map(move |number| Timestamp(start + (end - start) / count * number))
}

/// All messages before `now`, oldest first.
fn history(population: Population, now: Timestamp) -> impl Iterator<Item = Message> {
    let people = i64::from(population.people);
    let recently = now.0 - RECENT_US;
    let old = times(recently - MONTHS * MONTH_US, recently, MONTHS * people);
    let recent = times(recently, now.0, people / PEOPLE_PER_RECENT_MESSAGE);
    let mut random = Random::new(1);
    old.chain(recent)
        .map(move |at| message(population, &mut random, at))
}

async fn execute(database: &mut PgConnection, sql: &str) -> Result<()> {
    sqlx::raw_sql(AssertSqlSafe(sql.to_owned()))
        .execute(database)
        .await?;
    Ok(())
}

/// Does now what autovacuum and the checkpointer would do during a measurement.
async fn finish(mut database: PgConnection) -> Result<()> {
    execute(&mut database, "VACUUM ANALYZE").await?;
    execute(&mut database, "CHECKPOINT").await?;
    Ok(database.close().await?)
}

/// Does now what autovacuum would do within a minute of the logins. Plans from when the tables of sessions and occupants were
/// empty would read these in full.
pub async fn analyze(url: &str) -> Result<()> {
    let mut database = PgConnection::connect(url).await?;
    execute(&mut database, "ANALYZE").await?;
    Ok(database.close().await?)
}

/// Copies the account `u0`, and adds the rosters and rooms.
async fn insert_people(database: &mut PgConnection, population: Population) -> Result<()> {
    let last = population.people - 1;
    // The replica role skips the checks of foreign keys, which would take most of the time.
    let accounts_and_rooms = format!(
        "SET session_replication_role = replica;
         UPDATE account SET roster_version = 1;
         WITH made AS (INSERT INTO account (host, localpart, created_at, credentials, roster_version)
                       SELECT host, 'u' || n, created_at, credentials, roster_version
                       FROM account, generate_series(1, {last}) n RETURNING id)
         INSERT INTO archive_owner (owner) SELECT id FROM made;
         WITH made AS (INSERT INTO room (service, name, config, subject, public, persistent, created_at)
                       SELECT '{ROOMS}', 'r' || n, '{ROOM_CONFIG}', '', 0, 1, (SELECT min(created_at) FROM account)
                       FROM generate_series(0, {last} / {TOWN_GROUP_SIZE}) n RETURNING id, name),
         owners AS (INSERT INTO archive_owner (owner) SELECT id FROM made)
         INSERT INTO room_affiliation (room, jid, affiliation)
         SELECT id, 'u' || (substr(name, 2)::int * {TOWN_GROUP_SIZE} + nick) || '@{HOST}',
                CASE nick WHEN 0 THEN 'owner' ELSE 'member' END
         FROM made, generate_series(0, {TOWN_GROUP_SIZE} - 1) nick"
    );
    execute(database, &accounts_and_rooms).await?;

    let mut accounts = Vec::new();
    let mut contacts = Vec::new();
    for account in 0..population.people {
        for contact in population.rosters.contacts(account, population.people) {
            accounts.push(i64::from(account));
            contacts.push(i64::from(contact));
        }
    }
    // Subscription 3 is `both`.
    let rosters = "INSERT INTO roster (account, jid, subscription, version)
                   SELECT a.id, 'u' || r.contact || '@' || a.host, 3, a.roster_version
                   FROM unnest($1::bigint[], $2::bigint[]) r (account, contact)
                   JOIN account a ON a.host = $3 AND a.localpart = 'u' || r.account";
    let insert = sqlx::query(rosters)
        .bind(accounts)
        .bind(contacts)
        .bind(HOST);
    insert.execute(database).await?;
    Ok(())
}

/// Fills the database of an Eider cluster that has not started yet. Its members must be able to use this version's schema.
pub async fn eider(dsn: &str, population: Population, now: Timestamp) -> Result<()> {
    let mut config = PostgresConfig::new(dsn);
    config.synchronous_commit = Some("off".to_owned());
    let storage = eider_storage::open(&Config::Postgres(config)).await?;
    add_accounts(storage.clone(), &Plan::accounts(1)).await?;
    let mut database = PgConnection::connect(dsn).await?;
    insert_people(&mut database, population).await?;
    execute(&mut database, "ANALYZE account, archive_owner").await?;

    let owners = "SELECT localpart || '@' || host, id FROM account UNION ALL SELECT name || '@' || service, id FROM room";
    let owners: Vec<(String, i64)> = sqlx::query_as(owners).fetch_all(&mut database).await?;
    let owners = owners.into_iter().map(|(name, id)| (name, AccountId(id)));
    let owners: HashMap<String, AccountId> = owners.collect();
    store(&storage, &owners, history(population, now), now).await?;
    storage.close().await;

    let acknowledge_all = "UPDATE archive_owner o SET acked_up_to = a.pos
                           FROM (SELECT owner, max(pos) AS pos FROM archive GROUP BY owner) a
                           WHERE o.owner = a.owner AND a.owner IN (SELECT id FROM account)";
    execute(&mut database, acknowledge_all).await?;
    finish(database).await
}

/// Writes the same history into ejabberd's archive. Its accounts, rosters and rooms are in Mnesia.
pub async fn ejabberd(url: &str, population: Population, now: Timestamp) -> Result<()> {
    let mut database = PgConnection::connect(url).await?;
    store_in_ejabberd(&mut database, history(population, now)).await?;
    finish(database).await
}

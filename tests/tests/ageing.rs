//! The short form of `load day`: an action needs about as many statements and buffers on an old, large database as on a new one.
//!
//! An *action* is something that users do, such as sending a message or searching. The test generates a history of one month, and
//! one of five years with ten times the messages. On each, the clients of one group of contacts repeat every action, and
//! `pg_stat_statements` reports how many statements PostgreSQL ran and how many buffers (pages) they accessed.

use anyhow::{Context, Result, ensure};
use eider_tests::load::scenario::day::{Action, History, Service, Setup, play};
use sqlx::{Connection as _, PgConnection};

const SETTINGS: [&str; 3] = [
    "fsync=off",
    "autovacuum=off",
    "shared_preload_libraries=pg_stat_statements",
];
/// Each new connection reads the catalog of all partitions once, and pools grow at unpredictable times.
const OPTIONS: &str = "storage = { login_connections = 1, archive_connections = 1 }";
/// How often an action is played in one round. PostgreSQL changes to a generic plan after five executions, so an additional first
/// round only warms up.
const REPEATS: u32 = 6;
/// Periodic work can fall into any round, so the cheapest one counts.
const ROUNDS: u32 = 3;

const STATEMENTS: &str = "SELECT query, calls::float8, (shared_blks_hit + shared_blks_read)::float8 FROM pg_stat_statements
    WHERE shared_blks_hit + shared_blks_read > 0 AND query NOT LIKE '%pg_stat_statements%' ORDER BY 3 DESC";

/// The database's work for one action.
#[derive(Debug, Default)]
struct Work {
    statements: f64,
    buffers: f64,
    /// The buffers per call of the most expensive statement on a queue. How often those run depends on timers.
    queue_buffers: f64,
    /// The statement that read the most buffers.
    largest: String,
}

/// Reads the statistics of one round, divided by its repeats, and resets them.
async fn take_work(database: &mut PgConnection) -> Result<Work> {
    let rows: Vec<(String, f64, f64)> =
        sqlx::query_as(STATEMENTS).fetch_all(&mut *database).await?;
    sqlx::raw_sql("SELECT pg_stat_statements_reset()")
        .execute(database)
        .await?;
    let mut work = Work::default();
    for (sql, calls, buffers) in rows {
        // These statements run on timers, so their number says nothing about the action. Only their cost per call is compared.
        if ["FROM hook_event", "FROM pg_locks", "FROM push_due"]
            .iter()
            .any(|queue| sql.contains(queue))
        {
            work.queue_buffers = work.queue_buffers.max(buffers / calls);
        } else {
            work.statements += calls / f64::from(REPEATS);
            work.buffers += buffers / f64::from(REPEATS);
        }
        if work.largest.is_empty() {
            work.largest = sql;
        }
    }
    Ok(work)
}

/// The work for each of [`Action::ALL`], on a database with this many months and messages of history.
async fn count(months: u32, messages: u32) -> Result<Vec<Work>> {
    let history = History {
        seed: 1,
        active_groups: 2,
        months,
        messages,
    };
    let service = Service::eider(Setup::Postgres, history, OPTIONS, &SETTINGS, None).await?;
    let (_, url) = service.database.as_ref().context("no database")?;
    let mut database = PgConnection::connect(url).await?;
    sqlx::raw_sql("CREATE EXTENSION pg_stat_statements")
        .execute(&mut database)
        .await?;
    let (mut groups, mut all) = (service.log_in(1).await?, Vec::new());
    for (action, _) in Action::ALL {
        let mut rounds = Vec::new();
        for _ in 0..=ROUNDS {
            play(&mut groups, action, REPEATS).await?;
            rounds.push(take_work(&mut database).await?);
        }
        let least = |part: fn(&Work) -> f64| rounds[1..].iter().map(part).fold(f64::MAX, f64::min);
        all.push(Work {
            statements: least(|work| work.statements),
            buffers: least(|work| work.buffers),
            queue_buffers: least(|work| work.queue_buffers),
            largest: rounds[1].largest.clone(),
        });
    }
    ensure!(service.receivers.events() > 0, "the webhook was not called");
    ensure!(service.receivers.pushes() > 0, "no phone was woken");
    Ok(all)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_work_for_an_action_does_not_grow_with_age_or_size() -> Result<()> {
    let (new, old) = (
        Box::pin(count(1, 1_700)).await?,
        Box::pin(count(60, 17_000)).await?,
    );
    let mut faults = Vec::new();
    for ((action, name), (new, old)) in Action::ALL.into_iter().zip(new.iter().zip(&old)) {
        let line = format!(
            "{name}: statements {:.1} -> {:.1}, buffers {:.0} -> {:.0}, buffers of a queue {:.0} -> {:.0}",
            new.statements,
            old.statements,
            new.buffers,
            old.buffers,
            new.queue_buffers,
            old.queue_buffers
        );
        println!("{line}");
        // A search for a rare word reads up to 50,000 rows, which here is the whole archive.
        let factor = if action == Action::RareSearch {
            10.0
        } else {
            1.5
        };
        // Three actions have fixed limits, with half a statement of tolerance. Refused spam and a new account's chat state to a
        // non-contact must need no statement, and its message to a non-contact at most three.
        let statements_max = match action {
            Action::Spam | Action::StrangerTyping => 0.5,
            Action::Stranger => 3.5,
            _ => factor * new.statements + 1.0,
        };
        // The constants allow for deeper indexes, and for a queue's statement handling several rows.
        if old.statements > statements_max
            || old.buffers > factor * new.buffers + 30.0
            || old.queue_buffers > new.queue_buffers + 50.0
        {
            faults.push(format!("{line}\n{}", old.largest));
        }
    }
    ensure!(faults.is_empty(), "{}", faults.join("\n\n"));
    Ok(())
}

//! The statements that PostgreSQL has run, from `pg_stat_statements`.

use std::collections::HashMap;

use anyhow::Result;
use sqlx::{Connection, PgConnection};

pub const SETTINGS: [&str; 2] = [
    "shared_preload_libraries=pg_stat_statements",
    "pg_stat_statements.track_planning=on",
];
/// A statement with one of these stores messages, or the acknowledgements of their delivery. The second is ejabberd's.
const COMMITS: [&str; 3] = [
    "INSERT INTO archive (",
    "INSERT INTO archive(",
    "AS (UPDATE archive_owner ",
];
/// The length of each of the two lists that are printed: by time, and by calls.
const PRINTED: usize = 15;
const PRINTED_CHARACTERS: usize = 200;
/// The tool's own statements are those in the current database.
const SELECT: &str = "SELECT queryid, min(query), sum(calls)::float8, sum(plans)::float8, sum(total_plan_time), sum(total_exec_time)
                      FROM pg_stat_statements WHERE dbid <> (SELECT oid FROM pg_database WHERE datname = current_database())
                      GROUP BY queryid";

struct Statement {
    id: i64,
    text: String,
    calls: f64,
    plans: f64,
    planning_ms: f64,
    execution_ms: f64,
}

impl Statement {
    fn is_commit(&self) -> bool {
        COMMITS.iter().any(|part| self.text.contains(*part))
    }

    fn total_ms(&self) -> f64 {
        self.planning_ms + self.execution_ms
    }
}

/// A connection to a database that the servers do not use.
pub struct Statistics(PgConnection);

impl Statistics {
    pub async fn connect(url: &str) -> Result<Self> {
        let mut connection = PgConnection::connect(url).await?;
        sqlx::query("CREATE EXTENSION pg_stat_statements")
            .execute(&mut connection)
            .await?;
        Ok(Self(connection))
    }

    pub async fn reset(&mut self) -> Result<()> {
        sqlx::query("SELECT pg_stat_statements_reset()")
            .execute(&mut self.0)
            .await?;
        Ok(())
    }

    /// The statements since the last reset.
    pub async fn read(&mut self) -> Result<Statements> {
        let rows: Vec<(i64, String, f64, f64, f64, f64)> =
            sqlx::query_as(SELECT).fetch_all(&mut self.0).await?;
        let statements = rows.into_iter().map(
            |(id, text, calls, plans, planning_ms, execution_ms)| Statement {
                id,
                text: text.split_whitespace().collect::<Vec<_>>().join(" "),
                calls,
                plans,
                planning_ms,
                execution_ms,
            },
        );
        Ok(Statements(statements.collect()))
    }
}

pub struct Statements(Vec<Statement>);

impl Statements {
    pub fn commits(&self) -> f64 {
        let commits = self.0.iter().filter(|one| one.is_commit());
        commits.fold(0.0, |sum, one| sum + one.calls)
    }

    /// The calls of all statements that are not commits.
    pub fn others(&self) -> f64 {
        let others = self.0.iter().filter(|one| !one.is_commit());
        others.map(|one| one.calls).sum()
    }

    /// Subtracts `scale` times the background from each statement. None falls below 0, so one cannot hide another.
    pub fn subtract(&mut self, background: &Self, scale: f64) {
        let background: HashMap<i64, &Statement> =
            background.0.iter().map(|one| (one.id, one)).collect();
        let less = |own: f64, other: f64| (own - scale * other).max(0.0);
        for own in &mut self.0 {
            if let Some(other) = background.get(&own.id) {
                own.calls = less(own.calls, other.calls);
                own.plans = less(own.plans, other.plans);
                own.planning_ms = less(own.planning_ms, other.planning_ms);
                own.execution_ms = less(own.execution_ms, other.execution_ms);
            }
        }
    }

    /// Prints the statements that took the most time, and then the most frequent of the others.
    pub fn print(&self, title: &str) {
        let mut sorted: Vec<&Statement> = self.0.iter().collect();
        sorted.sort_by(|one, other| other.total_ms().total_cmp(&one.total_ms()));
        let slowest = PRINTED.min(sorted.len());
        sorted[slowest..].sort_by(|one, other| other.calls.total_cmp(&one.calls));

        eprintln!(
            "{title}: {:.0} commits, {:.0} other statements",
            self.commits(),
            self.others()
        );
        eprintln!("    calls    plans  plan ms  exec ms");
        for one in sorted.into_iter().take(2 * PRINTED) {
            let mark = if one.is_commit() { "(commit) " } else { "" };
            eprintln!(
                "{:9.0}{:9.0}{:9.0}{:9.0}  {mark}{:.PRINTED_CHARACTERS$}",
                one.calls, one.plans, one.planning_ms, one.execution_ms, one.text
            );
        }
    }
}

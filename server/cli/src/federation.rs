//! `eider federation`: lists, tests, retries and closes the streams to and from remote servers.

use clap::Subcommand;
use eider_admin::operations::federation::{
    FederationClose, FederationList, FederationRetry, FederationTest,
};
use eider_admin::protocol::{Count, Failure, FailureKind};
use eider_s2s::status::{PairInfo, Step};

use crate::page::Page;
use crate::request::ask;
use crate::{Global, output};

/// Inspect and test connections to remote servers
#[derive(Debug, Subcommand)]
pub enum Federation {
    /// List remote domains with their streams and queued stanzas
    List {
        #[command(flatten)]
        page: Page,
    },
    /// Test federation with a domain step by step, from the DNS lookup to a reply, and show which step fails
    Test {
        /// The remote domain, for example example.net
        domain: String,
        /// The local host to connect as; by default, the first one in the configuration
        #[arg(long, value_name = "HOST")]
        from: Option<String>,
    },
    /// Retry delivering the stanzas queued for a domain now
    Retry {
        /// The remote domain, for example example.net
        domain: String,
    },
    /// Close the streams to and from a domain; queued stanzas are sent over new streams
    Close {
        /// The remote domain, for example example.net
        domain: String,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// If the request fails, or a step of `eider federation test` fails.
pub async fn run(global: &Global, command: Federation) -> Result<(), Failure> {
    match command {
        Federation::List { page } => {
            let (after, limit) = page.request();
            let pairs = ask(global, FederationList { after, limit }).await?;
            let pairs = page.cut(pairs, "domains", |pair| {
                pair.cursor.as_deref().unwrap_or_default()
            });
            list(global, &pairs);
            Ok(())
        }
        Federation::Test { domain, from } => {
            let request = FederationTest { domain, from };
            let steps: Vec<Step> = ask(global, request).await?;
            print_steps(global, &steps)
        }
        Federation::Retry { domain } => {
            let request = FederationRetry { domain };
            let count: Count = ask(global, request).await?;
            print_count(global, &count, "retried");
            Ok(())
        }
        Federation::Close { domain } => {
            let request = FederationClose { domain };
            let count: Count = ask(global, request).await?;
            print_count(global, &count, "closed");
            Ok(())
        }
    }
}

fn print_count(global: &Global, count: &Count, done: &str) {
    let summary = format!("streams {done}: {}", count.count);
    output::result(global, count, summary);
}

fn list(global: &Global, pairs: &[PairInfo]) {
    if global.json {
        return pairs.iter().for_each(output::json);
    }
    let row = |pair: &PairInfo| {
        let how = match (&pair.proof, &pair.failure) {
            (Some(proof), _) => format!("connected, verified by {proof}"),
            (None, Some(failure)) => failure.clone(),
            (None, None) => "no stream".to_owned(),
        };
        let inbound = pair.their_proof.as_ref();
        let inbound = inbound.map_or("no stream".to_owned(), |how| {
            format!("connected, verified by {how}")
        });
        let oldest = match pair.waiting {
            0 => String::new(),
            _ => format!("{} s", pair.oldest_seconds),
        };
        let (to, from) = (pair.to.clone(), pair.from.clone());
        vec![to, from, pair.waiting.to_string(), oldest, inbound, how]
    };
    let rows: Vec<_> = pairs.iter().map(row).collect();
    let head = [
        "domain",
        "local host",
        "queued",
        "oldest",
        "inbound",
        "outbound",
    ];
    output::table(
        &head,
        &rows,
        "no streams to or from remote servers, and no queued stanzas",
    );
}

fn print_steps(global: &Global, steps: &[Step]) -> Result<(), Failure> {
    for step in steps {
        if global.json {
            output::json(step);
        } else {
            let mark = if step.ok { "ok  " } else { "FAIL" };
            output::one_line(format_args!("{mark}  {:7} {}", step.what, step.found));
            if let Some(remedy) = &step.remedy {
                output::line(format_args!("      fix:    {remedy}"));
            }
        }
    }
    match steps.last().filter(|step| !step.ok) {
        None => Ok(()),
        Some(step) => Err(Failure::new(
            FailureKind::Failed,
            format!("the test failed at this step: {}", step.what),
        )),
    }
}

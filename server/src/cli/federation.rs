//! `eider federation`: streams with other servers.

use clap::Subcommand;

use super::request::ask;
use super::{Global, output};
use crate::admin::federation::FederationRequest;
use crate::admin::protocol::{Count, Failure, FailureKind, Request};
use crate::s2s::status::{PairInfo, Step};

/// Other XMPP servers
#[derive(Debug, Subcommand)]
pub enum Federation {
    /// Lists the servers that something goes to or comes from, with what waits for them
    List,
    /// Walks the way to a domain, from the DNS to an answer, and says where it ends
    Test {
        /// The domain, as example.org
        domain: String,
        /// The host here that asks; without it the first one
        #[arg(long, value_name = "HOST")]
        from: Option<String>,
    },
    /// Tries at once what waits for a domain
    Retry {
        /// The domain
        domain: String,
    },
    /// Ends the streams with a domain; what waits goes by new ones
    Close {
        /// The domain
        domain: String,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// Why it was not done, or that a test found something.
pub async fn run(global: &Global, command: Federation) -> Result<(), Failure> {
    let about = Request::Federation;
    match command {
        Federation::List => {
            let pairs: Vec<PairInfo> = ask(global, about(FederationRequest::List)).await?;
            list(global, &pairs);
            Ok(())
        }
        Federation::Test { domain, from } => {
            let request = FederationRequest::Test { domain, from };
            let steps: Vec<Step> = ask(global, about(request)).await?;
            tell(global, &steps)
        }
        Federation::Retry { domain } => {
            let request = about(FederationRequest::Retry { domain });
            let count: Count = ask(global, request).await?;
            count_told(global, &count, "tried now");
            Ok(())
        }
        Federation::Close { domain } => {
            let request = about(FederationRequest::Close { domain });
            let count: Count = ask(global, request).await?;
            count_told(global, &count, "ended");
            Ok(())
        }
    }
}

fn count_told(global: &Global, count: &Count, done: &str) {
    match global.json {
        true => output::json(count),
        false => output::line(format_args!("streams {done}: {}", count.count)),
    }
}

fn list(global: &Global, pairs: &[PairInfo]) {
    if global.json {
        return pairs.iter().for_each(output::json);
    }
    let row = |pair: &PairInfo| {
        let how = match (&pair.proof, &pair.failure) {
            (Some(proof), _) => format!("connected, by {proof}"),
            (None, Some(failure)) => failure.clone(),
            (None, None) => "no stream".to_owned(),
        };
        let theirs = pair.their_proof.as_ref();
        let theirs = theirs.map_or("no stream".to_owned(), |how| format!("connected, by {how}"));
        let oldest = match pair.waiting {
            0 => String::new(),
            _ => format!("{} s", pair.oldest_seconds),
        };
        let (to, from) = (pair.to.clone(), pair.from.clone());
        vec![to, from, pair.waiting.to_string(), oldest, theirs, how]
    };
    let rows: Vec<_> = pairs.iter().map(row).collect();
    let head = ["domain", "here", "waiting", "oldest", "from it", "to it"];
    output::table(
        &head,
        &rows,
        "nothing goes to other servers, or comes from them",
    );
}

fn tell(global: &Global, steps: &[Step]) -> Result<(), Failure> {
    for step in steps {
        match global.json {
            true => output::json(step),
            false => {
                let mark = if step.ok { "ok  " } else { "FAIL" };
                output::line(format_args!("{mark}  {:7} {}", step.what, step.found));
                if let Some(remedy) = &step.remedy {
                    output::line(format_args!("      to do:  {remedy}"));
                }
            }
        }
    }
    match steps.last().filter(|step| !step.ok) {
        None => Ok(()),
        Some(step) => Err(Failure::new(
            FailureKind::Failed,
            format!("the way ends at this step: {}", step.what),
        )),
    }
}

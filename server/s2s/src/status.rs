//! Federation for operators: the queue metrics, and the commands that list, retry, close and test connections to remote servers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eider_config::Direction;
pub use eider_core::peers::payload::PairInfo;
use eider_xmpp::payload::ping;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::failure::{Cause, Failure};
use crate::outgoing::Opened;
use crate::{Federation, PAIRS_MAX, Shared, outgoing, rules};

/// One step of a connection test.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Step {
    /// What was tried.
    pub what: String,
    /// The result, as text.
    pub found: String,
    /// Whether the step succeeded.
    pub ok: bool,
    /// Advice for the operator if it failed.
    pub remedy: Option<String>,
}

impl Step {
    fn new<T>(what: impl Into<String>, done: &Result<T, Failure>, found: &str) -> Step {
        Step {
            what: what.into(),
            ok: done.is_ok(),
            remedy: (done.as_ref().err()).map(|failure| failure.remedy().to_owned()),
            found: match done {
                Ok(_) => found.to_owned(),
                Err(failure) => failure.text.clone(),
            },
        }
    }
}

/// Registers the queue metrics.
pub(crate) fn register_metrics(shared: &Arc<Shared>) {
    // Weak, because the metrics outlive the federation service.
    let weak = Arc::downgrade(shared);
    shared.metrics.on_scrape(move |metrics| {
        let Some(shared) = weak.upgrade() else {
            return;
        };
        let pairs = shared.pairs.lock().all();
        let (counts, ages): (Vec<_>, Vec<_>) = pairs.iter().map(|pair| pair.queue.depth()).unzip();
        let oldest = ages.into_iter().flatten().min();
        let oldest = oldest.map_or(0, |since| since.elapsed().as_secs());
        metrics
            .server_waiting_stanzas
            .set(counts.iter().sum::<usize>() as i64);
        metrics.server_oldest_seconds.set(oldest as i64);
        let (bytes, bytes_max) = (
            shared.queued_bytes.load(Ordering::Relaxed),
            shared.config.borrow().federation.queue_bytes,
        );
        metrics.limit("federation.queue_bytes", bytes, bytes_max);
        metrics.limit("federation.pairs", pairs.len(), PAIRS_MAX);
    });
}

impl Federation {
    /// The status of each pair of a local and a remote domain, sorted by the remote one.
    pub fn list(&self) -> Vec<PairInfo> {
        let mut all = BTreeMap::new();
        let pairs = self.0.pairs.lock().all();
        for pair in pairs {
            let ((proof, failure), (waiting, oldest)) =
                (pair.auth_and_failure(), pair.queue.depth());
            let info = PairInfo {
                proof: proof.map(str::to_owned),
                waiting: waiting as u64,
                oldest_seconds: oldest.map_or(0, |since| since.elapsed().as_secs()),
                failure,
                ..PairInfo::default()
            };
            all.insert((pair.to.clone(), pair.from.clone()), info);
        }
        for stream in self.0.streams.lock().values() {
            for proof in stream.incoming_proofs.lock().iter() {
                let info = all.entry((proof.theirs.clone(), proof.ours.clone()));
                info.or_default().their_proof = Some(proof.how.as_str().to_owned());
            }
        }
        let named = |((to, from), info)| PairInfo { from, to, ..info };
        all.into_iter().map(named).collect()
    }

    /// Retries delivery to a domain at once. Returns the number of affected pairs.
    pub fn retry(&self, domain: &str) -> usize {
        let pairs = self.0.pairs.lock();
        pairs.to(domain).iter().for_each(|pair| pair.retry());
        pairs.to(domain).len()
    }

    /// Closes all streams with a domain, and returns their number. Queued stanzas are sent on new streams.
    pub fn end(&self, domain: &str) -> usize {
        let pairs = self.0.pairs.lock().to(domain).to_vec();
        let streams = self.0.streams_with(&pairs, |theirs| theirs == domain);
        streams.iter().for_each(|stream| stream.end());
        streams.len()
    }

    /// Tests the connection to a remote server, from the DNS lookup to the answer to a ping.
    pub async fn test(&self, from: &str, to: &str) -> Vec<Step> {
        self.0.test_connection(from, to).await
    }
}

impl Shared {
    async fn test_connection(&self, from: &str, to: &str) -> Vec<Step> {
        let config = self.config.borrow().clone();
        if rules::terms(&config, from, to, Direction::Outgoing).is_none() {
            let forbidden: Result<(), _> = Err(Failure::new(Cause::Rule, "a rule forbids it"));
            return vec![Step::new("rules", &forbidden, "")];
        }
        let targets = self.finder.targets(&config, to).await;
        let targets = targets.map_err(|error| Failure::not_found(&error, Cause::Dns));
        let names = targets.as_ref().map(|targets| {
            let names = targets.iter().map(ToString::to_string);
            names.collect::<Vec<_>>().join("; ")
        });
        let mut steps = vec![Step::new("DNS", &targets, &names.unwrap_or_default())];
        if targets.is_err() {
            return steps;
        }
        // The stream is not bidirectional, so the answer to the ping also tests the opposite direction.
        let opened = outgoing::connect(self, from, to, false).await;
        let how = opened.as_ref().map(|opened| match opened.own_auth {
            "external" => "the remote server accepted this server's certificate",
            _ => "the remote server verified this server by dialback",
        });
        steps.push(Step::new("stream", &opened, how.unwrap_or_default()));
        if let Ok(opened) = opened {
            let answered = self.answer_to_ping(opened, from, to).await;
            let found = "answered, so the remote server can connect to this one too";
            steps.push(Step::new("ping", &answered, found));
        }
        steps
    }

    /// Sends a ping. The answer arrives on a stream that the remote server opens.
    async fn answer_to_ping(&self, opened: Opened, from: &str, to: &str) -> Result<(), Failure> {
        let mut expected = self.answers.expect();
        let mut writer = opened.into_channel().writer;
        writer.send(ping::request(&expected.id, from, to).as_bytes());
        writer.flush().await?;
        let seconds = self.config.borrow().federation.connect_timeout_seconds;
        let answered = timeout(Duration::from_secs(seconds.into()), &mut expected.answer).await;
        writer.close().await;
        if matches!(answered, Ok(Ok(_))) {
            return Ok(());
        }
        Err(Failure::new(
            Cause::ReverseConnection,
            format!(
                "no answer within {seconds} s: {to} may be unable to connect to {from} (check SRV records and port 5269)"
            ),
        ))
    }
}

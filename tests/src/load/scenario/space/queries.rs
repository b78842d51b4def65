//! Times archive queries (XEP-0313) through a client, on a cluster of the Eider binary under test. With `--other`, a second
//! cluster runs another Eider binary and has the same messages. Each query is sent to one cluster and then to the other, so that
//! a slow moment of the machine affects both.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use eider_xmpp::ns;

use super::traffic::{ACCOUNTS, Traffic, word};
use super::{Filled, QUERY_RATIO};
use crate::load::connection::Connection;
use crate::load::report::Row;
use crate::load::scanner::{attribute, contains};
use crate::load::scenario::Run;
use crate::load::stats::Latencies;

/// Each of these accounts sends each query this often.
const REPEATS: usize = 4;
/// One account in this many sends queries.
const ACCOUNT_STEP: usize = 7;

pub const QUERIES: [Query; 5] = [
    Query::LastPage,
    Query::WithPeer,
    Query::ByTime,
    Query::Word("search for a common word", 20),
    Query::Word("search for a rare word", 1_000),
];

#[derive(Clone, Copy)]
pub enum Query {
    LastPage,
    WithPeer,
    ByTime,
    /// A full-text search: its name in the report, and the rank of the first word to search for. The generated messages use the
    /// word of rank 1 most often, and words of higher ranks ever more rarely.
    Word(&'static str, usize),
}

impl Query {
    pub fn name(self) -> &'static str {
        match self {
            Self::LastPage => "last page",
            Self::WithPeer => "last page with a peer",
            Self::ByTime => "page by time",
            Self::Word(name, _) => name,
        }
    }

    /// The request for a page of 50 messages. Each repeat has another peer or word.
    pub fn stanza(self, contacts: &[String], since: &str, repeat: usize) -> String {
        let field =
            |name: &str, value: &str| format!("<field var='{name}'><value>{value}</value></field>");
        let (filter, position) = match self {
            Self::LastPage => (String::new(), "<before/>"),
            Self::WithPeer => (field("with", &contacts[repeat]), "<before/>"),
            Self::ByTime => (field("start", since), ""),
            Self::Word(_, rank) => {
                let name = format!("{{{}}}fulltext", ns::FULLTEXT);
                (field(&name, &word(rank + repeat)), "<before/>")
            }
        };
        format!(
            "<iq type='set' id='q'><query xmlns='{}'><x xmlns='jabber:x:data' type='submit'>{}{filter}</x>\
             <set xmlns='http://jabber.org/protocol/rsm'><max>50</max>{position}</set></query></iq>",
            ns::MAM,
            field("FORM_TYPE", ns::MAM),
        )
    }
}

/// The answers of one cluster to one of [`QUERIES`].
#[derive(Clone, Default)]
pub struct Answers {
    times: Latencies,
    pub results: u32,
}

impl Answers {
    pub async fn ask(&mut self, connection: &mut Connection, stanza: &str) -> Result<()> {
        let (began, results) = (Instant::now(), AtomicU32::new(0));
        connection.push_stanza(stanza);
        let is_answer = |element: &[u8]| {
            results.fetch_add(contains(element, "<result").into(), Ordering::Relaxed);
            element.starts_with(b"<iq")
        };
        let answer = connection.wait_for(is_answer).await?;
        self.times.add(began.elapsed().as_nanos() as u64);
        self.results += results.load(Ordering::Relaxed);
        let is_result = attribute(&answer, "type") == Some("result");
        ensure!(is_result, "{}", String::from_utf8_lossy(&answer));
        Ok(())
    }
}

/// Reports the time of each query on each cluster, and the ratio of the medians if there are two.
pub async fn measure(run: &mut Run<'_>, all: &[Filled]) -> Result<()> {
    let traffic = Traffic::new();
    let mut answers = vec![vec![Answers::default(); all.len()]; QUERIES.len()];
    for account in (0..ACCOUNTS).step_by(ACCOUNT_STEP) {
        let (contacts, mut connections) = (traffic.contacts(account), Vec::new());
        for filled in all {
            connections.push(filled.service.connect(&traffic, account).await?);
        }
        for repeat in 0..REPEATS {
            for (query, answers) in QUERIES.iter().zip(&mut answers) {
                for (index, filled) in all.iter().enumerate() {
                    // `ByTime` starts at the time of this cluster's first OMEMO message. The clusters were filled at different
                    // times, so this selects the same messages in both, from the middle of the archive.
                    let stanza = query.stanza(&contacts, &filled.omemo_since, repeat);
                    answers[index].ask(&mut connections[index], &stanza).await?;
                }
            }
        }
        for connection in connections {
            connection.close().await?;
        }
    }
    let asked = (ACCOUNTS.div_ceil(ACCOUNT_STEP) * REPEATS) as f64;
    for (query, answers) in QUERIES.iter().zip(answers) {
        let (name, mut medians) = (query.name(), Vec::new());
        for (filled, mut answers) in all.iter().zip(answers) {
            ensure!(answers.results > 0, "{name} has found nothing");
            let median = answers.times.percentile_ms(50.0).context("no query")?;
            let row = Row {
                p99_ms: answers.times.percentile_ms(99.0),
                note: format!("{:.1} results", f64::from(answers.results) / asked),
                ..Row::new(name, filled.kind.name())
            };
            run.report.add(row.value(median, "ms"));
            medians.push(median);
        }
        // `own` is the binary under test and `other` the one from `--other`, so a ratio above 1 means that `own` is slower.
        if let [own, other] = medians[..] {
            let row = Row::new(format!("{name}: {QUERY_RATIO}"), "eider");
            run.report.add(row.value(own / other, "times"));
        }
    }
    Ok(())
}

//! The results of runs, and the self-contained HTML page that shows them. The page holds the results as JSON with gzip and
//! base64, and a later run can read them back.

use crate::harness::repository;
use crate::scripts::transcript::Line;
use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use std::io::{Read, Write};
use std::path::Path;
use std::time::SystemTime;

const DATA_BEGINS: &str = "<script id=\"runs\" type=\"application/gzip\">";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Passed,
    Failed,
    NotApplicable,
    LeftOut,
}

impl Outcome {
    pub const ALL: [Self; 4] = [
        Self::Passed,
        Self::Failed,
        Self::NotApplicable,
        Self::LeftOut,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::NotApplicable => "not applicable",
            Self::LeftOut => "left out",
        }
    }
}

/// The result of a script, or of one of its rows.
#[derive(Debug, Serialize, Deserialize)]
pub struct Case {
    pub name: String,
    pub outcome: Outcome,
    /// Why it did not pass.
    pub reason: String,
    pub milliseconds: u64,
    /// Empty if it was not played.
    pub exchange: Vec<Line>,
}

impl Case {
    pub fn new(name: &str, outcome: Outcome, reason: String) -> Self {
        Self {
            name: name.to_owned(),
            outcome,
            reason,
            milliseconds: 0,
            exchange: Vec::new(),
        }
    }
}

/// The results of one run.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub label: String,
    pub host: String,
    /// Seconds since 1970.
    pub began: u64,
    /// What the server and its services advertised.
    pub features: Vec<String>,
    pub cases: Vec<Case>,
}

impl Report {
    #[expect(
        clippy::disallowed_methods,
        reason = "the page shows when the run took place"
    )]
    pub fn new(label: &str, host: &str, features: Vec<String>) -> Self {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        Self {
            label: label.to_owned(),
            host: host.to_owned(),
            began: now.unwrap_or_default().as_secs(),
            features,
            cases: Vec::new(),
        }
    }

    pub fn count(&self, outcome: Outcome) -> usize {
        self.cases
            .iter()
            .filter(|case| case.outcome == outcome)
            .count()
    }
}

pub fn write(path: &Path, reports: &[Report]) -> Result<()> {
    let source = |name: &str| {
        std::fs::read_to_string(repository().join("tests/src/scripts/compare").join(name))
    };
    let (html, script) = (source("page.html")?, source("page.js")?);
    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    gzip.write_all(&serde_json::to_vec(reports)?)?;
    // In base64, nothing that a server sent can end the script element.
    let data = BASE64.encode(gzip.finish()?);
    let page = format!(
        "{html}{DATA_BEGINS}{data}</script>\n<script type=\"module\">\n{script}</script>\n"
    );
    std::fs::write(path, page).with_context(|| format!("cannot write {}", path.display()))
}

/// The runs of an earlier page.
pub fn read(path: &Path) -> Result<Vec<Report>> {
    let page =
        std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let data = page
        .split_once(DATA_BEGINS)
        .and_then(|(_, rest)| rest.split_once("</script>"));
    let complaint = || format!("{} is not a page of an earlier run", path.display());
    let (data, _) = data.with_context(complaint)?;
    let gzip = BASE64.decode(data).with_context(complaint)?;
    let mut json = Vec::new();
    GzDecoder::new(gzip.as_slice())
        .read_to_end(&mut json)
        .with_context(complaint)?;
    serde_json::from_slice(&json).with_context(complaint)
}

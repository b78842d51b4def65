//! The result of a check: what is wrong, what effect it has, and how to fix it.

use std::fmt::Display;

use serde::{Deserialize, Serialize};

/// How bad a finding is.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema,
)]
#[serde(rename_all = "lowercase")]
#[schema(as = FindingSeverity)]
pub enum Severity {
    /// Worth knowing; nothing has to be done.
    Note,
    /// Works, but not as well or not for long.
    Warning,
    /// Something does not work.
    Error,
}

/// The symptom under which the troubleshooting page lists a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Symptom {
    /// The server does not start, or not as configured.
    Start,
    /// Clients time out or are refused.
    Ports,
    /// Clients warn about the certificate or disconnect.
    Certificates,
    /// Clients connect but cannot log in.
    Authentication,
    /// Web clients cannot connect, or uploads and downloads fail.
    Web,
    /// Calls do not connect.
    Calls,
    /// Messages are slow, refused or could be lost.
    Messages,
    /// A cluster member is missing, or the members cannot reach each other.
    Members,
}

impl Symptom {
    /// All, in the order of the page.
    pub const ALL: [Self; 8] = [
        Self::Start,
        Self::Ports,
        Self::Certificates,
        Self::Authentication,
        Self::Web,
        Self::Calls,
        Self::Messages,
        Self::Members,
    ];

    pub fn heading(self) -> &'static str {
        match self {
            Self::Start => "The server does not start, or ignores its configuration",
            Self::Ports => "Clients cannot connect: ports, DNS and timeouts",
            Self::Certificates => "Clients warn about the certificate or refuse it",
            Self::Authentication => "Clients connect but cannot log in",
            Self::Web => "Web clients or uploads fail",
            Self::Calls => "Calls do not connect",
            Self::Messages => "Messages are slow, bounce or could be lost",
            Self::Members => "Cluster members are missing or inconsistent",
        }
    }
}

/// A kind of finding. Its texts are templates with placeholders such as `{host}`, each of which needs an example in `page`.
/// They have no final full stop, and commands and configuration snippets are in backticks.
#[derive(Debug, PartialEq, Eq)]
pub struct Kind {
    /// The stable identifier for scripts.
    pub id: &'static str,
    pub severity: Severity,
    /// Where the page shows it.
    pub symptom: Symptom,
    /// What is wrong.
    pub what: &'static str,
    /// The effect on users or on the server.
    pub effect: &'static str,
    /// How to fix it.
    pub remedy: &'static str,
}

impl Kind {
    /// A finding of this kind; `values` fill the names in braces.
    pub fn finding(&self, values: &[(&str, &dyn Display)]) -> Finding {
        Finding {
            id: self.id,
            severity: self.severity,
            what: fill(self.what, values),
            effect: fill(self.effect, values),
            remedy: fill(self.remedy, values),
        }
    }
}

fn fill(template: &str, values: &[(&str, &dyn Display)]) -> String {
    let mut text = template.to_owned();
    for (name, value) in values {
        text = text.replace(&format!("{{{name}}}"), &value.to_string());
    }
    text
}

/// A problem or remark that a check reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The stable identifier for scripts.
    pub id: &'static str,
    pub severity: Severity,
    /// What is wrong.
    pub what: String,
    /// The effect on users or on the server.
    pub effect: String,
    /// How to fix it.
    pub remedy: String,
}

impl Finding {
    pub fn line(&self) -> String {
        FindingInfo::from(self.clone()).line()
    }
}

/// A finding as it is reported. It may come from a member of another version, which knows other kinds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct FindingInfo {
    /// The stable identifier for scripts.
    pub id: String,
    /// How bad it is.
    pub severity: Severity,
    /// What is wrong.
    pub what: String,
    /// The effect on users or on the server.
    pub effect: String,
    /// How to fix it.
    pub remedy: String,
}

impl From<Finding> for FindingInfo {
    fn from(finding: Finding) -> Self {
        Self {
            id: finding.id.to_owned(),
            severity: finding.severity,
            what: finding.what,
            effect: finding.effect,
            remedy: finding.remedy,
        }
    }
}

impl FindingInfo {
    /// Converts findings, and puts the most severe first.
    pub fn sorted(mut findings: Vec<Finding>) -> Vec<Self> {
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        findings.into_iter().map(Self::from).collect()
    }

    /// The finding as one line of output. The fix comes last and has no full stop, because it may end in a DNS record to paste.
    pub fn line(&self) -> String {
        let mark = match self.severity {
            Severity::Note => "note   ",
            Severity::Warning => "warning",
            Severity::Error => "ERROR  ",
        };
        let Self {
            what,
            effect,
            remedy,
            ..
        } = self;
        format!("{mark}  {what}. Effect: {effect}. Fix: {remedy}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_is_one_line_with_everything_filled_in() {
        let kind = Kind {
            id: "port-taken",
            severity: Severity::Error,
            symptom: Symptom::Ports,
            what: "port {port} is taken",
            effect: "cannot connect to {port}",
            remedy: "run `ss -ltnp 'sport = :{port}'`",
        };
        let line = kind.finding(&[("port", &5222)]).line();
        assert_eq!(
            line,
            "ERROR    port 5222 is taken. Effect: cannot connect to 5222. Fix: run `ss -ltnp 'sport = :5222'`"
        );
    }
}

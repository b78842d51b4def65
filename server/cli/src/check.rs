//! `eider check`: runs the checks in `admin/src/check/` and prints their findings, the most severe first.

use std::net::{IpAddr, SocketAddr};

use clap::Args;
use eider_admin::check::run::{Options, Server, all};
use eider_admin::check::{FindingInfo, Severity, configuration, page};
use eider_admin::declared::validate;
use eider_admin::operations;
use eider_admin::operations::Request;
use eider_admin::protocol::{Failure, FailureKind};
use eider_config::Error;
use futures_util::future::LocalBoxFuture;
use serde_json::Value;

use crate::member::OnMember;
use crate::request::{ask, ask_untyped};
use crate::{Global, output};

const DNS_PORT: u16 = 53;

/// Arguments of `eider check`.
#[derive(Debug, Clone, Args)]
pub struct Check {
    /// Skip the checks that need DNS
    #[arg(long)]
    no_dns: bool,
    /// Query this DNS server instead of the system's resolver, for example 192.0.2.53 or 127.0.0.1:5353
    ///
    /// Use it to check records that have not propagated yet, or names in a private zone.
    #[arg(long, value_name = "ADDRESS", value_parser = dns_server, conflicts_with_all = ["no_dns", "member"])]
    dns_server: Option<SocketAddr>,
    /// Print the list of all possible findings as Markdown, instead of checking
    #[arg(long)]
    page: bool,
    #[command(flatten)]
    member: OnMember,
}

impl Server for Global {
    fn send(&self, request: Request) -> LocalBoxFuture<'_, Result<Value, Failure>> {
        ask_untyped(self, request)
    }
}

/// Parses an IP address with an optional port.
fn dns_server(text: &str) -> Result<SocketAddr, String> {
    let with_port = text.parse();
    let without_port = || text.trim_matches(['[', ']']).parse::<IpAddr>();
    let address =
        with_port.or_else(|_| without_port().map(|address| SocketAddr::new(address, DNS_PORT)));
    address.map_err(|_| "not an IP address".to_owned())
}

/// Runs all checks and prints the findings, worst first.
///
/// # Errors
/// `FailureKind::Findings` if at least one finding is an error.
pub async fn run(global: &Global, check: Check) -> Result<(), Failure> {
    if check.page {
        output::text(format_args!("{}", page::page()));
        return Ok(());
    }
    let (member, no_dns) = (check.member.id(global).await?, check.no_dns);
    if global.remote.is_set() && check.dns_server.is_some() {
        return Err(crate::remote::local_only().hint("omit --dns-server"));
    }
    if member.is_some() || global.remote.is_set() {
        let request = operations::check::Check { member, no_dns };
        return report(global, &ask(global, request).await?);
    }
    let options = Options {
        file: global.config.as_deref(),
        no_dns,
        dns_server: check.dns_server,
    };
    let findings = match global.sources().load().and_then(validate) {
        Ok(config) => all(global, &config, &options).await,
        Err(Error::Problems(problems)) => configuration::invalid(&problems),
        Err(e) => return Err(Failure::new(FailureKind::Configuration, e.to_string())),
    };
    report(global, &FindingInfo::sorted(findings))
}

fn report(global: &Global, findings: &[FindingInfo]) -> Result<(), Failure> {
    for finding in findings {
        output::result(global, finding, finding.line());
    }
    let errors = findings
        .iter()
        .filter(|f| f.severity == Severity::Error)
        .count();
    if errors > 0 {
        let what = format!("errors found: {errors}");
        return Err(Failure::new(FailureKind::Findings, what)
            .hint("`eider check --page` explains each finding"));
    }
    if !global.json {
        match findings.len() {
            0 => output::line("no problems found"),
            _ => output::line("no errors found"),
        }
    }
    Ok(())
}

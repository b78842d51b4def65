//! `eider certificate`: lists the TLS certificates that the server presents, and renews those that come from an ACME CA.

use clap::Subcommand;
use eider_admin::operations::certificates::{CertificateInfo, CertificateList, CertificateRenew};
use eider_admin::protocol::{Count, Failure};

use crate::page::Page;
use crate::request::ask;
use crate::{Global, output};

/// List or renew TLS certificates
#[derive(Debug, Subcommand)]
pub enum Certificate {
    /// List the certificates that the server presents, and any problems with ACME orders
    List {
        /// List only the names of this host
        #[arg(long)]
        host: Option<String>,
        #[command(flatten)]
        page: Page,
    },
    /// Order new certificates from the ACME CA now, for example after you fixed a DNS record
    Renew {
        /// Renew only this host's certificate
        host: Option<String>,
    },
}

pub async fn run(global: &Global, command: Certificate) -> Result<(), Failure> {
    match command {
        Certificate::List { host, page } => {
            let (after, limit) = page.request();
            let all = ask(global, CertificateList { host, after, limit }).await?;
            list(
                global,
                &page.cut(all, "names", |certificate| &certificate.name),
            );
        }
        Certificate::Renew { host } => {
            let hosts: Count = ask(global, CertificateRenew { host }).await?;
            let summary = "renewal requested; to see the result, run: eider certificate list";
            output::result(global, &hosts, summary);
        }
    }
    Ok(())
}

fn list(global: &Global, all: &[CertificateInfo]) {
    if global.json {
        return all.iter().for_each(output::json);
    }
    let rows: Vec<_> = all.iter().map(row).collect();
    let heading = ["name", "source", "expires", "next renewal"];
    output::table(&heading, &rows, "no hosts");
    for certificate in all {
        if let (Some(problem), Some(next_try)) = (&certificate.problem, &certificate.next_try) {
            output::line(format_args!(
                "{}: {problem} (next attempt at {next_try})",
                certificate.name
            ));
        }
    }
}

fn row(certificate: &CertificateInfo) -> Vec<String> {
    let from = match (certificate.from.as_deref(), &certificate.file) {
        (None, _) => "no certificate".to_owned(),
        (Some("ordered"), _) => "ACME CA".to_owned(),
        (Some("local"), _) => "local CA".to_owned(),
        (Some(from), file) => file.clone().unwrap_or_else(|| from.to_owned()),
    };
    let expires = certificate.ends.clone().unwrap_or_default();
    vec![
        certificate.name.clone(),
        from,
        expires,
        certificate.renewed.clone().unwrap_or_default(),
    ]
}

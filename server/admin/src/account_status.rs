//! The names that commands use for an account's source, trust and contact policy.

use eider_config::Config;
use eider_storage::{AccountSource, ContactPolicy, DisabledBy, Timestamp, Trust};
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::protocol::Failure;

/// The most domains in a contact policy.
const DOMAINS_MAX: usize = 100;

const DISABLED_BY: [(&str, DisabledBy); 3] = [
    ("administrator", DisabledBy::Administrator),
    ("source", DisabledBy::Source),
    ("approval", DisabledBy::Approval),
];

/// Which limits apply to what an account sends to strangers.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, utoipa::ToSchema, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum TrustLevel {
    /// No limits
    Trusted,
    /// The limits for ordinary accounts
    Ordinary,
    /// The limits for new accounts, for `spam.new_account_days` from now
    New,
}

impl TrustLevel {
    /// The value to store. For `New`, the account's period as a new account starts again at `now`.
    pub(crate) fn stored(self, now: Timestamp) -> Trust {
        match self {
            TrustLevel::Trusted => Trust::Trusted,
            TrustLevel::Ordinary => Trust::ORDINARY,
            TrustLevel::New => Trust::NewSince(now),
        }
    }
}

pub(crate) fn trust_name(trust: Trust, config: &Config) -> &'static str {
    match trust {
        Trust::Trusted => "trusted",
        Trust::NewSince(since) if config.spam.is_new(since, eider_base::clock::timestamp()) => {
            "new"
        }
        Trust::NewSince(_) => "ordinary",
    }
}

pub(crate) fn disabled_name(by: DisabledBy) -> &'static str {
    let found = DISABLED_BY.iter().find(|one| one.1 == by);
    found.map_or("", |one| one.0)
}

pub(crate) fn parse_disabled(text: &str) -> Result<DisabledBy, Failure> {
    one_of(&DISABLED_BY, text)
}

pub(crate) fn parse_source(text: &str) -> Result<AccountSource, Failure> {
    one_of(&AccountSource::ALL.map(|one| (one.name(), one)), text)
}

fn one_of<T: Copy>(all: &[(&str, T)], text: &str) -> Result<T, Failure> {
    let found = all.iter().find(|one| one.0 == text);
    found.map(|one| one.1).ok_or_else(|| {
        let names = Vec::from_iter(all.iter().map(|one| one.0)).join(", ");
        Failure::usage(format!("\"{text}\" is not one of: {names}"))
    })
}

pub(crate) fn policy_text(policy: &ContactPolicy) -> String {
    match policy {
        ContactPolicy::Everyone | ContactPolicy::Exempt => "everyone".to_owned(),
        ContactPolicy::Host => "host".to_owned(),
        ContactPolicy::Server => "server".to_owned(),
        ContactPolicy::Domains(domains) => domains.join(","),
    }
}

/// Parses a contact policy. A name without a dot must be a host, so that a mistyped keyword is not taken for a domain.
pub(crate) fn parse_policy(text: &str, config: &Config) -> Result<ContactPolicy, Failure> {
    let domain = |name: &str| {
        let parsed = BareJid::new(None, name.trim()).ok();
        let domain = parsed.map(|jid| jid.domain().to_owned());
        let is_plausible = |domain: &String| domain.contains('.') || config.host(domain).is_some();
        domain.filter(is_plausible).ok_or_else(|| {
            Failure::usage(format!("\"{name}\" is not a domain"))
                .hint("write everyone, host, server, or domains separated by commas")
        })
    };
    Ok(match text {
        // `Everyone` means that no policy is set, so a group's or the host's default applies. `Exempt` overrides such a default.
        "default" => ContactPolicy::Everyone,
        "everyone" => ContactPolicy::Exempt,
        "host" => ContactPolicy::Host,
        "server" => ContactPolicy::Server,
        _ if text.split(',').count() > DOMAINS_MAX => {
            let what = format!("a contact policy can list at most {DOMAINS_MAX} domains");
            return Err(Failure::usage(what));
        }
        _ => ContactPolicy::Domains(text.split(',').map(domain).collect::<Result<_, _>>()?),
    })
}

//! Operations that give access to the HTTP API and the console: tokens and login links.

pub mod declared;

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};

use aws_lc_rs::rand::SystemRandom;
use eider_base::{clock, random};
use eider_net::access::grants::{GrantProblem, Grants, Origin};
use eider_storage::{ApiToken, Creator, Error, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::audit::domain;
use super::{
    ALL_SCOPES, ARCHIVE_SCOPE, Context, Declaration, Entry, Identity, Limit, Needs, Operation,
    Paging,
};
// The macros in `declared` look for these in their parent module.
use super::{AddressField, Input, Request, addresses_in};
use crate::accounts::date;
use crate::console_links::{Link, VALID_SECONDS};
use crate::grant::{Grant, check_has_scopes, creator, hash, later, own_token};
use crate::namespace;
use crate::namespace::Name;
use crate::paging::slice;
use crate::protocol::{Count, Failure, FailureKind};

/// The most tokens of one host, and the most for the whole server. A token with several hosts counts for its first.
const TOKENS_MAX: usize = 1_000;
/// Beyond this total, only tokens for the whole server can be added.
const TOTAL_MAX: u32 = 100_000;
const NAME_BYTES: usize = 64;
const YEAR_SECONDS: u32 = 365 * 86_400;
/// The length of the shortest value that a token can have.
const SECRET_BYTES_MIN: usize = 32;
/// Lets secret scanners recognise a token.
const TOKEN_PREFIX: &str = "eider_";

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<TokenAdd>(),
    Entry::of::<TokenList>(),
    Entry::of::<TokenAdopt>(),
    Entry::of::<TokenRemove>(),
    Entry::of::<ConsoleLink>(),
];

inputs! {
    /// Creates an API token. It cannot have more scopes or hosts than its creator, or outlast the token that creates it.
    pub struct TokenAdd {
        /// A name of at most 64 letters, digits, dots, hyphens and underscores, unique for its host.
        pub name: String,
        /// Its scopes, for example `accounts:read`. `all` and `all:read` do not include `archive:read`.
        pub scopes: Vec<String>,
        /// Limits it to these hosts; by default, it is for the whole server.
        #[serde(default)]
        pub hosts: Vec<String>,
        /// How long it is valid: one year by default, and at most ten.
        pub valid_seconds: Option<u64>,
    }

    /// Lists API tokens by name, including expired ones.
    pub struct TokenList {
        /// Only the tokens that are limited to this host alone.
        pub host: Option<String>,
        /// Continues after the token with this name.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Makes the caller the creator of an API token. If it was paused, it works again, with the tokens, links and hooks that it has
    /// created. The caller needs all its scopes.
    pub struct TokenAdopt {
        /// Its name.
        pub name: String,
        /// Only if the token is limited to this host alone. The administrator of a host must set this.
        pub host: Option<String>,
    }

    /// Revokes an API token on all members, with the tokens and links that it has created. Its hooks are paused.
    pub struct TokenRemove {
        /// Its name.
        pub name: String,
        /// Only if the token is limited to this host alone. The administrator of a host must set this.
        pub host: Option<String>,
    }

    /// Creates a link that logs in to the console once, within ten minutes, on this member.
    pub struct ConsoleLink {
        /// The scopes of the session; by default, the caller's. `archive:read` must be named.
        #[serde(default)]
        pub scopes: Vec<String>,
        /// Limits the session to these hosts; by default, it is for the whole server.
        #[serde(default)]
        pub hosts: Vec<String>,
    }
}

/// An API token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct TokenInfo {
    /// Its name, followed by `@` and its host if the list has another token of that name.
    pub name: String,
    /// Its scopes.
    pub scopes: Vec<String>,
    /// Its hosts; empty for the whole server.
    pub hosts: Vec<String>,
    /// Who created or adopted it, as in the audit log.
    pub created_by: String,
    /// When it was created: `2026-03-01T12:00:00Z`.
    pub created: String,
    /// When it expires.
    pub expires: String,
    /// The account that created it, directly or through other tokens, if that account is disabled.
    pub disabled_creator: Option<String>,
    /// Whether it is refused, because its creator has lost the right to it. `token-adopt` resumes it.
    #[serde(default)]
    pub paused: bool,
    /// Why it is paused.
    pub pause_reason: Option<String>,
}

impl TokenInfo {
    fn new(name: String, token: ApiToken) -> Self {
        Self {
            name,
            scopes: token.scopes,
            hosts: token.hosts,
            created_by: token.created_by,
            created: date(token.created_at),
            expires: date(token.expires_at),
            disabled_creator: None,
            paused: false,
            pause_reason: None,
        }
    }

    fn pause(&mut self, problem: GrantProblem, origin: &Origin) {
        self.paused = true;
        self.pause_reason = Some(problem.to_string());
        if problem == GrantProblem::Disabled {
            self.disabled_creator = Some(origin.name.clone());
        }
    }
}

/// A new API token.
#[derive(Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct NewToken {
    /// The secret for the header `Authorization: Bearer`. It cannot be shown again.
    pub token: String,
    /// Its name, rights and expiry.
    pub info: TokenInfo,
}

/// A new login link for the console.
#[derive(Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LoginLink {
    /// The link, for a browser on the server's machine or at the end of a tunnel to it.
    pub url: String,
    /// Its path and query, for use with another address of the same listener.
    pub path: String,
    /// The address and port in `url`.
    pub listener: String,
    /// When the link expires: `2026-03-01T12:00:00Z`.
    pub expires: String,
}

pub(crate) fn check_name(name: &str) -> Result<(), Failure> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if (1..=NAME_BYTES).contains(&name.len()) && name.chars().all(is_allowed) {
        return Ok(());
    }
    let what = format!(
        "a token's name must have 1 to {NAME_BYTES} letters, digits, dots, hyphens or underscores"
    );
    Err(Failure::new(FailureKind::Usage, what))
}

/// Checks a name from a list, which can end with a host.
fn check_label(label: &str) -> Result<(), Failure> {
    check_name(label.split('@').next().unwrap_or_default())
}

fn names(tokens: &[ApiToken]) -> Vec<Name<'_>> {
    tokens
        .iter()
        .map(|one| Name::new(&one.name, &one.hosts))
        .collect()
}

fn name_taken(name: &str) -> Failure {
    let what = format!("a token with the name {name} already exists");
    Failure::new(FailureKind::Exists, what).hint("choose another name, or remove that token first")
}

fn too_many(limit: usize) -> Failure {
    let what = format!("the limit of {limit} tokens is reached");
    Failure::new(FailureKind::Usage, what)
        .hint("remove expired or unused tokens; see `eider token list`")
}

/// Checks a new token against the limit for its host and the existing names, and returns the name under which to store it. That
/// is `NAME@HOST` if a token of another host already has the name.
async fn admit(context: &Context, name: &str, hosts: &[String]) -> Result<String, Failure> {
    let all = context.storage().token_list(None, "", u32::MAX).await?;
    if all
        .iter()
        .filter(|one| one.hosts.first() == hosts.first())
        .count()
        >= TOKENS_MAX
    {
        return Err(too_many(TOKENS_MAX));
    }
    let unique = Name::new(name, hosts).unique_among(&names(&all));
    unique.ok_or_else(|| name_taken(name))
}

/// When a new token expires, given that its creator's rights end at `own`.
fn expiry(
    valid_seconds: Option<u64>,
    own: Option<Timestamp>,
    now: Timestamp,
) -> Result<Timestamp, Failure> {
    let own = own.unwrap_or(Timestamp(i64::MAX));
    let Some(seconds) = valid_seconds else {
        return Ok(later(now, YEAR_SECONDS).min(own));
    };
    let seconds = u32::try_from(seconds).ok();
    let Some(seconds) = seconds.filter(|seconds| (1..=10 * YEAR_SECONDS).contains(seconds)) else {
        let what = "a token can be valid for one second up to 3650 days";
        return Err(Failure::new(FailureKind::Usage, what));
    };
    if later(now, seconds) > own {
        let what = format!(
            "the new token cannot outlive your own access, which expires at {}",
            date(own)
        );
        return Err(Failure::new(FailureKind::Forbidden, what));
    }
    Ok(later(now, seconds))
}

/// The token that a request names, among all or among those of one host.
async fn find(context: &Context, name: &str, host: Option<&str>) -> Result<ApiToken, Failure> {
    check_label(name)?;
    let mut tokens = context.storage().token_list(host, "", u32::MAX).await?;
    let at = namespace::find(&names(&tokens), name)?.ok_or_else(|| missing(name))?;
    Ok(tokens.swap_remove(at))
}

fn missing(name: &str) -> Failure {
    let what = match audited_name(name) {
        Some(name) => format!("there is no token with the name {name}"),
        None => "there is no token with this name; a token's value does not serve as its name"
            .to_owned(),
    };
    Failure::new(FailureKind::NotFound, what).hint("eider token list")
}

/// The name of a token, as messages and the audit log may have it. Users may pass the value instead by mistake, and a declared
/// value can be any long text. So a long text is hidden, unless it is a short name with a host.
fn audited_name(label: &str) -> Option<&str> {
    let is_short = |text: &str| text.len() < SECRET_BYTES_MIN;
    let is_host = |host: &str| {
        host.contains('.')
            && host
                .chars()
                .all(|c| c.is_alphanumeric() || ".-".contains(c))
    };
    let has_host = label
        .split_once('@')
        .is_some_and(|(name, host)| is_short(name) && is_host(host));
    (is_short(label) || has_host).then_some(label)
}

/// Checks that the token `own` could have created `adopted`.
async fn check_parent(
    context: &Context,
    own: &ApiToken,
    adopted: &ApiToken,
) -> Result<(), Failure> {
    // The two would otherwise be each other's creators, and depend on no person.
    let creators = context.storage().token_creators(own).await?;
    if own.id == adopted.id || creators.contains(&Creator::token(adopted).name) {
        let what = "a token cannot adopt itself, or a token from which it comes";
        return Err(Failure::new(FailureKind::Forbidden, what).hint("ask an administrator"));
    }
    if adopted.expires_at > own.expires_at {
        let what = format!(
            "the token would outlive your own access, which expires at {}",
            date(own.expires_at)
        );
        return Err(Failure::new(FailureKind::Forbidden, what));
    }
    Ok(())
}

impl Operation for TokenAdd {
    type Output = NewToken;
    const DECLARATION: Declaration = Declaration::changes("tokens", "token-add")
        .needs(Needs::Database)
        .title("Create API token");
    concerns!(hosts);
    audit!(name, scopes, hosts, valid_seconds);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        check_name(&self.name)?;
        let (caller, now) = (&context.caller, clock::timestamp());
        let Grant { scopes, hosts } =
            Grant::new(caller, self.scopes, &self.hosts, &context.config)?;
        let own = own_token(context).await?;
        let own_expiry = own.as_ref().map(|own| own.expires_at);

        // Revoking a token also revokes those that name it here, so a console session that came from a token names that token.
        let created_by = own.map_or_else(|| caller.name(), |own| Creator::token(&own).name);
        let token = format!(
            "{TOKEN_PREFIX}{}",
            random::token::<32>(&SystemRandom::new())
        );
        let name = admit(context, &self.name, &hosts).await?;
        let total_max = if hosts.is_empty() {
            u32::MAX
        } else {
            TOTAL_MAX
        };
        let record = ApiToken {
            id: hash(&token),
            name,
            scopes,
            hosts,
            created_by,
            created_at: now,
            expires_at: expiry(self.valid_seconds, own_expiry, now)?,
        };
        match context.storage().token_add(&record, total_max).await {
            Ok(()) => Ok(NewToken {
                token,
                info: TokenInfo::new(self.name, record),
            }),
            Err(Error::Conflict(_)) => Err(name_taken(&self.name)),
            Err(Error::Full(_)) => Err(too_many(TOTAL_MAX as usize)),
            Err(error) => Err(error.into()),
        }
    }
}

impl Operation for TokenList {
    type Output = Vec<TokenInfo>;
    const DECLARATION: Declaration = Declaration::reads("tokens", "token-list")
        .paged(Paging::By("name"))
        .needs(Needs::Database);
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (host, after) = (domain(self.host)?, self.after.unwrap_or_default());
        if !after.is_empty() {
            check_label(&after)?;
        }
        let tokens = context
            .storage()
            .token_list(host.as_deref(), "", u32::MAX)
            .await?;
        let labels = namespace::labels(&names(&tokens));
        let labelled: Vec<(String, ApiToken)> = labels.into_iter().zip(tokens).collect();
        let page = slice(labelled, Some(after.as_str()), self.limit, |one| &one.0);

        let grants = Grants::new(&context.config);
        let mut origins = HashMap::new();
        let mut infos = Vec::new();
        for (name, token) in page {
            // What comes from a declared token also depends on its own scopes, hosts and expiry.
            let known: Option<&Origin> = origins.get(&token.created_by);
            if known.is_none_or(|origin| origin.name == Creator::CONFIGURATION) {
                let origin = Origin::of(context.storage(), &token).await?;
                origins.insert(token.created_by.clone(), origin);
            }
            let origin = &origins[&token.created_by];
            let mut info = TokenInfo::new(name, token);
            if let Err(problem) = grants.check_token(origin, &info.hosts) {
                info.pause(problem, origin);
            }
            infos.push(info);
        }
        Ok(infos)
    }
}

impl Operation for TokenAdopt {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("tokens", "token-adopt")
        .needs(Needs::Database)
        .title("Adopt token")
        .success("The token is now yours.")
        .warning("It works again for anybody who has it, and so does everything that it has created. Its former creator may have kept a copy.");
    concerns!(host);

    fn audit(&self) -> Value {
        json!({ "name": audited_name(&self.name), "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let token = find(context, &self.name, domain(self.host)?.as_deref()).await?;
        check_has_scopes(&context.caller, &token.scopes)?;
        if token.is_declared() {
            let what = format!("the token {} belongs to the configuration", self.name);
            return Err(Failure::usage(what).hint("declare its value again to resume it"));
        }
        if let Some(own) = own_token(context).await? {
            check_parent(context, &own, &token).await?;
        }

        let by = creator(context).await?.name;
        if !context.storage().token_adopt(&token.id, &by).await? {
            return Err(missing(&self.name));
        }
        context.accounts().sessions.hooks.recheck_tokens().await;
        tracing::info!(name = token.name, by, "token adopted by command");
        Ok(Count { count: 1 })
    }
}

impl Operation for TokenRemove {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("tokens", "token-remove")
        .needs(Needs::Database)
        .title("Revoke token")
        .success("The token was revoked.")
        .warning("Programs that use this token, or one that it has created, lose their access.");
    concerns!(host);

    fn audit(&self) -> Value {
        json!({ "name": audited_name(&self.name), "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let host = domain(self.host)?;
        let token = find(context, &self.name, host.as_deref()).await?;
        if !context
            .storage()
            .token_remove(host.as_deref(), &token.name)
            .await?
        {
            return Err(missing(&self.name));
        }
        context.accounts().sessions.hooks.recheck_tokens().await;
        tracing::info!(name = token.name, "token revoked by command");
        Ok(Count { count: 1 })
    }
}

impl Operation for ConsoleLink {
    type Output = LoginLink;
    const DECLARATION: Declaration = Declaration::changes("console", "console-link");
    concerns!(hosts);
    audit!(scopes, hosts);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (caller, links) = (&context.caller, &context.live()?.console_links);
        let token = match &caller.identity {
            Identity::SystemUser => None,
            Identity::Token { id, .. } => Some(id.clone()),
            // The new session would outlive this one.
            _ => {
                return Err(Failure::new(
                    FailureKind::Forbidden,
                    "a session cannot create login links",
                ));
            }
        };
        let Some(&bound) = links.listener.get() else {
            let failure = Failure::new(
                FailureKind::Configuration,
                "the console's listener is disabled",
            );
            return Err(failure.hint("set listeners.http.enabled = true, and restart the server"));
        };
        let scopes = match &caller.scopes {
            _ if !self.scopes.is_empty() => self.scopes,
            Limit::All => vec![ALL_SCOPES.to_owned()],
            Limit::Only(own) => own
                .iter()
                .filter(|scope| *scope != ARCHIVE_SCOPE)
                .cloned()
                .collect(),
        };
        let expires = later(clock::timestamp(), VALID_SECONDS);
        let secret = links.add(Link {
            grant: Grant::new(caller, scopes, &self.hosts, &context.config)?,
            created_by: caller.name(),
            token,
            expires,
        });
        let listener = if bound.ip().is_unspecified() {
            SocketAddr::from((Ipv4Addr::LOCALHOST, bound.port()))
        } else {
            bound
        };
        // The listener accepts plain HTTP only from its own machine.
        let scheme = if listener.ip().is_loopback() {
            "http"
        } else {
            "https"
        };
        let path = format!("/console/login?link={secret}");
        Ok(LoginLink {
            url: format!("{scheme}://{listener}{path}"),
            path,
            listener: listener.to_string(),
            expires: date(expires),
        })
    }
}

//! The caller of an operation, and the authorization check that all front ends share.

use std::net::IpAddr;
use std::sync::Arc;

use eider_config::Config;
use eider_core::sessions::SessionHandle;
use eider_net::access::grants::includes_scope;
pub use eider_net::access::grants::{ALL_READ_SCOPES, ALL_SCOPES, ARCHIVE_SCOPE};
use eider_net::access::{Policy, Subject};
use eider_storage::Creator;
use eider_xmpp::jid::Jid;
use serde_json::Value;

use super::{Declaration, FrontEnd};
use crate::audit::RequestId;
use crate::protocol::{Failure, FailureKind};

/// Who has been authenticated.
#[derive(Clone)]
pub enum Identity {
    /// The server's own system user.
    SystemUser,
    /// Another member, which has already authorized the original caller.
    Member,
    /// The server itself, when it applies the declarations.
    Configuration,
    /// An account, through this session.
    Account(Arc<SessionHandle>),
    /// A program with an API token.
    Token {
        /// The token's id, which is never reused.
        id: String,
        name: String,
    },
    /// A browser with a console session.
    Console {
        /// The administrator's bare JID, or `None` after a login with a link from `eider console`.
        account: Option<String>,
        /// The session's id. It is not a secret.
        session: String,
        /// The id of the token that created the session's link, if one did.
        token: Option<String>,
    },
}

/// The scopes or the hosts that a caller has been granted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Limit {
    /// All, including future ones.
    All,
    /// Only these.
    Only(Vec<String>),
}

impl Limit {
    /// Whether it includes this host. For scopes, use [`Caller::has_scope`].
    pub fn allows(&self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(names) => names.iter().any(|allowed| allowed == name),
        }
    }
}

/// An authenticated caller and its rights. Each front end builds one, and leaves the decision to [`authorize`].
#[derive(Clone)]
pub struct Caller {
    pub identity: Identity,
    pub front_end: FrontEnd,
    /// Its scopes, for example `accounts:read`.
    pub scopes: Limit,
    pub hosts: Limit,
    /// The client's address, if the request came over the network.
    pub peer: Option<IpAddr>,
    /// The id of its request, if that came through the API.
    pub request_id: Option<RequestId>,
}

impl Caller {
    /// Whoever can open the control socket or the database.
    pub const CONTROL_SOCKET: Self = Self::unlimited(Identity::SystemUser);
    /// A member that forwards a request.
    pub const MEMBER: Self = Self::unlimited(Identity::Member);
    /// The declared accounts, groups, rooms and tokens.
    pub const CONFIGURATION: Self = Self::unlimited(Identity::Configuration);

    const fn unlimited(identity: Identity) -> Self {
        Self {
            identity,
            front_end: FrontEnd::ControlSocket,
            scopes: Limit::All,
            hosts: Limit::All,
            peer: None,
            request_id: None,
        }
    }

    /// The caller for a session that sends an ad-hoc command to `host`. It may administer that host if the access rules allow it,
    /// and never another host.
    pub fn account(session: &Arc<SessionHandle>, host: &str, policy: &Policy) -> Self {
        let subject = Subject {
            account: session.account.map(|_| session.bare.as_str()),
            host: Some(session.bare.domain()),
            address: session.peer(),
        };
        let is_admin = policy.may_administer(host, &subject);
        Self {
            identity: Identity::Account(session.clone()),
            front_end: FrontEnd::AdHoc,
            scopes: Limit::All,
            hosts: Limit::Only(Vec::from_iter(is_admin.then(|| host.to_owned()))),
            peer: session.peer(),
            request_id: None,
        }
    }

    /// The session that is waiting for the result, if any.
    pub fn session(&self) -> Option<&Arc<SessionHandle>> {
        match &self.identity {
            Identity::Account(session) => Some(session),
            _ => None,
        }
    }

    /// Its name for people, as in the audit log: `anna@example.org`, `token backups` or `system user`.
    pub fn name(&self) -> String {
        match &self.identity {
            Identity::SystemUser => "system user".to_owned(),
            Identity::Member => "cluster member".to_owned(),
            Identity::Configuration => Creator::CONFIGURATION.to_owned(),
            Identity::Account(session) => session.bare.as_str().to_owned(),
            Identity::Token { name, .. } => format!("token {name}"),
            Identity::Console {
                account, session, ..
            } => account.clone().unwrap_or_else(|| format!("link {session}")),
        }
    }

    /// The fields of an operation's result that it must not see, as an object with the empty values that it gets instead.
    pub(crate) fn withheld_fields(&self, declaration: &Declaration) -> Option<Value> {
        let fields = declaration.withheld?;
        let may_read = self.has_scope(&format!("{}:read", declaration.area));
        (!may_read).then(fields)
    }

    /// Whether it has a scope, such as `accounts:read`.
    pub fn has_scope(&self, scope: &str) -> bool {
        match &self.scopes {
            Limit::All => scope != ARCHIVE_SCOPE || self.front_end == FrontEnd::ControlSocket,
            Limit::Only(own) => includes_scope(own, scope),
        }
    }
}

/// Decides whether a caller may run an operation that concerns these addresses. The member that received the request calls this
/// before forwarding, because a forwarded request does not carry its caller.
///
/// # Errors
/// `Forbidden`, with the missing front end, scope or host.
pub fn authorize(
    caller: &Caller,
    declaration: &Declaration,
    concerns: &[&str],
    config: &Config,
) -> Result<(), Failure> {
    let refuse = |what: String| Err(Failure::new(FailureKind::Forbidden, what));
    let (name, scope) = (declaration.name, declaration.scope());
    if !declaration.front_ends.contains(&caller.front_end) {
        return refuse(format!("{name} is not available through this interface"));
    }
    if !caller.has_scope(&scope) {
        return refuse(format!("{name} requires the scope {scope}"));
    }
    if caller.hosts == Limit::All {
        return Ok(());
    }
    if concerns.is_empty() {
        let what = format!(
            "this {name} request concerns all hosts, and you do not administer all of them"
        );
        return Err(Failure::new(FailureKind::Forbidden, what)
            .hint("if it takes a host, name yours: --host, or `host` in the API"));
    }
    for address in concerns {
        if !host_of(address, config).is_some_and(|host| caller.hosts.allows(host)) {
            return refuse(format!("you do not administer the host of {address}"));
        }
    }
    Ok(())
}

/// The host that an account, a room, a service or a domain belongs to.
pub fn host_of<'a>(address: &str, config: &'a Config) -> Option<&'a str> {
    let jid = Jid::parse(address).ok()?;
    let host = config.host(jid.domain()).or_else(|| {
        let mut hosts = config.hosts.iter();
        hosts.find(|host| host.service_domains().any(|domain| domain == jid.domain()))
    })?;
    Some(host.name.as_str())
}

//! Reports the API tokens, links and components that are paused, or have no known creator.

use eider_base::clock;
use eider_net::access::grants::GrantProblem;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::accounts::date;
use crate::operations::components::ComponentList;
use crate::operations::invitations::InvitationList;
use crate::operations::tokens::{TokenInfo, TokenList};

/// Only this many of the newest links are checked.
const LINKS_MAX: u32 = 10_000;

const PAUSED: Kind = Kind {
    id: "token-paused",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "the API token {token} is paused: {reason}",
    effect: "programs that use it get status 401, and the links and hooks that it has created are paused",
    remedy: "if its former creator has no copy of it, run `eider token adopt {token}`; otherwise replace it, and run `eider token remove {token}`",
};

const CREATOR_DISABLED: Kind = Kind {
    id: "token-creator-disabled",
    what: "the API token {token} is paused, because its creator {account} is disabled",
    ..PAUSED
};

const LINKS_PAUSED: Kind = Kind {
    id: "invitations-paused",
    severity: Severity::Note,
    symptom: Symptom::Authentication,
    what: "invitations or password reset links are paused ({count}), after a removal or because their creators have lost a right",
    effect: "people who have received these links cannot use them",
    remedy: "see `eider invite list`, and run `eider invite adopt ID` for each link that should work again",
};

const MEMBER_SUSPENDED: Kind = Kind {
    id: "invitations-member-suspended",
    what: "invitations into rooms are paused ({count}), because an account source has suspended a member of each room",
    remedy: "see `eider invite list`, and hand out new links; the paused ones work again if the member returns",
    ..LINKS_PAUSED
};

const COMPONENT_PAUSED: Kind = Kind {
    id: "component-paused",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the component {domain} is paused: {reason}",
    effect: "it cannot connect, and the stanzas for it wait",
    remedy: "if its former creator does not know its secret, run `eider component adopt {domain}`; otherwise remove it, and add it with a new secret",
};

const COMPONENT_CREATOR_UNKNOWN: Kind = Kind {
    id: "component-creator-unknown",
    severity: Severity::Note,
    what: "the component {domain} has no known creator",
    effect: "it is not paused when the administrator who added it loses that right",
    remedy: "if only current administrators know its secret, run `eider component adopt {domain}`; otherwise remove it, and add it with a new secret",
    ..COMPONENT_PAUSED
};

const LINK_CREATOR_UNKNOWN: Kind = Kind {
    id: "invitation-creator-unknown",
    what: "the invitation or password reset link {id} has no known creator",
    effect: "it is not paused when the administrator who created it loses that right",
    remedy: "if it is still needed, run `eider invite adopt {id}`; otherwise run `eider invite revoke {id}`",
    ..LINKS_PAUSED
};

pub const KINDS: &[&Kind] = &[
    &PAUSED,
    &CREATOR_DISABLED,
    &LINKS_PAUSED,
    &MEMBER_SUSPENDED,
    &COMPONENT_PAUSED,
    &COMPONENT_CREATOR_UNKNOWN,
    &LINK_CREATOR_UNKNOWN,
];

fn token_finding(token: &TokenInfo) -> Option<Finding> {
    let reason = token.pause_reason.as_ref()?;
    Some(match &token.disabled_creator {
        Some(account) => CREATOR_DISABLED.finding(&[("token", &token.name), ("account", account)]),
        None => PAUSED.finding(&[("token", &token.name), ("reason", reason)]),
    })
}

pub(super) async fn check(server: &dyn Server) -> Vec<Finding> {
    let tokens = TokenList {
        host: None,
        after: None,
        limit: None,
    };
    let links = InvitationList {
        host: None,
        after: None,
        limit: LINKS_MAX,
    };
    let components = ComponentList {
        after: None,
        limit: None,
    };
    // Other checks report a database that does not answer, and a server that is not running.
    let components = server.call(components).await.unwrap_or_default();
    // Without the database, the list of components has no creators.
    let Ok(tokens) = server.call(tokens).await else {
        return Vec::new();
    };
    let links = server.call(links).await.unwrap_or_default();

    let now = date(clock::timestamp());
    let unexpired = tokens.iter().filter(|token| token.expires > now);
    let mut findings = Vec::from_iter(unexpired.filter_map(token_finding));
    // Adopting does not resume a link that a suspension has paused.
    let suspension = GrantProblem::MemberSuspended.to_string();
    let reasons = links.iter().filter_map(|link| link.paused.as_deref());
    let (suspended, others): (Vec<_>, Vec<_>) = reasons.partition(|reason| *reason == suspension);
    for (kind, count) in [
        (&LINKS_PAUSED, others.len()),
        (&MEMBER_SUSPENDED, suspended.len()),
    ] {
        if count > 0 {
            findings.push(kind.finding(&[("count", &count)]));
        }
    }
    for one in &components {
        if let Some(reason) = &one.paused {
            findings
                .push(COMPONENT_PAUSED.finding(&[("domain", &one.component), ("reason", reason)]));
        }
        if !one.configured && one.created_by.is_none() {
            findings.push(COMPONENT_CREATOR_UNKNOWN.finding(&[("domain", &one.component)]));
        }
    }
    for link in links.iter().filter(|link| link.created_by.is_none()) {
        findings.push(LINK_CREATOR_UNKNOWN.finding(&[("id", &link.id)]));
    }
    findings
}

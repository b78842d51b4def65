//! Normalises the domains and JIDs in the configuration, so that they can be compared as strings, and explains why an invalid
//! one is invalid.

use eider_xmpp::jid::{BareJid, Jid, prepare_domain, prepare_localpart};

use crate::{Config, Host};

impl Host {
    pub(crate) fn normalise(&mut self) {
        domain(&mut self.name);
        self.anonymous_domains.iter_mut().for_each(domain);
        self.admins.iter_mut().for_each(account);
        self.source.local_accounts.iter_mut().for_each(localpart);
        for entry in self.blocklist.iter_mut().chain(&mut self.allowlist) {
            if let Ok(prepared) = Jid::parse(entry.trim()) {
                *entry = prepared.as_str().to_owned();
            }
        }
    }
}

impl Config {
    /// Normalises every domain, JID and localpart. Invalid ones are left for validation to report.
    pub(crate) fn normalise(&mut self) {
        self.hosts.iter_mut().for_each(Host::normalise);
        self.admin.accounts.iter_mut().for_each(account);
        self.alerts.recipients.iter_mut().for_each(account);
        self.spam.open_accounts.iter_mut().for_each(account);
        self.public_name.iter_mut().for_each(domain);
        self.tls.default_host.iter_mut().for_each(domain);
        for rule in &mut self.access.rules {
            rule.accounts.iter_mut().for_each(account);
            rule.hosts.iter_mut().for_each(domain);
        }
        for assignment in &mut self.traffic.assign {
            assignment.accounts.iter_mut().for_each(account);
            assignment.hosts.iter_mut().for_each(domain);
        }
        for component in &mut self.components {
            domain(&mut component.name);
            component.upload_account.iter_mut().for_each(account);
            let others = component.additional_names.iter_mut();
            others
                .chain(component.hosts.iter_mut().flatten())
                .for_each(domain);
        }
        for hook in &mut self.hooks {
            hook.hosts.iter_mut().for_each(domain);
            hook.jid.iter_mut().for_each(account);
            hook.account.iter_mut().for_each(account);
        }
        for service in &mut self.push.services {
            service.hosts.iter_mut().for_each(domain);
        }
        for command in &mut self.commands {
            command.hosts.iter_mut().for_each(domain);
        }
        let federation = &mut self.federation;
        for one in &mut federation.domains {
            domain(&mut one.name);
        }
        for rule in &mut federation.rules {
            rule.accounts.iter_mut().for_each(account);
            let domains = rule.hosts.iter_mut().chain(&mut rule.domains);
            domains.for_each(domain);
        }
        self.registration.reserved.iter_mut().for_each(localpart);
        self.normalise_declarations();
    }

    fn normalise_declarations(&mut self) {
        for one in &mut self.accounts {
            account(&mut one.name);
        }
        for group in &mut self.groups {
            // A group's name is not a localpart, and keeps its case.
            if let Some((name, host)) = group.name.trim().rsplit_once('@')
                && let Ok(host) = prepare_domain(host).map(String::from)
            {
                group.name = format!("{name}@{host}");
            }
            let members = group.members.iter_mut().flatten();
            members.chain(&mut group.room).for_each(account);
        }
        for room in &mut self.rooms {
            account(&mut room.name);
            let lists = [&mut room.owners, &mut room.admins, &mut room.members];
            lists.into_iter().flatten().flatten().for_each(account);
        }
        for token in &mut self.tokens {
            token.hosts.iter_mut().for_each(domain);
        }
    }
}

fn localpart(name: &mut String) {
    if let Ok(prepared) = prepare_localpart(name.trim()).map(String::from) {
        *name = prepared;
    }
}

fn domain(name: &mut String) {
    if let Ok(prepared) = prepare_domain(name.trim()).map(String::from) {
        *name = prepared;
    }
}

fn account(jid: &mut String) {
    let text = jid.trim();
    if let Ok(prepared) = BareJid::parse(text.strip_prefix("xmpp:").unwrap_or(text)) {
        *jid = prepared.as_str().to_owned();
    }
}

/// Why a text is not a domain.
pub(crate) fn domain_fault(name: &str) -> String {
    let bare = name.split_once("://").map_or(name, |(_, rest)| rest);
    let bare = bare
        .split(['/', ':', '@'])
        .find(|part| part.contains('.'))
        .unwrap_or(bare);
    let is_domain = bare != name && prepare_domain(bare).is_ok();
    let forbidden = name
        .chars()
        .find(|c| !c.is_alphanumeric() && !matches!(c, '-' | '.'));
    match forbidden {
        _ if name.is_empty() => "is missing: set a domain, for example example.org".to_owned(),
        _ if is_domain => format!("must be only the domain: {bare}"),
        Some(c) => format!("must be a domain, for example example.org: {c:?} is not allowed"),
        None => "must be a domain, for example example.org".to_owned(),
    }
}

/// Why a text is not an account's bare JID.
pub(crate) fn account_fault(jid: &str) -> String {
    const FORBIDDEN: &[char] = &['"', '&', '\'', ':', '<', '>', ' '];
    let (local, rest) = jid.split_once('@').unwrap_or((jid, ""));
    match (
        rest.split_once('/'),
        local.chars().find(|c| FORBIDDEN.contains(c)),
    ) {
        (_, Some(c)) => {
            format!(
                "must be a bare JID, for example user@example.org: {c:?} is not allowed before the @"
            )
        }
        (Some((host, _)), _) => format!("must be a bare JID, without a resource: {local}@{host}"),
        _ if rest.is_empty() => {
            "must be a bare JID with a domain, for example user@example.org".to_owned()
        }
        _ => "must be a bare JID, for example user@example.org".to_owned(),
    }
}

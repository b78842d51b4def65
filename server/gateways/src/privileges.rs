//! Notifications for privileged components: their permissions and delegations (XEP-0355, XEP-0356), the presence of local
//! accounts, and roster changes.

use std::sync::Arc;

use eider_config::{Config, ConfigWatch, ExternalComponent, Permission};
use eider_core::messages::federation::RemoteDomains;
use eider_core::presence::{PresenceWatcher, unavailable_of};
use eider_core::sessions::SessionHandle;
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::{delegation, privilege};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

/// The messages for a component that connects: one from each host that grants it permissions or delegates namespaces to it.
pub fn announcements(config: &Config, component: &ExternalComponent) -> Vec<Stanza> {
    let delegations = component.delegations.iter();
    let delegated = delegations.map(|one| (one.namespace.as_str(), one.attributes.as_slice()));
    let delegated = if component.delegations.is_empty() {
        None
    } else {
        Some(delegation::announcement(delegated))
    };
    let payloads = permissions(component)
        .to_element()
        .into_iter()
        .chain(delegated);
    let payloads: Vec<Element> = payloads.collect();
    let hosts = config.hosts.iter().map(|host| host.name.as_str());
    let hosts = hosts.filter(|host| !payloads.is_empty() && config.trusts(component, host));
    let message = |host: &str| {
        let message = Element::new("message", ns::CLIENT)
            .with_attr("from", host)
            .with_attr("to", component.name.as_str())
            .with_children(payloads.iter().cloned());
        Stanza::from_element(&message)
    };
    hosts.map(message).collect()
}

fn permissions(component: &ExternalComponent) -> privilege::Permissions<'_> {
    let allowed = &component.privileges;
    let requests = allowed.requests.iter();
    let requests = requests.filter(|one| one.allow != Permission::None);
    privilege::Permissions {
        roster: (allowed.roster != Permission::None)
            .then(|| (allowed.roster.as_str(), gets_roster_pushes(component))),
        message: allowed.messages,
        presence: allowed.presence,
        iq: requests
            .map(|one| (one.namespace.as_str(), one.allow.as_str()))
            .collect(),
    }
}

fn gets_roster_pushes(component: &ExternalComponent) -> bool {
    // A push reveals the roster, so it needs the permission to read. `allows(true)` would ask about writing.
    component.privileges.roster_push && component.privileges.roster.allows(false)
}

/// A client's presence for a component, if the component may receive it.
pub fn presence_for(
    config: &Config,
    component: &ExternalComponent,
    client: &SessionHandle,
) -> Option<Stanza> {
    let is_entitled = component.privileges.presence
        && client.account.is_some()
        && config.trusts(component, client.bare.domain());
    let presence = client.presence().filter(|_| is_entitled)?;
    let to = BareJid::parse(&component.name).ok()?;
    Some(presence.rewrite().to(to).build())
}

/// Forwards presence and roster changes to the components that have the privilege for them.
pub struct Watcher {
    /// The current configuration.
    pub config: ConfigWatch,
    /// The route to components.
    pub remote_domains: Arc<RemoteDomains>,
}

impl Watcher {
    /// Sends a stanza to each component that matches `is_entitled` and that the account's host trusts.
    fn tell(
        &self,
        account: &BareJid,
        is_entitled: impl Fn(&ExternalComponent) -> bool,
        stanza: impl Fn() -> Stanza,
    ) {
        let config = self.config.borrow().clone();
        let components = config.components.iter();
        for component in components.filter(|one| is_entitled(one)) {
            if config.trusts(component, account.domain())
                && let Ok(to) = BareJid::parse(&component.name)
            {
                self.remote_domains.tell(stanza().rewrite().to(to).build());
            }
        }
    }
}

impl PresenceWatcher for Watcher {
    fn available(&self, session: &Arc<SessionHandle>, presence: &Stanza, initial: bool) {
        // Only initial presence is forwarded, not later changes of status. A session without an account is not a local user's.
        if initial && session.account.is_some() {
            let is_entitled = |one: &ExternalComponent| one.privileges.presence;
            self.tell(&session.bare, is_entitled, || presence.clone());
        }
    }

    fn unavailable(&self, session: &Arc<SessionHandle>) {
        if session.account.is_some() {
            let is_entitled = |one: &ExternalComponent| one.privileges.presence;
            self.tell(&session.bare, is_entitled, || unavailable_of(&session.full));
        }
    }

    fn missed_events(&self, _: &Arc<SessionHandle>) {}

    fn subscription_changed<'a>(
        &'a self,
        _: &'a BareJid,
        _: &'a BareJid,
        _: bool,
    ) -> BoxFuture<'a, ()> {
        Box::pin(std::future::ready(()))
    }

    fn roster_changed(&self, account: &BareJid, query: &Element) {
        self.tell(account, gets_roster_pushes, || {
            let id = format!("roster-{}", query.attr("ver").unwrap_or_default());
            let push = Element::new("iq", ns::CLIENT)
                .with_attr("type", "set")
                .with_attr("id", id)
                .with_attr("from", account.as_str())
                .with_child(query.clone());
            Stanza::from_element(&push)
        });
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use eider_config::load::from_text;

    use super::*;

    #[test]
    fn privileges_are_announced_by_each_trusting_host() {
        let text = "hosts = [{ name = 'a.example' }, { name = 'b.example' }]\n\
                    [[components]]\nname = 'irc.a.example'\nsecret = 's'\n\
                    [[components]]\nname = 'x.a.example'\nsecret = 's'\nprivileges.roster = 'set'\nprivileges.messages = true\n\
                    delegations = [{ namespace = 'urn:xmpp:mam:2', attributes = ['node'] }]\n\
                    [[components]]\nname = 'far.example'\nsecret = 's'\nhosts = ['a.example', 'b.example']\nprivileges.presence = true";
        let config = from_text(Path::new("eider.toml"), text).expect("valid");
        let announced = |at: usize| {
            let announced = announcements(&config, &config.components[at]).into_iter();
            announced
                .map(|one| String::from_utf8_lossy(one.as_bytes()).into_owned())
                .collect::<Vec<_>>()
        };
        assert!(announced(0).is_empty());
        let expected = "<message from='a.example' to='x.a.example'><privilege xmlns='urn:xmpp:privilege:2'>\
                        <perm access='roster' type='set' push='false'/><perm access='message' type='outgoing'/></privilege>\
                        <delegation xmlns='urn:xmpp:delegation:2'><delegated namespace='urn:xmpp:mam:2'>\
                        <attribute name='node'/></delegated></delegation></message>";
        assert_eq!(announced(1), [expected]);
        assert_eq!(announced(2).len(), 2);
    }
}

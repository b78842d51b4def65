//! The `[[hooks]]` sections and `[hook_api]`: programs outside the server that are notified of events, or asked to allow them.

use std::collections::BTreeSet;

use axum::http::Uri;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eider_xmpp::jid::BareJid;
use ipnet::IpNet;

use crate::schema::{Describe, choice, section};
use crate::validate::Findings;
use crate::{Config, Secret, ranges};

/// The prefix of a signing secret in the Standard Webhooks specification.
pub const SECRET_PREFIX: &str = "whsec_";

section! {
    /// One hook. It has exactly one target: `url`, `command` or `jid`.
    pub struct Hook {
        /// A unique name of lowercase letters, digits and hyphens. Waiting events are stored under this name.
        pub name: String = String::new(),
        /// The events of which the hook is notified.
        pub events: Vec<HookEventKind> = Vec::new(),
        /// The actions that the hook is asked to allow or refuse. Requires `on_failure`.
        pub filters: Vec<HookFilter> = Vec::new(),
        /// What happens to a filtered action if the hook fails or has stopped answering, but not if it is overloaded. There is
        /// no default.
        pub on_failure: Option<HookFallback> = None,
        /// Limits the hook to events that concern these hosts. If empty, it gets those of all hosts and of the server itself.
        pub hosts: Vec<String> = Vec::new(),
        /// Makes the hook a bot: it gets only the messages to this bare JID, in order per sender, and they are not stored for
        /// offline delivery. Its only event must be "message".
        pub account: Option<String> = None,
        /// An `http` or `https` URL that gets each event as a POST request. Requires `secret`.
        pub url: Option<String> = None,
        /// The key that signs requests to `url`: `whsec_` followed by 24 to 64 random bytes in Base64.
        pub secret: Option<Secret> = None,
        /// A program and its arguments. It keeps running, reads one JSON event per line, and answers each with one line.
        pub command: Vec<String> = Vec::new(),
        /// A bare JID that gets each event as a message. It cannot have `filters`.
        pub jid: Option<String> = None,
        /// How long to wait for an answer. The time in which the hook answers earlier calls does not count.
        #[option(range(1..=60_000))]
        pub timeout_ms: u32 = 5_000,
        /// The most events that the hook gets at once, and separately the most filter calls. Further ones wait.
        // The default is below the API's 64 requests at once, because a bot calls the API while it holds an event.
        #[option(counted_per_member, range(1..=256))]
        pub concurrent_calls: u32 = 32,
        /// The number of stored events that may wait for the hook. Beyond it, the oldest are dropped.
        #[option(counted_per_cluster, at_least(1))]
        pub backlog_events: u32 = 100_000,
        /// The size of the stored events that may wait for the hook. Beyond it, the oldest are dropped.
        #[option(counted_per_cluster, at_least(1))]
        pub backlog_bytes: u64 = 256 * 1024 * 1024,
    }
}

section! {
    /// The targets that are allowed for hooks that are added at run time.
    pub struct HookApi {
        /// The networks in which the address of a URL must be. It is checked for every connection.
        pub networks: Vec<IpNet> = Vec::new(),
        /// Whether a JID may be the target.
        pub allow_jids: bool = false,
    }
}

choice! {
    /// An event of which a hook can be notified.
    pub enum HookEventKind {
        /// A message was accepted for an account, a component or a remote server.
        Message = "message",
        /// Like "message", but only if the account has no connected client that gets it.
        OfflineMessage = "offline_message",
        /// A message was sent to the occupants of a room.
        RoomMessage = "room_message",
        /// A client changed its presence.
        Presence = "presence",
        /// A session started.
        Login = "login",
        /// A session ended.
        Logout = "logout",
        /// An account was created, removed, disabled or enabled, or its password was changed.
        Account = "account",
        /// A user reported spam or abuse.
        Report = "report",
        /// An alert began or ended.
        Alert = "alert",
        /// A file transfer through the proxy ended. The event is its usage record.
        Transfer = "transfer",
        /// A user became a member or subscriber of a room, or stopped being one.
        RoomMember = "room_member",
    }
}

choice! {
    /// An action that a hook can allow or refuse.
    pub enum HookFilter {
        /// A client, a remote server or a component sends a message, also to a room.
        Message = "message",
        /// Somebody registers an account, with or without an invitation.
        Registration = "registration",
        /// Somebody joins or creates a room.
        RoomJoin = "room_join",
        /// Somebody starts a file transfer through the proxy.
        Transfer = "transfer",
    }
}

choice! {
    /// What happens to an action if its filter does not answer.
    pub enum HookFallback {
        /// The action is allowed.
        Allow = "allow",
        /// The action is refused with a temporary error.
        Refuse = "refuse",
    }
}

/// Returns an error message if the text is not a valid name for a hook or a custom command.
pub(crate) fn name_fault(name: &str) -> Option<&'static str> {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_valid =
        (1..=64).contains(&name.len()) && name.chars().all(is_allowed) && !name.starts_with('-');
    (!is_valid).then_some(
        "must be 1 to 64 lowercase letters, digits and hyphens, and not start with a hyphen",
    )
}

/// Returns an error message if the text is not a plain `http` or `https` URL.
pub fn url_fault(url: &str) -> Option<&'static str> {
    let uri = url.parse::<Uri>().ok().filter(|uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.host().is_some_and(|host| !host.is_empty())
    });
    let Some((uri, authority)) = uri.as_ref().and_then(|uri| Some((uri, uri.authority()?))) else {
        return Some("must be a URL, for example https://app.example.org/events");
    };
    if authority.as_str().contains('@') {
        Some("must not contain a user name or password; requests are signed instead")
    } else if uri.port_u16().is_none() && uri.host() != Some(authority.as_str()) {
        Some("has an invalid port")
    } else {
        (url.len() > 2_048).then_some("must not be longer than 2048 bytes")
    }
}

/// Decodes the secret of a webhook.
pub(crate) fn signing_key(secret: &Secret) -> Option<Vec<u8>> {
    let encoded = secret.reveal().strip_prefix(SECRET_PREFIX)?;
    let key = STANDARD.decode(encoded).ok()?;
    (24..=64).contains(&key.len()).then_some(key)
}

impl Hook {
    /// The decoded signing key, if `secret` is valid.
    pub fn key(&self) -> Option<Vec<u8>> {
        signing_key(self.secret.as_ref()?)
    }

    /// Whether it gets an event that concerns these hosts.
    pub fn covers(&self, hosts: &[&str]) -> bool {
        self.hosts.is_empty() || self.hosts.iter().any(|own| hosts.contains(&own.as_str()))
    }

    fn account_fault(&self) -> Option<&'static str> {
        let account = BareJid::parse(self.account.as_deref()?);
        if !account.is_ok_and(|jid| jid.localpart().is_some()) {
            return Some("must be an account, for example bot@example.org");
        }

        let is_valid = self.events == [HookEventKind::Message]
            && self.filters.is_empty()
            && self.hosts.is_empty()
            && self.jid.is_none();
        (!is_valid).then_some(
            "requires events = [\"message\"], and cannot be combined with filters, hosts or jid",
        )
    }

    /// Each invalid option with the reason. The hosts are not checked.
    pub fn faults(&self) -> Vec<(String, String)> {
        let targets = [
            self.url.is_some(),
            !self.command.is_empty(),
            self.jid.is_some(),
        ];
        let targets = targets.into_iter().filter(|is_set| *is_set).count();
        let is_unresolved = self.secret.as_ref().is_some_and(Secret::is_reference);
        let has_filters = !self.filters.is_empty();
        let checks = [
            (
                "url",
                targets != 1,
                "or one of command and jid must be set: a hook has exactly one target",
            ),
            (
                "events",
                self.events.is_empty() && !has_filters,
                "or filters must name at least one event",
            ),
            (
                "on_failure",
                has_filters && self.on_failure.is_none(),
                "is missing: choose \"allow\" or \"refuse\" for when the filter does not answer",
            ),
            (
                "filters",
                has_filters && self.jid.is_some(),
                "need a url or a command, because a JID only gets copies",
            ),
            (
                "secret",
                self.url.is_some() && self.key().is_none() && !is_unresolved,
                "must be whsec_ followed by 24 to 64 bytes in Base64; create one with: echo whsec_$(openssl rand -base64 32)",
            ),
            (
                "jid",
                self.jid
                    .as_ref()
                    .is_some_and(|jid| BareJid::parse(jid).is_err()),
                "must be a bare JID, for example bot@example.org",
            ),
        ];
        let mut faults = Vec::new();
        for (key, _, what) in checks.into_iter().filter(|(_, is_wrong, _)| *is_wrong) {
            faults.push((key.to_owned(), what.to_owned()));
        }
        for (key, _, what) in ranges::faults("", self, &Self::fields()) {
            faults.push((key, what));
        }
        if let Some(what) = name_fault(&self.name) {
            faults.push(("name".to_owned(), what.to_owned()));
        }
        if let Some(what) = self.url.as_deref().and_then(url_fault) {
            faults.push(("url".to_owned(), what.to_owned()));
        }
        if let Some(what) = self.account_fault() {
            faults.push(("account".to_owned(), what.to_owned()));
        }
        faults
    }
}

impl Config {
    /// Whether a hook receives this account's messages in place of offline delivery.
    pub fn is_bot(&self, account: &str) -> bool {
        self.hooks
            .iter()
            .any(|hook| hook.account.as_deref() == Some(account))
    }
}

pub(crate) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let mut names = BTreeSet::new();
    for (at, hook) in config.hooks.iter().enumerate() {
        let values = serde_json::to_value(hook).unwrap_or_default();
        for (key, what) in hook.faults() {
            found.add(&format!("hooks.{at}.{key}"), &values[&key], what);
        }
        if !names.insert(&hook.name) {
            found.add(
                &format!("hooks.{at}.name"),
                &hook.name,
                "is the name of another hook",
            );
        }
        found.known_hosts(&format!("hooks.{at}.hosts"), &hook.hosts, config);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faulty_keys(options: &str) -> Vec<String> {
        let values: figment::value::Dict =
            toml::from_str(&format!("name = 'a'\n{options}")).unwrap();
        let hook: Hook = figment::value::Value::from(values).deserialize().unwrap();
        hook.faults().into_iter().map(|(key, _)| key).collect()
    }

    #[test]
    fn mistakes_name_their_option() {
        assert!(faulty_keys("events = ['login']\ncommand = ['x']").is_empty());
        for (options, key) in [
            ("events = ['login']", "url"),
            ("events = ['login']\ncommand = ['x']\njid = 'a@b'", "url"),
            ("command = ['x']", "events"),
            ("filters = ['message']\ncommand = ['x']", "on_failure"),
            (
                "filters = ['message']\non_failure = 'allow'\njid = 'a@b'",
                "filters",
            ),
            (
                "events = ['login']\nurl = 'http://a/'\nsecret = 'whsec_c2hvcnQ='",
                "secret",
            ),
            ("events = ['login']\njid = 'a@b/c'", "jid"),
            (
                "events = ['message']\ncommand = ['x']\naccount = 'b'",
                "account",
            ),
            (
                "events = ['login']\ncommand = ['x']\naccount = 'a@b'",
                "account",
            ),
        ] {
            assert_eq!(faulty_keys(options), [key], "{options}");
        }
    }

    #[test]
    fn urls_are_plain_http_or_https() {
        for url in [
            "http://a",
            "https://a:8443/b?c",
            "http://[::1]/",
            "http://[::1]:81/",
        ] {
            assert_eq!(url_fault(url), None, "{url}");
        }
        for url in [
            "",
            "a/b",
            "ftp://a/",
            "http://u:p@a/",
            "http://a:99999/",
            "http://:80/",
        ] {
            assert!(url_fault(url).is_some(), "{url}");
        }
    }
}

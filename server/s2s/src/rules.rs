//! Evaluates `federation.rules`: which addresses may communicate, and which authentication and TLS version a remote server needs.

use eider_config::{
    Config, Direction, FederationRule, Host, SERVERS, ServerProof, TlsVersion, is_within,
};
use eider_core::ban_lists::{BanLists, Source};
use eider_xmpp::jid::Jid;

/// The requirements for a stream between a local and a remote domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Terms {
    /// How the remote server must authenticate.
    pub proof: ServerProof,
    /// The oldest version of TLS.
    pub min_version: TlsVersion,
    /// The traffic class.
    pub class: String,
}

/// The requirements for a stream, or `None` if it is forbidden. A stream is allowed if any account may use it; [`allows_stanza`]
/// decides for each account.
pub fn terms(config: &Config, ours: &str, theirs: &str, direction: Direction) -> Option<Terms> {
    if !config.federation.enabled {
        return None;
    }
    let mut is_allowed_for_some = false;
    let mut rule = None;
    for candidate in matching(config, ours, theirs, direction) {
        if candidate.accounts.is_empty() && candidate.ban_lists.is_empty() {
            rule = Some(candidate);
            break;
        }
        is_allowed_for_some |= candidate.allow;
    }
    let is_allowed = is_allowed_for_some || rule.is_none_or(|rule| rule.allow);
    is_allowed.then(|| Terms {
        proof: rule
            .and_then(|rule| rule.authentication)
            .unwrap_or(ServerProof::Dialback),
        min_version: rule
            .and_then(|rule| rule.min_version)
            .unwrap_or(config.tls.min_version)
            .max(config.tls.min_version),
        class: rule
            .and_then(|rule| rule.class.clone())
            .unwrap_or_else(|| SERVERS.to_owned()),
    })
}

/// Whether the local bare JID `ours` may exchange stanzas with `theirs` in this direction.
pub(crate) fn allows_stanza(
    config: &Config,
    lists: &BanLists,
    ours: &str,
    theirs: &Jid,
    direction: Direction,
) -> bool {
    let domain = ours.rsplit('@').next().unwrap_or(ours);
    let mut matching = matching(config, domain, theirs.domain(), direction);
    let applies = |rule: &&FederationRule| {
        let mut on_lists = rule.ban_lists.iter();
        (rule.accounts.is_empty() || rule.accounts.iter().any(|account| account == ours))
            && (rule.ban_lists.is_empty()
                || on_lists.any(|list| is_on_ban_list(config, lists, list, theirs)))
    };
    config.federation.enabled && matching.find(applies).is_none_or(|rule| rule.allow)
}

/// Whether a user of a server that the configuration does not name may use the host's rooms.
pub fn admits_any_server(config: &Config, host: &Host) -> bool {
    let Ok(stranger) = Jid::parse("user@unnamed.invalid") else {
        return false;
    };
    let (lists, service) = (BanLists::default(), host.rooms_domain());
    let is_allowed = |direction| allows_stanza(config, &lists, &service, &stranger, direction);
    host.allowlist.is_empty() && is_allowed(Direction::Incoming) && is_allowed(Direction::Outgoing)
}

fn is_on_ban_list(config: &Config, lists: &BanLists, list: &str, theirs: &Jid) -> bool {
    let list = Source::of_rule(config, list);
    list.is_some_and(|list| lists.has(&list, &theirs.bare()))
}

/// The rules that match, ignoring their `accounts` and `ban_lists`.
fn matching<'a>(
    config: &'a Config,
    ours: &str,
    theirs: &str,
    direction: Direction,
) -> impl Iterator<Item = &'a FederationRule> {
    // Rooms and services belong to the nearest host above them.
    let hosts = config.hosts.iter().map(|host| host.name.as_str());
    let above = hosts.filter(|host| is_within(ours, host));
    let host = above.max_by_key(|host| host.len()).unwrap_or_default();
    config.federation.rules.iter().filter(move |rule| {
        let is_any = |names: &[String], fits: &dyn Fn(&str) -> bool| {
            names.is_empty() || names.iter().any(|name| fits(name))
        };
        rule.direction.is_none_or(|only| only == direction)
            && is_any(&rule.hosts, &|name| name == host)
            && is_any(&rule.domains, &|name| is_within(theirs, name))
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use eider_config::load::from_text;
    use eider_core::ban_lists::{BanListUpdate, Hashes};
    use eider_xmpp::element::Element;

    use super::*;

    fn config(rules: &str) -> Config {
        let hosts = "hosts = [{ name = 'a.example' }, { name = 'b.a.example' }]\n";
        from_text(Path::new("eider.toml"), &format!("{hosts}{rules}")).expect("valid")
    }

    /// Evaluates the rules without ban lists.
    fn allows_stanza(config: &Config, ours: &str, theirs: &str, direction: Direction) -> bool {
        let theirs = Jid::parse(theirs).expect("a JID");
        super::allows_stanza(config, &BanLists::default(), ours, &theirs, direction)
    }

    #[test]
    fn an_exception_for_one_account_does_not_admit_any_server() {
        for (rules, is_admitted) in [
            ("", true),
            ("{ domains = ['x.example'], allow = false }", true),
            ("{ hosts = ['a.example'], allow = false }", false),
            ("{ direction = 'outgoing', allow = false }", false),
            (
                "{ accounts = ['boss@a.example'], allow = true }, { allow = false }",
                false,
            ),
        ] {
            let config = config(&format!("federation.rules = [{rules}]"));
            let host = Host::named("a.example");
            assert_eq!(admits_any_server(&config, &host), is_admitted, "{rules}");
        }
    }

    #[test]
    fn everything_is_allowed_without_rules() {
        let mut config = config("");
        let terms_of =
            |config: &Config| terms(config, "a.example", "x.example", Direction::Incoming);
        let found = terms_of(&config).expect("allowed");
        assert_eq!(found.proof, ServerProof::Dialback);
        assert_eq!(found.min_version, TlsVersion::V1_2);
        assert_eq!(found.class, "server");
        assert!(allows_stanza(
            &config,
            "me@a.example",
            "x.example",
            Direction::Outgoing
        ));
        config.federation.enabled = false;
        assert_eq!(terms_of(&config), None);
        assert!(!allows_stanza(
            &config,
            "me@a.example",
            "x.example",
            Direction::Outgoing
        ));
    }

    #[test]
    fn the_first_rule_that_fits_decides() {
        let config = config(
            "[[federation.rules]]\nhosts = ['a.example']\ndomains = ['bank.example']\nauthentication = 'certificate'\n\
             min_version = '1.3'\nclass = 'vip'\n\
             [[federation.rules]]\ndirection = 'incoming'\ndomains = ['spam.example']\nallow = false\n\
             [[federation.rules]]\nhosts = ['b.a.example']\nallow = false",
        );
        let find = |ours, theirs, direction| terms(&config, ours, theirs, direction);
        for ours in ["a.example", "conference.a.example"] {
            let bank = find(ours, "chat.bank.example", Direction::Outgoing).expect("allowed");
            assert_eq!(bank.proof, ServerProof::Certificate);
            assert_eq!(
                (bank.min_version, bank.class.as_str()),
                (TlsVersion::V1_3, "vip")
            );
        }
        assert_eq!(find("a.example", "spam.example", Direction::Incoming), None);
        assert!(find("a.example", "spam.example", Direction::Outgoing).is_some());
        assert!(find("a.example", "nospam.example", Direction::Incoming).is_some());
        // Another host, though its name is below the first one's.
        for ours in ["b.a.example", "conference.b.a.example"] {
            assert_eq!(find(ours, "bank.example", Direction::Outgoing), None);
        }
    }

    #[test]
    fn ban_lists_match_accounts_and_domains() {
        let config = config(
            "[[federation.rules]]\ndomains = ['good.spam.example']\n\
             [[federation.rules]]\ndirection = 'incoming'\nban_lists = ['pubsub.x/bans']\nallow = false",
        );
        let list = Source::of_rule(&config, "pubsub.x/bans").expect("a list");
        let lists = BanLists::default();
        lists.set_lists([(list.clone(), Hashes::default())].into(), 1, |_, _, _| {});
        // SHA-256 of a@x.example and of spam.example.
        let items = "<items xmlns='x'><item id='cbfac86646b35646ab7bba41c0c1dc98e87326e9f6d499e7d206d2b4409704ca'/><item id='8bb6634ad532175e1c706063fd69b452bf51917f61150b14da6500c018cf8df4'/></items>";
        let items = Element::parse(items).expect("test input");
        lists.change(&list, BanListUpdate::of(&items), 9);
        let may = |theirs: &str, direction| {
            let theirs = Jid::parse(theirs).expect("a JID");
            super::allows_stanza(&config, &lists, "me@a.example", &theirs, direction)
        };
        let direction = Direction::Incoming;
        for listed in ["a@x.example/phone", "b@spam.example", "b@a.spam.example"] {
            assert!(
                !may(listed, direction) && may(listed, Direction::Outgoing),
                "{listed}"
            );
        }
        assert!(may("b@x.example", direction) && may("b@good.spam.example", direction));
        // Ban lists filter senders, and do not forbid the stream.
        assert!(terms(&config, "a.example", "spam.example", direction).is_some());
    }

    #[test]
    fn a_stream_is_allowed_if_any_account_may_use_it() {
        let config = config(
            "[[federation.rules]]\naccounts = ['boss@a.example']\ndomains = ['x.example']\n\
             [[federation.rules]]\ndomains = ['x.example']\nallow = false\nauthentication = 'certificate'\n\
             [[federation.rules]]\naccounts = ['child@a.example']\nallow = false",
        );
        let direction = Direction::Outgoing;
        let found = terms(&config, "a.example", "x.example", direction).expect("for one");
        assert_eq!(found.proof, ServerProof::Certificate);
        assert!(allows_stanza(
            &config,
            "boss@a.example",
            "x.example",
            direction
        ));
        assert!(!allows_stanza(
            &config,
            "other@a.example",
            "x.example",
            direction
        ));
        assert!(!allows_stanza(&config, "a.example", "x.example", direction));
        assert!(terms(&config, "a.example", "y.example", direction).is_some());
        assert!(allows_stanza(
            &config,
            "other@a.example",
            "y.example",
            direction
        ));
        assert!(!allows_stanza(
            &config,
            "child@a.example",
            "y.example",
            direction
        ));
    }
}

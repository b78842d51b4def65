//! Evaluates `federation.rules`: which addresses may communicate, and which authentication and TLS version a remote server needs.

use eider_config::{
    Config, Direction, FederationRule, SERVERS, ServerProof, TlsVersion, is_within,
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

/// The requirements for a stream, or `None` if it is forbidden. A stream is allowed if any account may use it; [`lets`] decides
/// for each account.
pub fn terms(config: &Config, ours: &str, theirs: &str, way: Direction) -> Option<Terms> {
    if !config.federation.enabled {
        return None;
    }
    let mut is_wanted = false;
    let mut rule = None;
    for one in fitting(config, ours, theirs, way) {
        if one.accounts.is_empty() && one.ban_lists.is_empty() {
            rule = Some(one);
            break;
        }
        is_wanted |= one.allow;
    }
    let is_allowed = is_wanted || rule.is_none_or(|rule| rule.allow);
    is_allowed.then(|| Terms {
        proof: rule
            .and_then(|rule| rule.proof)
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
pub(crate) fn lets(
    config: &Config,
    lists: &BanLists,
    ours: &str,
    theirs: &Jid,
    way: Direction,
) -> bool {
    let domain = ours.rsplit('@').next().unwrap_or(ours);
    let mut fitting = fitting(config, domain, theirs.domain(), way);
    let is_meant = |rule: &&FederationRule| {
        let mut on_lists = rule.ban_lists.iter();
        (rule.accounts.is_empty() || rule.accounts.iter().any(|account| account == ours))
            && (rule.ban_lists.is_empty()
                || on_lists.any(|list| is_on(config, lists, list, theirs)))
    };
    config.federation.enabled && fitting.find(is_meant).is_none_or(|rule| rule.allow)
}

fn is_on(config: &Config, lists: &BanLists, list: &str, theirs: &Jid) -> bool {
    let list = Source::of_rule(config, list);
    list.is_some_and(|list| lists.has(&list, &theirs.bare()))
}

/// The rules that match, ignoring their `accounts` and `ban_lists`.
fn fitting<'a>(
    config: &'a Config,
    ours: &str,
    theirs: &str,
    way: Direction,
) -> impl Iterator<Item = &'a FederationRule> {
    // Rooms and services belong to the nearest host above them.
    let hosts = config.hosts.iter().map(|host| host.name.as_str());
    let above = hosts.filter(|host| is_within(ours, host));
    let host = above.max_by_key(|host| host.len()).unwrap_or_default();
    config.federation.rules.iter().filter(move |rule| {
        let is_any = |names: &[String], fits: &dyn Fn(&str) -> bool| {
            names.is_empty() || names.iter().any(|name| fits(name))
        };
        rule.direction.is_none_or(|only| only == way)
            && is_any(&rule.hosts, &|name| name == host)
            && is_any(&rule.domains, &|name| is_within(theirs, name))
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use eider_config::load::from_text;
    use eider_core::ban_lists::{Hashes, News};
    use eider_xmpp::element::Element;

    use super::*;

    fn config(rules: &str) -> Config {
        let hosts = "hosts = [{ name = 'a.example' }, { name = 'b.a.example' }]\n";
        from_text(Path::new("eider.toml"), &format!("{hosts}{rules}")).expect("valid")
    }

    /// Evaluates the rules without ban lists.
    fn lets(config: &Config, ours: &str, theirs: &str, way: Direction) -> bool {
        let theirs = Jid::parse(theirs).expect("a JID");
        super::lets(config, &BanLists::default(), ours, &theirs, way)
    }

    #[test]
    fn without_rules_all_may() {
        let mut config = config("");
        let terms_of =
            |config: &Config| terms(config, "a.example", "x.example", Direction::Incoming);
        let found = terms_of(&config).expect("allowed");
        assert_eq!(found.proof, ServerProof::Dialback);
        assert_eq!(found.min_version, TlsVersion::V1_2);
        assert_eq!(found.class, "server");
        assert!(lets(
            &config,
            "me@a.example",
            "x.example",
            Direction::Outgoing
        ));
        config.federation.enabled = false;
        assert_eq!(terms_of(&config), None);
        assert!(!lets(
            &config,
            "me@a.example",
            "x.example",
            Direction::Outgoing
        ));
    }

    #[test]
    fn the_first_rule_that_fits_decides() {
        let config = config(
            "[[federation.rules]]\nhosts = ['a.example']\ndomains = ['bank.example']\nproof = 'certificate'\n\
             min_version = '1.3'\nclass = 'vip'\n\
             [[federation.rules]]\ndirection = 'incoming'\ndomains = ['spam.example']\nallow = false\n\
             [[federation.rules]]\nhosts = ['b.a.example']\nallow = false",
        );
        let find = |ours, theirs, way| terms(&config, ours, theirs, way);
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
    fn lists_name_who_is_meant() {
        let config = config(
            "[[federation.rules]]\ndomains = ['good.spam.example']\n\
             [[federation.rules]]\ndirection = 'incoming'\nban_lists = ['pubsub.x/bans']\nallow = false",
        );
        let list = Source::of_rule(&config, "pubsub.x/bans").expect("a list");
        let lists = BanLists::default();
        lists.keep([(list.clone(), Hashes::default())].into(), 1, |_, _, _| {});
        // SHA-256 of a@x.example and of spam.example.
        let items = "<items xmlns='x'><item id='cbfac86646b35646ab7bba41c0c1dc98e87326e9f6d499e7d206d2b4409704ca'/><item id='8bb6634ad532175e1c706063fd69b452bf51917f61150b14da6500c018cf8df4'/></items>";
        let items = Element::parse(items).expect("test input");
        lists.change(&list, News::of(&items), 9);
        let may = |theirs: &str, way| {
            let theirs = Jid::parse(theirs).expect("a JID");
            super::lets(&config, &lists, "me@a.example", &theirs, way)
        };
        let way = Direction::Incoming;
        for listed in ["a@x.example/phone", "b@spam.example", "b@a.spam.example"] {
            assert!(
                !may(listed, way) && may(listed, Direction::Outgoing),
                "{listed}"
            );
        }
        assert!(may("b@x.example", way) && may("b@good.spam.example", way));
        // Ban lists filter senders, and do not forbid the stream.
        assert!(terms(&config, "a.example", "spam.example", way).is_some());
    }

    #[test]
    fn a_stream_is_there_for_whoever_may() {
        let config = config(
            "[[federation.rules]]\naccounts = ['boss@a.example']\ndomains = ['x.example']\n\
             [[federation.rules]]\ndomains = ['x.example']\nallow = false\nproof = 'certificate'\n\
             [[federation.rules]]\naccounts = ['child@a.example']\nallow = false",
        );
        let way = Direction::Outgoing;
        let found = terms(&config, "a.example", "x.example", way).expect("for one");
        assert_eq!(found.proof, ServerProof::Certificate);
        assert!(lets(&config, "boss@a.example", "x.example", way));
        assert!(!lets(&config, "other@a.example", "x.example", way));
        assert!(!lets(&config, "a.example", "x.example", way));
        assert!(terms(&config, "a.example", "y.example", way).is_some());
        assert!(lets(&config, "other@a.example", "y.example", way));
        assert!(!lets(&config, "child@a.example", "y.example", way));
    }
}

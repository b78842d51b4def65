//! Parses the account addresses given to commands, and reads accounts for `eider user list` and `eider user show`.

use eider_config::{Config, Host};
use eider_core::account::changes;
use eider_core::account::changes::Account;
use eider_core::account::groups::exempt_server_admin;
use eider_storage::{
    AccountFilter, AccountSummary, ContactPolicy, ProfileSummary, Storage, Timestamp,
};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::account_status::{disabled_name, policy_text, trust_name};
use crate::operations::host_of;
use crate::paging::Page;
use crate::protocol::{AccountInfo, Failure, FailureKind};

/// Parses the bare JID of an account on one of this server's hosts. The account need not exist.
///
/// # Errors
/// `Usage` if the text is not an account address, and `NotFound` if the host is not served.
pub fn named(text: &str, config: &Config) -> Result<Account, Failure> {
    let account = parse_any(text).ok_or_else(|| {
        let example = hosts_for_hint(text, config).next();
        let example = example.map_or("example.org", |h| h.name.as_str());
        let what = format!("\"{text}\" is not an account address");
        Failure::new(FailureKind::Usage, what).hint(format!("for example, write anna@{example}"))
    })?;
    if config.host(&account.host).is_none() {
        let hosts: Vec<_> = hosts_for_hint(text, config)
            .map(|h| h.name.as_str())
            .collect();
        let what = format!("{} is not a host of this server", account.host);
        let hint = format!(
            "the configured hosts are: {}; to serve another, run `eider host add` or add a [[hosts]] section",
            hosts.join(", ")
        );
        return Err(Failure::new(FailureKind::NotFound, what).hint(hint));
    }
    Ok(account)
}

/// The hosts that an error message about `address` may mention. If the address belongs to a host, only that host is returned,
/// because the caller may have no right to know the others.
pub(crate) fn hosts_for_hint<'a>(
    address: &str,
    config: &'a Config,
) -> impl Iterator<Item = &'a Host> + use<'a> {
    let own = host_of(address, config);
    let hosts = config.hosts.iter();
    hosts.filter(move |host| own.is_none_or(|own| own == host.name))
}

fn parse_any(text: &str) -> Option<Account> {
    let jid = eider_xmpp::jid::BareJid::parse(text).ok()?;
    Some(Account {
        localpart: eider_xmpp::jid::prepare_localpart(jid.localpart()?)
            .ok()?
            .into(),
        host: jid.domain().to_owned(),
    })
}

/// Reads an account that must exist.
///
/// # Errors
/// If the account does not exist, or the query fails.
pub async fn show(storage: &dyn Storage, account: &Account) -> Result<AccountSummary, Failure> {
    let found = storage
        .account_show(&account.host, &account.localpart)
        .await?;
    found.ok_or_else(|| changes::Error::Missing(account.jid()).into())
}

/// Reads an account in the form that commands print, without its sessions.
///
/// # Errors
/// As for [`show`].
pub async fn describe(
    storage: &dyn Storage,
    config: &Config,
    account: &Account,
) -> Result<AccountInfo, Failure> {
    let summary = show(storage, account).await?;
    let profiles = storage.profile_summaries(&[summary.id]).await?;
    Ok(info(summary, &profiles, config))
}

/// Lists the accounts of one host or of all hosts, without their sessions. `page` applies to each host separately.
///
/// # Errors
/// If a query fails.
pub async fn list(
    storage: &dyn Storage,
    config: &Config,
    host: Option<&str>,
    words: Option<&str>,
    filter: &AccountFilter,
    page: &Page,
) -> Result<Vec<AccountInfo>, Failure> {
    let mut all = Vec::new();
    for served in config
        .hosts
        .iter()
        .filter(|h| host.is_none_or(|host| host == h.name))
    {
        let mut page = page.clone();
        while let Some(rows) = page.rows() {
            let found = select(
                storage,
                &served.name,
                page.after.as_deref(),
                words,
                filter,
                rows,
            )
            .await?;
            let ids = Vec::from_iter(found.iter().map(|one| one.id));
            let profiles = storage.profile_summaries(&ids).await?;
            page.advance(
                found.len(),
                found.last().map(|last| last.localpart.as_str()),
            );
            // A page can be restricted to a prefix, and its last batch can run past the names that have it.
            let found = found
                .into_iter()
                .filter(|one| page.includes(&one.localpart));
            all.extend(found.map(|one| info(one, &profiles, config)));
        }
    }
    Ok(all)
}

/// Reads one batch of a host's accounts. With `words`, it uses the search index of user names and display names.
async fn select(
    storage: &dyn Storage,
    host: &str,
    after: Option<&str>,
    words: Option<&str>,
    filter: &AccountFilter,
    limit: u32,
) -> Result<Vec<AccountSummary>, eider_storage::Error> {
    let Some(words) = words.filter(|words| !words.trim().is_empty()) else {
        return storage.account_select(host, after, filter, limit).await;
    };
    let mut found = Vec::new();
    for name in storage
        .profile_search(host, words, after.unwrap_or_default(), filter, limit)
        .await?
    {
        found.extend(storage.account_show(host, &name).await?);
    }
    Ok(found)
}

fn info(summary: AccountSummary, profiles: &[ProfileSummary], config: &Config) -> AccountInfo {
    let profile = profiles.iter().find(|one| one.account == summary.id);
    let account = format!("{}@{}", summary.localpart, summary.host);
    let mut status = summary.status;
    // Show the contact policy that is in effect: the defaults of groups and hosts do not apply to `admin.accounts`.
    exempt_server_admin(config, &account, &mut status);
    AccountInfo {
        account,
        enabled: !summary.disabled,
        created: date(summary.created_at),
        last_seen: summary.last_activity.map(|last| date(last.at)),
        last_login: status.last_login.map(date),
        disabled_by: status.disabled_by.map(|by| disabled_name(by).to_owned()),
        source: status.source.name().to_owned(),
        trust: trust_name(status.trust, config).to_owned(),
        talks_to: policy_text(&status.contact_policy),
        talks_to_is_default: status.inherits_policy
            || status.contact_policy == ContactPolicy::Everyone,
        name: profile.and_then(|one| one.name.clone()),
        has_avatar: profile.is_some_and(|one| one.has_photo),
        limited: status.limited_at.map(date),
        sessions: Vec::new(),
    }
}

/// A time in whole seconds: `2026-03-01T12:00:00Z`.
pub fn date(at: Timestamp) -> String {
    let at = OffsetDateTime::from(at.to_system());
    let at = at.replace_nanosecond(0).unwrap_or(at);
    at.format(&Rfc3339).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accounts_are_of_hosts_that_are_served() {
        let config = Config::default();
        let anna = named("anna@localhost", &config).unwrap();
        assert_eq!(anna.jid(), "anna@localhost");
        assert_eq!(named("anna", &config).unwrap_err().kind, FailureKind::Usage);
        assert_eq!(
            named("a@localhost/x", &config).unwrap_err().kind,
            FailureKind::Usage
        );
        let other = named("anna@example.org", &config).unwrap_err();
        assert_eq!(other.kind, FailureKind::NotFound);
        assert!(other.hint.unwrap().contains("localhost"));
    }

    #[test]
    fn errors_about_one_host_name_no_other() {
        let config = Config {
            hosts: vec![Host::named("one.example"), Host::named("two.example")],
            ..Config::default()
        };
        for text in [
            "two.example",
            "a@two.example/b",
            "a@conference.two.example",
            "conference.two.example/b",
        ] {
            let failures = [
                named(text, &config).err(),
                crate::operations::rooms::named(text, &config).err(),
                crate::operations::invitations::served_host(Some(text), &config).err(),
            ];
            let shown = format!("{failures:?}");
            assert!(
                shown.contains("two.example") && !shown.contains("one.example"),
                "{shown}"
            );
        }
    }

    #[test]
    fn dates_are_in_utc_seconds() {
        assert_eq!(
            date(Timestamp(1_700_000_000_123_456)),
            "2023-11-14T22:13:20Z"
        );
    }
}

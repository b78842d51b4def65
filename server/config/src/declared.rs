//! The sections `[[accounts]]`, `[[groups]]`, `[[rooms]]` and `[[tokens]]`: what the server creates and keeps as declared.
//!
//! A key that is left out is not managed, so even lists are optional. `admin/src/declared.rs` applies the entries, and checks
//! what this crate cannot know, such as the names of scopes and room settings.

use std::collections::{BTreeMap, BTreeSet};

use eider_storage::Timestamp;
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::{datetime, sasl};
use serde::{Deserialize, Serialize};

use crate::address_syntax::account_fault;
use crate::schema::{Describe, Shape, section};
use crate::validate::Findings;
use crate::{Config, Host, Secret};

/// The most entries in each section. All are read from the database every few minutes.
const ENTRIES_MAX: usize = 10_000;
/// Tokens are stored with a fast hash, so they must be too long to guess.
const TOKEN_BYTES: std::ops::RangeInclusive<usize> = 32..=256;

section! {
    /// One declared account.
    pub struct DeclaredAccount {
        /// Its bare JID, on one of the `[[hosts]]`.
        pub name: String = String::new(),
        /// Its password, without which it cannot be created. It is set again only when this value changes. The credential is
        /// named `accounts.NAME.password`.
        pub password: Option<Secret> = None,
        /// Its display name.
        pub display_name: Option<String> = None,
        /// Its email address.
        pub email: Option<String> = None,
        /// Its telephone number.
        pub phone: Option<String> = None,
        /// The URL of its picture.
        pub picture_url: Option<String> = None,
        /// Whom it may talk to: `everyone`, `host`, `server`, domains separated by commas, or `default`.
        pub talks_to: Option<String> = None,
        /// Takes over an account of this name even if a user has registered it.
        pub adopt: bool = false,
    }
}

section! {
    /// One declared shared group.
    pub struct DeclaredGroup {
        /// Its name and host, for example `Sales@example.org`.
        pub name: String = String::new(),
        /// Accounts of that host, which are added to it.
        pub members: Option<Vec<String>> = None,
        /// Removes the members that `members` does not list.
        pub complete: bool = false,
        /// The address of a room for its members.
        pub room: Option<String> = None,
        /// The names of the other groups whose members see it.
        pub shown_to: Option<Vec<String>> = None,
        /// Whether all accounts of the host see it.
        pub everybody: Option<bool> = None,
    }
}

section! {
    /// One declared room. It is members-only and unlisted, unless `settings` say otherwise.
    pub struct DeclaredRoom {
        /// Its address, for example `team@conference.example.org`.
        pub name: String = String::new(),
        /// Bare JIDs that become owners. Creating the room needs one that is an account of this server.
        pub owners: Option<Vec<String>> = None,
        /// Bare JIDs that become admins.
        pub admins: Option<Vec<String>> = None,
        /// Bare JIDs that become members.
        pub members: Option<Vec<String>> = None,
        /// Removes the people whom `owners`, `admins` or `members` does not list. It does not apply to a list that is unset.
        pub complete: bool = false,
        /// The settings of `eider room set`, for example `{ roomname = "Team", moderatedroom = true }`.
        pub settings: BTreeMap<String, Setting> = BTreeMap::new(),
        /// The password for joining. It is set again only when this value changes. The credential is named
        /// `rooms.NAME.password`.
        pub password: Option<Secret> = None,
        /// Takes over a room of this name even if a user has created it.
        pub adopt: bool = false,
    }
}

section! {
    /// One declared API token.
    pub struct DeclaredToken {
        /// A name of at most 64 letters, digits, dots, hyphens and underscores.
        pub name: String = String::new(),
        /// Its value: 32 to 256 random characters, for example from `openssl rand -hex 32`. The credential is named
        /// `tokens.NAME.secret`.
        pub secret: Option<Secret> = None,
        /// Its scopes, for example `accounts:read`.
        pub scopes: Vec<String> = Vec::new(),
        /// Limits it to these hosts. If empty, it is for the whole server.
        pub hosts: Vec<String> = Vec::new(),
        /// When it expires, for example `"2030-01-01T00:00:00Z"`. If unset, it never does.
        pub expires: Option<String> = None,
    }
}

/// The values of a room setting, as a data form (XEP-0004) has them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Setting(pub Vec<String>);

impl Describe for Setting {
    fn shape() -> Shape {
        Shape::FormValue
    }
}

impl DeclaredGroup {
    /// The two parts of `name`: the group's own name, and its host.
    pub fn parts(&self) -> (&str, &str) {
        self.name.rsplit_once('@').unwrap_or((&self.name, ""))
    }
}

impl DeclaredRoom {
    /// The lists of people, each with its affiliation, from the highest to the lowest.
    pub fn lists(&self) -> [(&'static str, Option<&[String]>); 3] {
        [
            ("owner", self.owners.as_deref()),
            ("admin", self.admins.as_deref()),
            ("member", self.members.as_deref()),
        ]
    }

    /// The settings as pairs of a name and a value, as `eider room set` takes them.
    pub fn fields(&self) -> Vec<(String, String)> {
        let mut fields = Vec::new();
        for (name, Setting(values)) in &self.settings {
            if values.is_empty() {
                fields.push((name.clone(), String::new()));
            }
            fields.extend(values.iter().map(|value| (name.clone(), value.clone())));
        }
        fields
    }
}

impl DeclaredToken {
    /// The time in `expires`, if it is set.
    pub fn expires_at(&self) -> Option<Timestamp> {
        datetime::parse(self.expires.as_ref()?).ok().map(Timestamp)
    }
}

impl Config {
    /// Whether any account, group, room or token is declared.
    pub fn has_declarations(&self) -> bool {
        self.accounts.len() + self.groups.len() + self.rooms.len() + self.tokens.len() > 0
    }

    /// The affiliation that a room's declaration would give back to `jid` after a change from `before` to `after`. A ban
    /// returns `None`, because no declaration lifts it.
    pub fn restored_affiliation(
        &self,
        room: &str,
        jid: &str,
        before: Affiliation,
        after: Affiliation,
    ) -> Option<Affiliation> {
        if after == Affiliation::Outcast || after >= before {
            return None;
        }

        let declared = self.rooms.iter().find(|one| one.name == room)?;
        let mut lists = declared.lists().into_iter();
        let (listed, _) =
            lists.find(|(_, people)| people.unwrap_or_default().iter().any(|one| one == jid))?;
        Affiliation::from_name(listed).filter(|listed| *listed > after)
    }

    /// The host whose group chat service has this room's domain.
    pub fn host_of_room(&self, room: &str) -> Option<&Host> {
        let (_, service) = room.split_once('@')?;
        let mut hosts = self.hosts.iter();
        hosts.find(|host| host.rooms_domain() == service)
    }
}

pub(crate) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let accounts = config.accounts.iter().map(|one| &one.name);
    let groups = config.groups.iter().map(|one| &one.name);
    let rooms = config.rooms.iter().map(|one| &one.name);
    let tokens = config.tokens.iter().map(|one| &one.name);
    names("accounts", accounts.collect(), found);
    names("groups", groups.collect(), found);
    names("rooms", rooms.collect(), found);
    names("tokens", tokens.collect(), found);

    for (at, one) in config.accounts.iter().enumerate() {
        account(config, &format!("accounts.{at}"), one, found);
    }
    for (at, one) in config.groups.iter().enumerate() {
        group(config, &format!("groups.{at}"), one, found);
    }
    for (at, one) in config.rooms.iter().enumerate() {
        room(config, &format!("rooms.{at}"), one, found);
    }
    let mut values = BTreeSet::new();
    for (at, one) in config.tokens.iter().enumerate() {
        token(config, &format!("tokens.{at}"), one, found);
        if value(&one.secret).is_some_and(|value| !values.insert(value)) {
            let key = format!("tokens.{at}.secret");
            found.add(&key, &one.secret, "is the value of another token");
        }
    }
}

/// A secret's text, if it is set and has been read.
fn value(secret: &Option<Secret>) -> Option<&str> {
    let read = secret.as_ref().filter(|secret| !secret.is_reference());
    read.map(Secret::reveal)
}

fn names<P: Fn(&str) -> String>(section: &str, names: Vec<&String>, found: &mut Findings<P>) {
    if names.len() > ENTRIES_MAX {
        let what = format!("can have at most {ENTRIES_MAX} entries");
        found.add(section, names.len(), what);
    }
    let mut seen = BTreeSet::new();
    for (at, name) in names.into_iter().enumerate() {
        if !seen.insert(name) {
            found.add(&format!("{section}.{at}.name"), name, "is declared twice");
        }
    }
}

fn account<P: Fn(&str) -> String>(
    config: &Config,
    key: &str,
    account: &DeclaredAccount,
    found: &mut Findings<P>,
) {
    if let Some(Err(error)) = value(&account.password).map(sasl::prepare_password) {
        let what = format!("cannot be used: {error}");
        found.add(&format!("{key}.password"), &account.password, what);
    }

    let (key, name) = (format!("{key}.name"), &account.name);
    let jid = BareJid::parse(name).ok();
    let Some((jid, localpart)) = jid.as_ref().and_then(|jid| Some((jid, jid.localpart()?))) else {
        return found.add(&key, name, account_fault(name));
    };
    match config.host(jid.domain()) {
        None => found.add(&key, name, "must be on one of the configured hosts"),
        Some(host) if host.is_from_source(localpart) => {
            let what = "belongs to its host's account source: list it in source.local_accounts, or remove this entry";
            found.add(&key, name, what);
        }
        Some(_) => {}
    }
}

fn is_room(config: &Config, address: &str, host: Option<&str>) -> bool {
    let own = config.host_of_room(address).map(|own| own.name.as_str());
    BareJid::parse(address).is_ok() && own.is_some_and(|own| host.is_none_or(|host| host == own))
}

fn group<P: Fn(&str) -> String>(
    config: &Config,
    key: &str,
    group: &DeclaredGroup,
    found: &mut Findings<P>,
) {
    let Some(host) = config.host(group.parts().1) else {
        let what =
            "must be a name, @ and one of the configured hosts, for example Sales@example.org";
        return found.add(&format!("{key}.name"), &group.name, what);
    };
    for member in group.members.iter().flatten() {
        let jid = BareJid::parse(member);
        if !jid.is_ok_and(|jid| jid.localpart().is_some() && jid.domain() == host.name) {
            let what = format!("must be an account of the group's host: NAME@{}", host.name);
            found.add(&format!("{key}.members"), member, what);
        }
    }
    if group.complete && group.members.is_none() {
        found.add(&format!("{key}.complete"), true, "needs members");
    }
    if let Some(room) = &group.room
        && !is_room(config, room, Some(&host.name))
    {
        let service = host.rooms_domain();
        let what = format!("must be a room of the group's host: NAME@{service}");
        found.add(&format!("{key}.room"), room, what);
    }
}

fn room<P: Fn(&str) -> String>(
    config: &Config,
    key: &str,
    room: &DeclaredRoom,
    found: &mut Findings<P>,
) {
    if !is_room(config, &room.name, None) {
        let service = config.hosts.first().map(Host::rooms_domain);
        let service = service.unwrap_or_default();
        let what = format!("must be a room of a configured host, for example team@{service}");
        found.add(&format!("{key}.name"), &room.name, what);
    }

    let mut seen = BTreeSet::new();
    for (affiliation, people) in room.lists() {
        let (key, people) = (format!("{key}.{affiliation}s"), people.unwrap_or_default());
        found.accounts(&key, people);
        for jid in people.iter().filter(|jid| !seen.insert(*jid)) {
            found.add(&key, jid, "is listed twice in this room");
        }
    }
    if room.complete && room.lists().iter().all(|(_, people)| people.is_none()) {
        let what = "needs owners, admins or members";
        found.add(&format!("{key}.complete"), true, what);
    }

    if value(&room.password) == Some("") {
        found.add(&format!("{key}.password"), &room.password, "is empty");
    }
    for (name, Setting(values)) in &room.settings {
        let key = format!("{key}.settings.{name}");
        if name.ends_with("roomsecret") || name.ends_with("passwordprotectedroom") {
            let what = "cannot be declared: set the room's password or password_file instead";
            found.add(&key, crate::secret::HIDDEN, what);
        }
        if name.ends_with("persistentroom") && values.iter().any(|on| on == "0" || on == "false") {
            found.add(&key, false, "would destroy the room when it is empty");
        }
    }
}

fn token<P: Fn(&str) -> String>(
    config: &Config,
    key: &str,
    token: &DeclaredToken,
    found: &mut Findings<P>,
) {
    let is_usable = |value: &str| {
        TOKEN_BYTES.contains(&value.len()) && value.bytes().all(|byte| byte.is_ascii_graphic())
    };
    if token.secret.is_none() {
        let name = &token.name;
        let what = format!("needs secret_file, secret, or the credential tokens.{name}.secret");
        found.add(&format!("{key}.name"), name, what);
    } else if !value(&token.secret).is_none_or(is_usable) {
        let (least, most) = (TOKEN_BYTES.start(), TOKEN_BYTES.end());
        let what = format!(
            "must have {least} to {most} ASCII characters without spaces: create one with `openssl rand -hex 32`"
        );
        found.add(&format!("{key}.secret"), &token.secret, what);
    }

    found.known_hosts(&format!("{key}.hosts"), &token.hosts, config);
    if token.expires.is_some() && token.expires_at().is_none() {
        let what = "must be a time such as \"2030-01-01T00:00:00Z\"";
        found.add(&format!("{key}.expires"), &token.expires, what);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::from_text;
    use crate::{Changes, Sources};

    const TOKEN: &str = "[[tokens]]\nname = 'ci'\nscopes = ['all']\n";
    const ROOM: &str = "[[rooms]]\nname = 'a@conference.localhost'\n";

    #[test]
    fn addresses_and_settings_are_normalised() {
        let text = "[[groups]]\nname = 'Ops@LOCALHOST'\nmembers = ['Bot@localhost']\n\
                    [[rooms]]\nname = '警报@Conference.localhost'\n\
                    settings = { moderatedroom = true, maxusers = 50, roomname = 'a, b', getmemberlist = [] }";
        let config = from_text("a.toml".as_ref(), text).unwrap();

        assert_eq!(config.groups[0].parts(), ("Ops", "localhost"));
        assert_eq!(
            config.groups[0].members.as_ref().unwrap()[0],
            "bot@localhost"
        );
        assert_eq!(config.rooms[0].name, "警报@conference.localhost");
        let fields = config.rooms[0].fields().into_iter();
        let fields = Vec::from_iter(fields.map(|(name, value)| format!("{name}={value}")));
        let expected = "getmemberlist=|maxusers=50|moderatedroom=1|roomname=a, b";
        assert_eq!(fields.join("|"), expected);
    }

    #[test]
    fn mistakes_are_explained_without_the_secret() {
        let source =
            "[[hosts]]\nname = 'a'\nsource.kind = 'command'\nsource.command.program = ['x']\n";
        let long = format!("secret = '{}'\n", "hunter2".repeat(5));
        for (text, expected) in [
            (
                format!("{TOKEN}secret = 'hunter2'"),
                "a.toml:4: tokens.0.secret",
            ),
            (TOKEN.to_owned(), "the credential tokens.ci.secret"),
            (
                format!("{TOKEN}{long}{TOKEN}{long}"),
                "value of another token",
            ),
            (format!("{TOKEN}{long}expires = 'soon'"), "must be a time"),
            (format!("{ROOM}{ROOM}"), "is declared twice"),
            (
                format!("{ROOM}settings.roomsecret = 'hunter2'"),
                "password_file",
            ),
            (
                format!("{ROOM}settings.persistentroom = false"),
                "would destroy",
            ),
            (
                format!("{ROOM}owners = ['a@b']\nmembers = ['A@b']"),
                "listed twice",
            ),
            (format!("{ROOM}password = ''"), "is empty"),
            (
                "[[rooms]]\nname = 'a@localhost'".to_owned(),
                "team@conference.localhost",
            ),
            ("[[accounts]]\nname = 'a@b'".to_owned(), "configured hosts"),
            (
                "[[groups]]\nname = 'A@localhost'\nmembers = ['a@b']".to_owned(),
                "NAME@localhost",
            ),
        ] {
            let error = from_text("a.toml".as_ref(), &text).unwrap_err().to_string();
            assert!(
                error.contains(expected) && !error.contains("hunter2"),
                "{error}"
            );
        }
        let sourced = from_text(
            "a.toml".as_ref(),
            &format!("{source}[[accounts]]\nname = 'b@a'"),
        );
        assert!(sourced.unwrap_err().to_string().contains("local_accounts"));
    }

    #[test]
    fn a_credential_fills_a_secret_and_must_be_readable() {
        let directory = std::env::temp_dir().join(format!("eider-declared-{}", std::process::id()));
        let credential = directory.join("rooms.a@conference.localhost.password");
        std::fs::create_dir_all(&directory).unwrap();
        std::fs::write(directory.join("a.toml"), ROOM).unwrap();
        let sources = Sources {
            file: Some(directory.join("a.toml")),
            credentials: Some(directory.clone()),
            ..Sources::default()
        };
        let with = |password: &str| {
            std::fs::write(&credential, password).unwrap();
            sources.load().unwrap()
        };

        let (old, new) = (with("one\n"), with("two"));
        assert_eq!(old.rooms[0].password, Some(Secret::new("one")));
        assert_eq!(Changes::between(&old, &new).applied, ["rooms"]);

        // Otherwise the room would be created without its password.
        std::fs::remove_file(&credential).unwrap();
        std::fs::create_dir(&credential).unwrap();
        assert!(
            sources
                .load()
                .unwrap_err()
                .to_string()
                .contains("cannot be read")
        );
        std::fs::remove_dir_all(directory).unwrap();
    }
}

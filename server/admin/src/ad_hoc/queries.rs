//! The ad-hoc commands that show, count and list users.

use eider_base::clock;
use eider_storage::Timestamp;
use eider_xep::commands::Outcome;
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use eider_xmpp::payload::roster::{ItemView, query};

use super::client::Submission;
use super::{ACCOUNT, ACCOUNTS, Group, MAX_ITEMS};
use crate::accounts::date;
use crate::operations::rosters::RosterShow;
use crate::operations::sessions::OnlineUsers;
use crate::operations::sessions::listing::SessionInfo;
use crate::operations::users::{DisabledUsers, UserCount, UserList, UserShow};
use crate::protocol::Names;

/// The longest list of users, which has to fit into one stanza.
const LIST_MAX: u32 = 1_000;

fn result(var: &str, kind: FieldKind, value: String) -> Form {
    Form::typed(FormKind::Result, ns::ADMIN).with(Field::new(var, kind).value(value))
}

impl Submission<'_> {
    /// Shows a user's roster (XEP-0133 §4.8).
    pub(super) async fn roster(&self) -> Result<Outcome, Outcome> {
        let account = self.account(ACCOUNTS)?;
        let form = result(ACCOUNTS, FieldKind::JidMulti, account.clone());
        let contacts = self
            .client
            .call(RosterShow {
                account,
                after: None,
                limit: None,
            })
            .await?;
        let items = contacts.iter().map(|contact| {
            let item = ItemView {
                jid: &contact.jid,
                name: contact.name.as_deref(),
                subscription: &contact.subscription,
                ask: contact.pending,
                approved: false,
                groups: &contact.groups,
            };
            item.to_element()
        });
        Ok(Outcome::Extended(
            form.to_element().with_child(query(None, items)),
        ))
    }

    /// Shows a user's last login (XEP-0133 §4.9): when the newest session began or, for an offline user, the recorded login.
    /// If no login is recorded, it shows when the last session ended.
    pub(super) async fn last_login(&self) -> Result<Outcome, Outcome> {
        let account = self.account(ACCOUNTS)?;
        let info = self.client.call(UserShow { account }).await?;
        let newest = info
            .sessions
            .iter()
            .map(|session| session.age_seconds)
            .min();
        let began = newest.map(|age| {
            date(Timestamp(
                clock::timestamp().0 - age.cast_signed() * 1_000_000,
            ))
        });
        let field = Field::new("lastlogin", FieldKind::TextSingle).label("Last login");
        let form = result(ACCOUNTS, FieldKind::JidMulti, info.account);
        Ok(Outcome::Found(form.with(
            field.values(began.or(info.last_login).or(info.last_seen)),
        )))
    }

    /// Shows a user's statistics (XEP-0133 §4.10). The field `loginsperminute` is missing, because logins are not counted.
    pub(super) async fn statistics(&self) -> Result<Outcome, Outcome> {
        let account = self.account(ACCOUNT)?;
        let roster = RosterShow {
            account: account.clone(),
            after: None,
            limit: None,
        };
        let contacts = self.client.call(roster).await?.len();
        let info = self.client.call(UserShow { account }).await?;
        let (mut addresses, mut resources) = (Vec::new(), Vec::new());
        for session in &info.sessions {
            addresses.extend(session.address.as_deref());
            resources.extend(session.jid.split_once('/').map(|(_, resource)| resource));
        }
        let rate = |one: &SessionInfo| one.stanzas_in as f64 / one.age_seconds.max(1) as f64;
        let rate = info.sessions.iter().fold(0.0, |sum, one| sum + rate(one));
        let sent =
            Field::new("stanzaspersecond", FieldKind::TextSingle).label("Stanzas per second");
        let ips = Field::new("ipaddresses", FieldKind::ListMulti).label("IP addresses");
        // The registered type is `text-single`, which cannot hold the several values of the XEP's example.
        let online = Field::new("onlineresources", FieldKind::TextMulti).label("Online resources");
        let size = Field::new("rostersize", FieldKind::TextSingle).label("Contacts");
        let form = result(ACCOUNT, FieldKind::JidSingle, info.account.clone())
            .with(ips.values(addresses))
            .with(size.value(contacts.to_string()))
            .with(online.values(resources))
            .with(sent.value(format!("{rate:.2}")));
        Ok(Outcome::Found(form))
    }

    /// Counts the users of a group (XEP-0133 §4.13 to §4.17).
    pub(super) async fn count(&self, group: Group, label: &str) -> Result<Outcome, Outcome> {
        let var = match group {
            Group::Registered => "registeredusersnum",
            Group::Disabled => "disabledusersnum",
            Group::Online => "onlineusersnum",
            Group::Active => "activeusersnum",
            Group::Idle => "idleusersnum",
        };
        let total = self.names(group, 0).await?.total;
        let field = Field::new(var, FieldKind::TextSingle).label(label);
        let form = Form::typed(FormKind::Result, ns::ADMIN);
        Ok(Outcome::Found(form.with(field.value(total.to_string()))))
    }

    /// Lists the users of a group (XEP-0133 §4.18 to §4.22).
    pub(super) async fn list(&self, group: Group, label: &str) -> Result<Outcome, Outcome> {
        let var = match group {
            Group::Registered => "registereduserjids",
            Group::Disabled => "disableduserjids",
            Group::Online => "onlineuserjids",
            // The XEP has no field of its own for idle users.
            Group::Active | Group::Idle => "activeuserjids",
        };
        let limit = match self.form.value(MAX_ITEMS) {
            None | Some("" | "none") => Ok(LIST_MAX),
            Some(number) => number.parse::<u32>(),
        };
        let limit =
            limit.map_err(|_| Outcome::Failed(format!("{MAX_ITEMS} must be a number or none")))?;
        let Names { total, names } = self.names(group, limit.min(LIST_MAX)).await?;
        let mut form = Form::typed(FormKind::Result, ns::ADMIN);
        if total > names.len() as u64 {
            form = form.instructions(format!("Showing {} of {total}.", names.len()));
        }
        let field = Field::new(var, FieldKind::JidMulti).label(label);
        Ok(Outcome::Found(form.with(field.values(names))))
    }

    /// The number of users in a group, and the bare JIDs of at most `limit` of them.
    async fn names(&self, group: Group, limit: u32) -> Result<Names, Outcome> {
        let (client, host) = (&self.client, self.host());
        let active = match group {
            Group::Registered => {
                let total = client.call(UserCount { host: host.clone() }).await?.count;
                let list = UserList::first(Some(host), limit);
                let accounts = client.call(list).await?;
                let names = accounts.into_iter().map(|info| info.account).collect();
                return Ok(Names { total, names });
            }
            Group::Disabled => return Ok(client.call(DisabledUsers { host, limit }).await?),
            Group::Online => None,
            Group::Active => Some(true),
            Group::Idle => Some(false),
        };
        Ok(client
            .call(OnlineUsers {
                host,
                active,
                limit,
            })
            .await?)
    }
}

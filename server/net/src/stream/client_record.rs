//! Keeps the record of a client that logs in with SASL2, and issues, rotates and invalidates its tokens (XEP-0484 §3.5).
//!
//! Most reconnects change nothing in the record, and so write nothing to the database.
//!
//! Tokens are not stored, but derived from the record and their expiry time, so an expiry stands for its token. `token_expiry` is
//! the newest token. `previous_expiry` is the one before it, which stays valid until the newest is used. `keys_fingerprint`
//! identifies the password under which both were issued; for a device password, it is that password's id.

use eider_base::metrics::LoginOutcome;
use eider_storage::{ClientRecord, LoginRecord, Timestamp, short_digest};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::sasl::{Failure, Mechanism};
use eider_xmpp::{datetime, ns};
use serde::{Deserialize, Serialize};

use super::authenticate::VerifiedLogin;
use super::check::unavailable;
use super::fast::{TokenOptions, UsedToken, expired, is_current, is_other_password};
use super::fingerprint::{is_same_password, password_fingerprint};
use super::negotiation::Negotiation;
use super::sasl::{Failed, Refusal};
use super::source_login::accepts_own_password;

/// The maximum number of client records per account. A new one replaces the least recently seen without push.
const CLIENTS_MAX: u32 = 50;
/// The most characters that are stored of a software or device name.
const NAME_CHARS: usize = 100;
const HOUR_MICROS: i64 = 3_600 * 1_000_000;
/// A token is replaced at its first use after this time.
const DAY_MICROS: i64 = 24 * HOUR_MICROS;
/// How long a token lasts if only a login with the password shows that its user is still in the account source.
pub(super) const UNCONFIRMED_DAYS: u32 = 7;

/// The client record that a login relies on. Members send this to each other as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownClient {
    /// The record's id.
    pub id: String,
    /// When the record was created, in Unix microseconds.
    pub first_seen: i64,
    /// The resource that the client had bound before this login; empty if there is none.
    pub resource: String,
}

/// Whether a client has a token that is valid for this account.
pub fn has_token(client: &ClientRecord, login: &LoginRecord, now: Timestamp) -> bool {
    is_current(client, login) && client.token_expiry.is_some_and(|expiry| now < expiry)
}

/// How a client describes itself (XEP-0388 §2.3).
pub(super) struct UserAgent {
    id: String,
    software: String,
    device: String,
}

impl UserAgent {
    /// Reads `<authenticate/>`. Returns `None` if the client has sent no id.
    pub fn of(request: &Element) -> Option<UserAgent> {
        let agent = request.child("user-agent", ns::SASL2)?;
        let name = |child| {
            let text = agent.child_text(child, ns::SASL2).unwrap_or_default();
            let printable = text.trim().chars().filter(|c| !c.is_control());
            printable.take(NAME_CHARS).collect()
        };
        Some(UserAgent {
            id: agent.attr("id").filter(|id| !id.is_empty())?.to_owned(),
            software: name("software"),
            device: name("device"),
        })
    }

    /// The id of the client's record. It appears in the resource, so it must not reveal the client's own id (XEP-0386 §3.2.1).
    pub fn client_id(&self, account: &BareJid) -> String {
        format!("{:016x}", short_digest(format!("{account}/{}", self.id)))
    }
}

/// One login, as far as it affects the client's record.
struct LoginEvent {
    now: Timestamp,
    lifetime_micros: i64,
    /// Whether a login with a token can get a new one.
    is_renewable: bool,
    keys_fingerprint: i64,
    /// The mechanism and the expiry of the token, if the client used one.
    used: Option<(Mechanism, Timestamp)>,
    /// Whether that token is derived from a secret that is being replaced.
    has_old_key: bool,
    options: TokenOptions,
}

impl LoginEvent {
    /// Updates the tokens in the record. Returns the mechanism of a new token, if one is issued.
    fn apply(&self, client: &mut ClientRecord) -> Option<Mechanism> {
        // All tokens end if they were issued under another password, or if the client invalidates the one that it has used.
        let is_stale = std::mem::replace(&mut client.keys_fingerprint, self.keys_fingerprint)
            != self.keys_fingerprint;
        let used = self.used.filter(|_| !self.options.invalidate);
        if is_stale || (self.used.is_some() && self.options.invalidate) {
            (client.token_expiry, client.previous_expiry) = (None, None);
        }
        let used_expiry = used.map(|(_, expiry)| expiry);
        // The client has received the newest token, so the one before it ends.
        if used.is_some() && used_expiry == client.token_expiry {
            client.previous_expiry = None;
        }
        if self.used.is_some() && !self.is_renewable {
            return None;
        }
        let expiry = Timestamp(self.now.0 + self.lifetime_micros);
        // Replace a token that is at least a day old. The difference between the expiry times is the token's age, unless the
        // configured lifetime has changed.
        let to_rotate =
            used.filter(|(_, old)| self.has_old_key || (expiry.0 - old.0).abs() >= DAY_MICROS);
        let issued = self
            .options
            .request
            .or(to_rotate.map(|(mechanism, _)| mechanism))?;
        (client.token_expiry, client.previous_expiry) = (Some(expiry), used_expiry);
        Some(issued)
    }

    /// Whether to write the record only to update `last_seen`: at most once an hour, and not for a client that resumes with its
    /// token. The daily token rotation records that client's time.
    fn should_record_time(&self, client: &ClientRecord) -> bool {
        let is_token_resumption = self.used.is_some() && self.options.resume;
        !is_token_resumption && self.now.0 - client.last_seen.0 >= HOUR_MICROS
    }
}

impl Negotiation<'_> {
    /// Records a login in the client's record. Returns the `<token/>` for `<success/>`, if a new one is issued.
    ///
    /// The stored fingerprint is kept while the password is the same: a SCRAM upgrade can change the computed one, which would
    /// end the client's tokens. If the write fails, the login still succeeds, unless the client asked to invalidate its token.
    pub(super) async fn record_client(
        &self,
        verified: &mut VerifiedLogin,
        agent: &UserAgent,
        used: Option<UsedToken>,
        mut options: TokenOptions,
    ) -> Result<Option<Element>, Failed> {
        let (account, Some(login)) = (&verified.identity.account, &verified.login) else {
            return Ok(None);
        };
        let mechanism = verified.identity.mechanism;
        if matches!(mechanism, Mechanism::External | Mechanism::OAuthBearer) {
            // A token must not outlive the certificate or access token that it was obtained with.
            options.request = None;
        }
        let id = agent.client_id(account);
        let stored = match &used {
            Some(used) => Ok(Some(used.client.clone())),
            None => self.parts.storage.client_get(login.id, &id).await,
        };
        let stored = stored.map_err(|error| unavailable(&error, account))?;
        if stored.is_none() {
            self.refuse_if_logged_out(verified, login, &id).await?;
        }
        let previous = stored.as_ref().map(|client| client.keys_fingerprint);
        let still_valid = previous.filter(|own| is_same_password(login, *own));
        let fingerprint = verified.device_password.or(still_valid);
        let fingerprint = fingerprint.unwrap_or_else(|| password_fingerprint(login));
        let event = self.login_event(verified, fingerprint, used.as_ref(), options);
        let mut client = stored.clone().unwrap_or_else(|| new_record(id, event.now));
        (client.software, client.device) = (agent.software.clone(), agent.device.clone());
        if used.is_none() {
            client.password_tag = verified.password_tags.first().copied();
        }
        let mut issued = event.apply(&mut client);
        if stored.as_ref() != Some(&client) || event.should_record_time(&client) {
            client.last_seen = event.now;
            match self
                .store_client(login, &client, event.used.is_some())
                .await
            {
                Ok(true) => {}
                Ok(false) => return Err(expired(account).into()),
                Err(error) if options.invalidate => return Err(unavailable(&error, account).into()),
                Err(error) => {
                    tracing::warn!(%account, %error, "cannot store a client's record; it logs in without a new token");
                    let Some(stored) = stored else {
                        return Ok(None);
                    };
                    (client, issued) = (stored, None);
                }
            }
        }
        let token = issued.zip(client.token_expiry).map(|(mechanism, expiry)| {
            let key = self.parts.keys.token_key();
            Element::new("token", ns::FAST)
                .with_attr("expiry", datetime::format_seconds(expiry.0))
                .with_attr("token", key.token(login.id, &client, mechanism, expiry))
        });
        verified.client = Some(KnownClient {
            id: client.id,
            first_seen: client.first_seen.0,
            resource: client.resource,
        });
        Ok(token)
    }

    fn login_event(
        &self,
        verified: &VerifiedLogin,
        keys_fingerprint: i64,
        used: Option<&UsedToken>,
        options: TokenOptions,
    ) -> LoginEvent {
        // A source without lookups never reports that somebody has left, so it has to accept her password again. A device
        // password's token is paused together with it.
        let account = &verified.identity.account;
        let is_unconfirmed = self.config.host(account.domain()).is_some_and(|host| {
            host.source.lacks_lookups()
                && host.is_from_source(account.localpart().unwrap_or_default())
        });
        let is_renewable = !is_unconfirmed || verified.device_password.is_some();
        let mut days = self.config.login.client_days;
        if !is_renewable {
            days = days.min(UNCONFIRMED_DAYS);
        }

        LoginEvent {
            now: eider_base::clock::timestamp(),
            lifetime_micros: i64::from(days) * DAY_MICROS,
            is_renewable,
            keys_fingerprint,
            used: used.map(|used| (verified.identity.mechanism, used.expiry)),
            has_old_key: used.is_some_and(|used| used.has_old_key),
            options,
        }
    }

    /// Refuses the saved password of a client that was logged out, because a lost phone would otherwise return by itself.
    async fn refuse_if_logged_out(
        &self,
        verified: &VerifiedLogin,
        login: &LoginRecord,
        id: &str,
    ) -> Result<(), Refusal> {
        let account = &verified.identity.account;
        let host = self.config.host(account.domain());
        let has_jwt =
            host.is_some_and(|host| host.needs_jwt(account.localpart().unwrap_or_default()));
        let has_password = matches!(
            verified.identity.mechanism,
            Mechanism::Plain | Mechanism::Scram { .. }
        );
        if !has_password || has_jwt || verified.device_password.is_some() {
            return Ok(());
        }

        let logout = self.parts.storage.client_logout_get(id).await;
        let logout = logout.map_err(|error| unavailable(&error, account))?;
        // The first time that a source shows changes no fingerprint, so it is compared too.
        let refusing = logout.filter(|logout| {
            logout.refuses_password
                && logout.account == login.id
                && is_same_password(login, logout.client.keys_fingerprint)
                && login.status.source_password_at < Some(logout.at)
        });
        let Some(logout) = refusing else {
            return Ok(());
        };

        // A source that shows no such time leaves only the tag to recognise a new password by.
        let is_new = is_other_password(logout.client.password_tag, &verified.password_tags);
        let shows_changes = login.status.source_password_at.is_some()
            || accepts_own_password(host, account.localpart().unwrap_or_default(), &login.status);
        let text = match is_new {
            Some(true) => return Ok(()),
            None if !shows_changes => "this device was logged out; it needs a device password",
            _ => "this device was logged out; it needs a new password or a device password",
        };
        let refusal = Refusal::new(Failure::NotAuthorized, LoginOutcome::Forbidden);
        Err(refusal.text(text).account(account))
    }

    /// Writes the record. Returns false if the client used a token and was revoked meanwhile.
    async fn store_client(
        &self,
        login: &LoginRecord,
        client: &ClientRecord,
        has_used_token: bool,
    ) -> Result<bool, eider_storage::Error> {
        let storage = &self.parts.storage;
        if has_used_token {
            storage.client_update(login.id, client).await
        } else {
            storage
                .client_add(login.id, client, CLIENTS_MAX)
                .await
                .map(|()| true)
        }
    }
}

fn new_record(id: String, now: Timestamp) -> ClientRecord {
    ClientRecord {
        id,
        software: String::new(),
        device: String::new(),
        resource: String::new(),
        first_seen: now,
        last_seen: now,
        keys_fingerprint: 0,
        token_expiry: None,
        previous_expiry: None,
        password_tag: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNBOUND_TOKEN: Mechanism = Mechanism::Token(None);

    fn day(number: i64) -> Timestamp {
        Timestamp(number * DAY_MICROS)
    }

    fn event(now: Timestamp, used: Option<Timestamp>, request: Option<Mechanism>) -> LoginEvent {
        LoginEvent {
            now,
            lifetime_micros: 30 * DAY_MICROS,
            is_renewable: true,
            keys_fingerprint: 7,
            used: used.map(|expiry| (UNBOUND_TOKEN, expiry)),
            has_old_key: false,
            options: TokenOptions {
                request,
                ..TokenOptions::default()
            },
        }
    }

    #[test]
    fn a_token_rotates_daily_and_lasts_until_its_successor_is_used() {
        let mut client = new_record("c".into(), day(0));
        let tokens = |client: &ClientRecord| (client.token_expiry, client.previous_expiry);
        assert_eq!(
            event(day(0), None, Some(UNBOUND_TOKEN)).apply(&mut client),
            Some(UNBOUND_TOKEN)
        );
        assert_eq!(tokens(&client), (Some(day(30)), None));
        assert_eq!(
            event(Timestamp(HOUR_MICROS), Some(day(30)), None).apply(&mut client),
            None
        );
        assert_eq!(tokens(&client), (Some(day(30)), None));

        assert_eq!(
            event(day(1), Some(day(30)), None).apply(&mut client),
            Some(UNBOUND_TOKEN)
        );
        assert_eq!(tokens(&client), (Some(day(31)), Some(day(30))));
        // The client did not receive that token, so it gets another, and the unused one ends.
        assert_eq!(
            event(day(2), Some(day(30)), None).apply(&mut client),
            Some(UNBOUND_TOKEN)
        );
        assert_eq!(tokens(&client), (Some(day(32)), Some(day(30))));
        assert_eq!(event(day(2), Some(day(32)), None).apply(&mut client), None);
        assert_eq!(tokens(&client), (Some(day(32)), None));

        let mut logout = event(day(9), Some(day(32)), None);
        logout.options.invalidate = true;
        assert_eq!(logout.apply(&mut client), None);
        assert_eq!(tokens(&client), (None, None));
    }
}

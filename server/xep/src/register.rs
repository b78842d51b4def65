//! XEP-0077: In-Band Registration

mod approval;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_base::metrics::Metrics;
use eider_config::{Action, Config, ConfigWatch, Feature, Host};
use eider_core::account::changes::{Account, AccountChanges, Change, Error, NewAccount};
use eider_core::account::clients::log_out_for_erasure;
use eider_core::account::invitations::Invitations;
use eider_core::account::leftovers::erase_rooms_and_nodes;
use eider_core::hooks::HostMessageSender;
use eider_core::sessions::SessionHandle;
use eider_net::access::{Policy, Subject, counted_address};
use eider_net::stream::{BeforeLogin, Kick};
use eider_storage::{Storage, Trust};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::register::{self, Request as RegisterRequest};
use eider_xmpp::stanza::{Fragment, Stanza, error_reply, iq_result};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use crate::captcha::Captchas;
use crate::{
    Access, Answer, Request, Route, Spec, Status, Target, handler, request_kind, storage_error,
};

pub(crate) const SPEC: Spec = Spec {
    number: 77,
    name: "In-Band Registration",
    version: "2.4",
    status: Status::Complete,
    note: "registration of new accounts is off unless a host enables it",
    features: &[(Target::Server, ns::REGISTER)],
    switch: Some(Feature::Registration),
};

const HOUR: Duration = Duration::from_secs(3_600);

pub struct RegistrationParts {
    pub config: ConfigWatch,
    pub storage: Arc<dyn Storage>,
    /// Applies account changes, including cache updates and notifications of a removal.
    pub changes: AccountChanges,
    /// The invitations, which can reserve names.
    pub invitations: Arc<Invitations>,
    /// The access rules, which decide from which IP addresses clients may register.
    pub policy: Arc<Policy>,
    /// Sends messages to administrators.
    pub courier: HostMessageSender,
    pub metrics: Arc<Metrics>,
}

/// Lets users create, change and remove their accounts.
pub struct Registration {
    parts: RegistrationParts,
    recent: Mutex<RecentRegistrations>,
    captchas: Captchas,
    /// Held from counting the accounts that await approval until the new one is stored.
    pending_turn: tokio::sync::Mutex<()>,
}

/// The times of the last hour's registrations, for rate limiting.
#[derive(Default)]
struct RecentRegistrations {
    by_address: HashMap<IpAddr, Vec<Instant>>,
    by_host: HashMap<String, Vec<Instant>>,
}

impl RecentRegistrations {
    /// Counts a registration, or returns false if a rate limit is reached.
    fn admit(&mut self, host: &str, address: IpAddr, config: &Config, now: Instant) -> bool {
        let fresh = |created: &Instant| now.duration_since(*created) < HOUR;
        let prune = |created: &mut Vec<Instant>| {
            created.retain(fresh);
            !created.is_empty()
        };
        self.by_host.retain(|_, created| prune(created));
        self.by_address.retain(|_, created| prune(created));
        let of_host = self.by_host.get(host).map_or(0, Vec::len);
        let of_address = self.by_address.get(&address).map_or(0, Vec::len);
        // The hourly limits for one IP address, and for the host from all addresses together. `None` is unlimited.
        let (from_address, from_all) = (
            config.registration.from_address(),
            config.registration.from_all(),
        );
        let is_at_limit = |created: usize, limit: Option<u32>| {
            limit.is_some_and(|limit| created >= limit as usize)
        };
        if is_at_limit(of_address, from_address) || is_at_limit(of_host, from_all) {
            return false;
        }
        // Count only if there is a limit.
        if from_address.is_some() {
            self.by_address.entry(address).or_default().push(now);
        }
        if from_all.is_some() {
            self.by_host.entry(host.to_owned()).or_default().push(now);
        }
        true
    }
}

fn refuse(condition: StanzaCondition) -> StanzaError {
    StanzaError::new(condition)
}

/// Converts an account error to the error that the client sees.
pub(crate) fn failure(error: &Error) -> StanzaError {
    match error {
        Error::Exists(_) => refuse(StanzaCondition::Conflict),
        Error::HostFull => StanzaError::over("max_accounts").text(error.to_string()),
        Error::Password(_) => refuse(StanzaCondition::NotAcceptable),
        Error::Missing(_) => refuse(StanzaCondition::RegistrationRequired),
        Error::Storage(error) => storage_error(error),
        Error::Failed(what) => {
            tracing::error!(
                error = what,
                "cannot create or change an account through in-band registration"
            );
            refuse(StanzaCondition::InternalServerError)
        }
    }
}

/// Checks the minimum password length.
fn check_password(config: &Config, password: &str) -> Result<(), StanzaError> {
    let min_length = config.registration.password_min_characters as usize;
    if password.chars().count() < min_length {
        let text = format!("the password needs at least {min_length} characters");
        return Err(refuse(StanzaCondition::NotAcceptable).text(text));
    }
    Ok(())
}

impl Registration {
    pub fn new(parts: RegistrationParts) -> Registration {
        Registration {
            captchas: Captchas::new(parts.storage.clone()),
            parts,
            recent: Mutex::default(),
            pending_turn: tokio::sync::Mutex::default(),
        }
    }

    /// The routes for logged-in users, who may address their host or their own account.
    pub fn routes(self: &Arc<Self>) -> Vec<Route> {
        [Target::Server, Target::Account]
            .map(|target| Route {
                target,
                ns: ns::REGISTER,
                name: "query",
                access: Access::Own,
                switch: Some(Feature::Registration),
                handler: handler(
                    self,
                    |this, request| async move { this.change(&request).await },
                ),
            })
            .into()
    }

    /// §3.2 and §3.3: users can change or remove only their own account, at their own host.
    async fn change(&self, request: &Request) -> Answer {
        let session = request.own_session()?;
        let is_own_host = request.to.domain() == session.bare.domain();
        // Anonymous and federated users have no `account`.
        let (true, Some(_), Some(localpart)) =
            (is_own_host, session.account, session.bare.localpart())
        else {
            return Err(refuse(StanzaCondition::NotAllowed));
        };
        if !request.set {
            return Ok(Some(register::registered(localpart)));
        }
        if session.device_password().is_some() {
            let text = "a client that uses a device password cannot change the account";
            return Err(refuse(StanzaCondition::NotAllowed).text(text));
        }
        let account = Account {
            localpart: localpart.to_owned(),
            host: session.bare.domain().to_owned(),
        };
        // `false` selects the error conditions for a sender who already has an account.
        let wanted =
            RegisterRequest::parse(&request.payload).map_err(|error| error.to_error(false))?;
        match wanted {
            // The account comes from an external source. The next login would create it again, without the restrictions that an
            // administrator has set.
            RegisterRequest::Remove if account.check_is_local(&request.config).is_err() => {
                let text =
                    "only an administrator can remove an account that your organisation manages";
                Err(refuse(StanzaCondition::NotAllowed).text(text))
            }
            RegisterRequest::Remove => self.remove(request, session, account).await,
            RegisterRequest::Set { username, password } => {
                let named = BareJid::new(Some(&username), &account.host);
                if named.is_ok_and(|named| named != session.bare) {
                    return Err(refuse(StanzaCondition::NotAllowed));
                }
                if account.check_is_local(&request.config).is_err() {
                    let text = "change your password where your organisation manages it";
                    return Err(refuse(StanzaCondition::NotAllowed).text(text));
                }
                check_password(&request.config, &password)?;
                // This also disconnects the account's other sessions, which logged in with the old password.
                self.apply(request, account, Change::Password(password))
                    .await?;
                Ok(None)
            }
        }
    }

    async fn apply(
        &self,
        request: &Request,
        account: Account,
        change: Change,
    ) -> Result<(), StanzaError> {
        let (config, requester) = (request.config.clone(), request.session.clone());
        let done = self
            .parts
            .changes
            .change(config, account, change, requester);
        done.await.map(drop).map_err(|error| failure(&error))
    }

    /// §3.2: removes the account, which closes its streams with `not-authorized`. The requester's own stream is closed last,
    /// after it has been sent the result.
    async fn remove(
        &self,
        request: &Request,
        session: &Arc<SessionHandle>,
        account: Account,
    ) -> Answer {
        // An administrator's removal that has failed may have marked her files to be kept.
        if let Some(id) = session.account {
            let unmarked = self.parts.storage.upload_keep(id, None).await;
            unmarked.map_err(|error| storage_error(&error))?;
        }
        let logged_out = log_out_for_erasure(&*self.parts.storage, &account).await;
        logged_out.map_err(|error| storage_error(&error))?;
        let (changes, storage) = (&self.parts.changes, &*self.parts.storage);
        let erased = erase_rooms_and_nodes(changes, storage, &request.config, &account).await;
        erased.map_err(|error| storage_error(&error))?;
        self.apply(request, account, Change::Remove).await?;
        tracing::info!(account = %session.bare, "account removed by its user");
        let (changes, own) = (self.parts.changes.clone(), session.full.clone());
        request.afterwards.set(async move {
            changes.kick(own.as_str(), Kick::AccountGone).await;
        });
        Ok(None)
    }

    /// §3.1: the form for a new account, in reply to `request`.
    async fn form(
        &self,
        config: &Config,
        host: &Host,
        peer: SocketAddr,
        request: &Stanza,
    ) -> Result<Element, StanzaError> {
        let mut instructions = config.registration.instructions.clone();
        if host.registration_approval {
            instructions = format!("{instructions} {}", approval::NOTICE)
                .trim()
                .to_owned();
        }
        if !host.registration_captcha {
            return Ok(register::form(&instructions));
        }
        let captcha = self
            .captchas
            .issue(&host.name, counted_address(peer.ip()))
            .await?;
        let sid = request.id().unwrap_or_default();
        Ok(register::captcha_form(&instructions, &sid, &captcha))
    }

    async fn create(
        &self,
        config: &Config,
        host: &Host,
        account: Account,
        new: NewAccount,
    ) -> Result<(), StanzaError> {
        let _turn = if new.origin.awaits_approval {
            let turn = self.pending_turn.lock().await;
            self.check_pending(config, host).await?;
            Some(turn)
        } else {
            None
        };
        let (config, change) = (Arc::new(config.clone()), Change::Create(new));
        let created = self
            .parts
            .changes
            .change(config, account, change, None)
            .await;
        created.map(drop).map_err(|error| failure(&error))
    }

    /// §3.1: handles a registration request from a client that is not logged in.
    async fn register(
        &self,
        config: &Config,
        host: &Host,
        peer: SocketAddr,
        stanza: &Stanza,
    ) -> Answer {
        let Some(query) = stanza.child("query", ns::REGISTER) else {
            return Err(refuse(StanzaCondition::NotAuthorized));
        };
        if request_kind(stanza) == Some(false) {
            return self.form(config, host, peer, stanza).await.map(Some);
        }
        let wanted = RegisterRequest::parse(&query).map_err(|error| error.to_error(true))?;
        let RegisterRequest::Set { username, password } = wanted else {
            return Err(refuse(StanzaCondition::UnexpectedRequest));
        };
        let jid = BareJid::new(Some(&username), &host.name).map_err(|_| {
            refuse(StanzaCondition::NotAcceptable).text("this is not a valid user name")
        })?;
        let localpart = jid.localpart().unwrap_or_default().to_owned();
        if config.registration.reserved.contains(&localpart) {
            return Err(refuse(StanzaCondition::Conflict));
        }
        check_password(config, &password)?;
        if host.registration_captcha {
            self.captchas.check(&host.name, &query).await?;
        }
        // IPv6 addresses are counted by their /64 network.
        let address = counted_address(peer.ip());
        if !self
            .recent
            .lock()
            .admit(&host.name, address, config, Instant::now())
        {
            let text = "too many accounts were registered recently; try again later";
            return Err(StanzaError::over("registration")
                .kind(ErrorType::Wait)
                .text(text));
        }
        let account = Account {
            localpart,
            host: host.name.clone(),
        };
        let is_free = self.parts.invitations.is_free(config, &jid).await;
        if !is_free.map_err(|error| storage_error(&error))? {
            return Err(refuse(StanzaCondition::Conflict));
        }
        let hooks = &self.parts.changes.sessions.hooks;
        // A registration filter (a hook) can refuse the account. `None` means that there is no invitation.
        hooks.check_registration(&jid, peer.ip(), None).await?;
        let mut new = NewAccount::with_password(&password);
        // The spam limits for new accounts apply from now on.
        new.origin.trust = Trust::NewSince(eider_base::clock::timestamp());
        new.origin.awaits_approval = host.registration_approval;
        self.create(config, host, account, new).await?;
        if host.registration_approval {
            self.notify(host, &jid);
        } else {
            // Not for an applicant, who would keep a separate limit on guesses if the name later goes to somebody else.
            let attempts = &self.parts.policy.attempts;
            attempts.password_chosen(jid.as_str(), address, Instant::now());
        }
        tracing::info!(account = %jid, address = %peer.ip(), "account registered");
        Ok(None)
    }
}

/// Whether a client at this address may register an account on this host.
pub fn is_offered(config: &Config, policy: &Policy, host: &str, peer: SocketAddr) -> bool {
    let allows = |host: &Host| host.registration && host.has(Feature::Registration);
    let allowed = config.registration.enabled && config.host(host).is_some_and(allows);
    let subject = Subject {
        account: None,
        host: Some(host),
        address: Some(peer.ip()),
    };
    allowed && policy.allows(Action::Register, &subject)
}

impl BeforeLogin for Registration {
    fn is_offered(&self, host: &str, peer: SocketAddr) -> bool {
        is_offered(&self.parts.config.borrow(), &self.parts.policy, host, peer)
    }

    fn answer<'a>(
        &'a self,
        host: &'a str,
        peer: SocketAddr,
        request: &'a Stanza,
    ) -> BoxFuture<'a, Option<Stanza>> {
        Box::pin(async move {
            request_kind(request)?;
            if !request.has("query", ns::REGISTER) {
                return None;
            }
            let config = self.parts.config.borrow().clone();
            let open = config.host(host).filter(|_| self.is_offered(host, peer));
            let answer = match open {
                Some(host) => self.register(&config, host, peer, request).await,
                None => Err(refuse(StanzaCondition::ServiceUnavailable)
                    .text("this host has no open registration")),
            };
            let error = match answer {
                Ok(payload) => return Some(iq_result(request, payload)),
                Err(error) => error,
            };
            self.parts.metrics.stanza_error(&error);
            let reply = error_reply(request, &error)?;
            // Gajim lets its user try again if the error comes with a new form.
            if let Some(host) =
                open.filter(|host| host.registration_captcha && error.kind != ErrorType::Wait)
                && let Ok(form) = self.form(&config, host, peer, request).await
            {
                let form = Fragment::new(&form);
                return Some(reply.rewrite().append(&form).build());
            }
            Some(reply)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registrations_are_rate_limited() {
        let mut config = Config::default();
        config.registration.accounts_per_address_per_hour = 2;
        config.registration.accounts_per_hour = 3;
        let mut recent = RecentRegistrations::default();
        let (a, b) = ([192, 0, 2, 1].into(), [192, 0, 2, 2].into());
        let now = Instant::now();
        assert!(recent.admit("one", a, &config, now) && recent.admit("one", a, &config, now));
        assert!(!recent.admit("one", a, &config, now));
        assert!(recent.admit("one", b, &config, now));
        assert!(!recent.admit("one", b, &config, now), "over all addresses");
        assert!(
            recent.admit("two", b, &config, now),
            "each host has its own"
        );
        assert!(recent.admit("one", a, &config, now + HOUR));
    }

    #[test]
    fn zero_is_unlimited() {
        let (address, now) = ([192, 0, 2, 1].into(), Instant::now());
        let mut config = Config::default();
        config.registration.accounts_per_address_per_hour = 0;
        config.registration.accounts_per_hour = 0;
        let mut recent = RecentRegistrations::default();
        assert!((0..2_000).all(|_| recent.admit("one", address, &config, now)));
    }
}

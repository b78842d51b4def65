//! Creates, looks up and redeems invitations (XEP-0401) and password reset links, for clients, web pages and commands alike.
//!
//! Invitations exist only in the database, so any cluster member can handle them.
//!
//! There are three kinds. `Account` creates an account, `Contact` also makes the invitee a contact of the inviter, and `Reset`
//! sets a new password. The *creator* is the user, operator or API token that created the link. [`LinkCheck`] checks that
//! the creator may still do so, each time the link is used. The *terms* are its groups, room, number of uses and note.

mod creators;
mod finishing;
mod newcomer;
mod own;
mod paused;
mod rooms;
pub(crate) mod token;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_base::fault::Point;
use eider_base::tasks::run_to_completion;
use eider_base::{clock, fault};
use eider_config::{Config, ConfigWatch, Inviters};
use eider_net::access::grants::{GrantProblem, Grants, Rights};
use eider_net::access::{Policy, Subject};
pub use eider_storage::InvitationKind as Kind;
use eider_storage::{
    Creator, InvitationLimit, InvitationRecord, InvitationTerms, PendingContact, Profile, Storage,
    Timestamp,
};
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;

pub use self::creators::LinkCheck;
use self::creators::may_invite_as_user;
pub use self::finishing::NoticeSender;
use self::newcomer::Newcomer;
pub use self::own::{Allowance, LinkRequest};
use crate::account::changes::{self, Account, AccountChanges, Change};
use crate::account::profile;

/// The creator of the link that a new server prints for its first account.
pub const FIRST_LINK_CREATOR: &str = "first start";
/// How long after a sign-up a repetition of its form is recognised.
const RECENT_SECONDS: u64 = 600;

/// An invitation together with its token. It does not implement `Debug`, which keeps the token out of the log.
#[derive(Clone)]
pub struct Invitation {
    /// The hash of the token, by which operators list and revoke the invitation.
    pub id: String,
    pub kind: Kind,
    /// The host of the account that it creates or resets.
    pub host: String,
    /// The account that becomes a contact of the invitee.
    pub inviter: Option<BareJid>,
    /// The user name, unless the invitee may choose it.
    pub name: Option<String>,
    pub creator: Option<Creator>,
    pub expires: Timestamp,
    /// The secret in its links.
    pub token: String,
    /// The `xmpp:` URI for clients.
    pub uri: String,
    /// The URL of its web page, if the server has a web listener.
    pub link: Option<String>,
    pub terms: InvitationTerms,
}

pub struct NewInvitation<'a> {
    pub kind: Kind,
    /// The host of the account that it creates or resets.
    pub host: &'a str,
    /// The user name as typed, unless the invitee may choose it.
    pub name: Option<&'a str>,
    /// The account that becomes a contact of the invitee.
    pub inviter: Option<&'a BareJid>,
    /// The invitation works only while its creator has the right to create it.
    pub creator: Creator,
    /// Overrides the configured validity.
    pub valid_for: Option<Duration>,
}

/// The names that an invitee has entered. Either can be empty.
#[derive(Clone, Copy, Default)]
pub struct Names<'a> {
    /// Ignored if the invitation has a user name.
    pub user: &'a str,
    pub display: &'a str,
}

/// Why an invitation was not created or redeemed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The token is unknown, used, revoked, expired or of another kind.
    #[error("the invitation is invalid, has expired or has already been used")]
    Invalid,
    #[error("this host does not allow the invitation")]
    NotAllowed,
    #[error(
        "this would exceed the limit of {0} invitations; try again when one of them has expired"
    )]
    TooMany(u32),
    /// The number of uses is not between 1 and this maximum.
    #[error("the number of people must be between 1 and {0}")]
    BadUses(u32),
    /// The validity is not between one hour and this maximum.
    #[error("the validity must be between 1 and {0} hours")]
    BadValidity(u32),
    /// The name is not a valid localpart.
    #[error("this is not a valid user name")]
    BadName,
    /// The name belongs to an account or is reserved.
    #[error("this user name is not available")]
    NameTaken,
    /// The invitee would inherit the rights of a removed account.
    #[error("this name belonged to a removed account, and the configuration still gives it rights")]
    NameHasRights,
    /// The password has fewer characters than this minimum.
    #[error("the password needs at least {0} characters")]
    ShortPassword(u32),
    /// SASLprep rejects the password.
    #[error("{0}")]
    BadPassword(String),
    /// A hook has refused the registration, or has not answered.
    #[error("{0}")]
    Filtered(StanzaError),
    /// The inviter does not exist, or the database or the account's home has failed.
    #[error(transparent)]
    Account(#[from] changes::Error),
}

impl From<eider_storage::Error> for Error {
    fn from(error: eider_storage::Error) -> Error {
        Error::Account(error.into())
    }
}

/// The invitations of all hosts.
#[derive(Clone)]
pub struct Invitations {
    config: ConfigWatch,
    storage: Arc<dyn Storage>,
    changes: AccountChanges,
    policy: Arc<Policy>,
    /// `None` for a command, which only creates invitations.
    notices: Option<NoticeSender>,
}

impl Invitations {
    /// Creates a handle. It has no state of its own.
    pub fn new(
        config: ConfigWatch,
        storage: Arc<dyn Storage>,
        changes: AccountChanges,
        policy: Arc<Policy>,
    ) -> Invitations {
        Invitations {
            config,
            storage,
            changes,
            policy,
            notices: None,
        }
    }

    fn config(&self) -> Arc<Config> {
        self.config.borrow().clone()
    }

    /// Whether an account, connected from `address`, is an administrator who may create invitations for `host`.
    pub fn may_manage(&self, host: &str, account: &BareJid, address: Option<IpAddr>) -> bool {
        let subject = Subject {
            account: Some(account.as_str()),
            host: Some(account.domain()),
            address,
        };
        inviters(&self.config(), host) != Inviters::Off
            && self.policy.may_administer(host, &subject)
    }

    /// Whether an account, connected from `address`, may invite others to its host.
    pub async fn may_invite(&self, account: &BareJid, address: Option<IpAddr>) -> bool {
        if self.may_manage(account.domain(), account, address) {
            return true;
        }
        let may_invite = may_invite_as_user(&*self.storage, &self.config(), account).await;
        may_invite.unwrap_or(false)
    }

    /// Creates an invitation for an administrator. A password reset link replaces the account's earlier one.
    ///
    /// # Errors
    /// If the host has no invitations, the name is unusable, an account is missing, or the database fails.
    pub async fn create(&self, new: NewInvitation<'_>) -> Result<Invitation, Error> {
        self.create_with(new, InvitationTerms::default()).await
    }

    /// Like [`Invitations::create`], with groups, several uses or a note.
    ///
    /// # Errors
    /// As for [`Invitations::create`].
    pub async fn create_with(
        &self,
        new: NewInvitation<'_>,
        terms: InvitationTerms,
    ) -> Result<Invitation, Error> {
        self.store(new, terms, InvitationLimit::NONE).await
    }

    /// Checks an invitation, and changes nothing.
    ///
    /// # Errors
    /// As for [`Invitations::create`].
    pub async fn check(&self, new: NewInvitation<'_>, terms: InvitationTerms) -> Result<(), Error> {
        self.prepare(&self.config(), new, terms).await.map(drop)
    }

    async fn store(
        &self,
        new: NewInvitation<'_>,
        terms: InvitationTerms,
        limit: InvitationLimit,
    ) -> Result<Invitation, Error> {
        let config = self.config();
        let (record, token) = self.prepare(&config, new, terms).await?;
        if let (Kind::Reset, Some(account)) = (record.kind, record.account) {
            self.storage.invitation_revoke_resets(account).await?;
        }
        if !self.storage.invitation_add(&record, limit).await? {
            return Err(Error::TooMany(limit.places));
        }
        let (id, kind, inviter) = (&record.id, record.kind, record.inviter.as_deref());
        tracing::info!(id, kind = kind.as_str(), inviter, "invitation created");
        Ok(with_token(&config, record, &token))
    }

    /// The record and the token of an invitation that may be created.
    async fn prepare(
        &self,
        config: &Config,
        new: NewInvitation<'_>,
        terms: InvitationTerms,
    ) -> Result<(InvitationRecord, String), Error> {
        if !is_enabled(config, new.host, new.kind) {
            return Err(Error::NotAllowed);
        }
        let named = new.name.map(|name| address(name, new.host)).transpose()?;
        if let Some(named) = &named {
            Account::of(named).check_is_local(config)?;
        }
        // The owner is the account with which the invitation ends: the one that is reset, or else the inviter.
        let (owner, hours) = match new.kind {
            Kind::Reset => (named.as_ref(), config.invitations.reset_valid_hours),
            _ => (new.inviter, config.invitations.valid_hours),
        };
        let account = match owner {
            Some(owner) => Some(changes::id(&*self.storage, &Account::of(owner)).await?),
            None => None,
        };
        let rights = Rights::of(&*self.storage, Some(&new.creator)).await?;
        let valid_for = new.valid_for.unwrap_or(Duration::from_hours(hours.into()));
        let (token, now) = (token::generate(), clock::timestamp());
        let expires_at = Timestamp::from_system(now.to_system() + valid_for);
        let record = InvitationRecord {
            id: token::id_of(&token).expect("a generated token is well-formed"),
            kind: new.kind,
            host: new.host.to_owned(),
            localpart: named.as_ref().map(|named| Account::of(named).localpart),
            account,
            inviter: new.inviter.map(|inviter| inviter.as_str().to_owned()),
            creator: Some(new.creator),
            terms,
            created_at: now,
            // A reset link that an API token creates expires no later than that token.
            expires_at: expires_at.min(rights.links_expire_at(new.kind).unwrap_or(expires_at)),
        };
        let verdict = Grants::new(config).check_link(&rights, &record, now);
        match verdict {
            Ok(()) => {}
            // The named account administers a host that the creator does not, so the link would give away that right.
            Err(GrantProblem::Outranked) if named.is_some() => return Err(Error::NameTaken),
            Err(_) => return Err(Error::NotAllowed),
        }
        if let Some(named) = &named
            && new.kind != Kind::Reset
        {
            self.check_is_new(config, named).await?;
        }
        Ok((record, token))
    }

    /// Checks the name that an administrator has chosen for an invitee.
    async fn check_is_new(&self, config: &Config, invitee: &BareJid) -> Result<(), Error> {
        if self.exists(invitee).await? {
            return Err(Error::NameTaken);
        }
        if Account::of(invitee)
            .would_inherit(&*self.storage, config)
            .await?
        {
            return Err(Error::NameHasRights);
        }
        Ok(())
    }

    /// Looks up a token, and changes nothing.
    ///
    /// # Errors
    /// If the token cannot be used, or the database fails.
    pub async fn find(&self, token: &str) -> Result<Invitation, Error> {
        let id = token::id_of(token).ok_or(Error::Invalid)?;
        let config = self.config();
        let found = usable(&*self.storage, &config, &id).await?;
        if found.is_none() {
            self.report_if_paused(&id).await?;
        }
        let is_valid = |record: &InvitationRecord| record.expires_at > clock::timestamp();
        let record = found.filter(is_valid).ok_or(Error::Invalid)?;
        Ok(with_token(&config, record, token))
    }

    /// Creates an account with a token.
    ///
    /// # Errors
    /// If the token, the name or the password cannot be used, or the database or the account's home fails.
    pub async fn redeem(
        &self,
        token: &str,
        names: Names<'_>,
        password: &str,
        peer: IpAddr,
    ) -> Result<BareJid, Error> {
        match self.find(token).await? {
            invitation if invitation.kind == Kind::Reset => Err(Error::Invalid),
            invitation => self.accept(&invitation, names, password, peer).await,
        }
    }

    /// Sets a new password with a reset token, and closes the account's sessions.
    ///
    /// # Errors
    /// If the token or the password cannot be used, or the database or the account's home fails.
    pub async fn reset(&self, token: &str, password: &str, peer: IpAddr) -> Result<BareJid, Error> {
        match self.find(token).await? {
            invitation if invitation.kind == Kind::Reset => {
                self.accept(&invitation, Names::default(), password, peer)
                    .await
            }
            _ => Err(Error::Invalid),
        }
    }

    /// Uses up an invitation of any kind that [`Invitations::find`] has returned, even if it has expired since (XEP-0445 §4).
    ///
    /// # Errors
    /// As for [`Invitations::redeem`].
    pub fn accept<'a>(
        &'a self,
        invitation: &'a Invitation,
        names: Names<'a>,
        password: &'a str,
        peer: IpAddr,
    ) -> BoxFuture<'a, Result<BareJid, Error>> {
        Box::pin(async move {
            let config = self.config();
            let jid = address(
                invitation.name.as_deref().unwrap_or(names.user),
                &invitation.host,
            )?;
            if invitation.name.is_none() && !self.is_free(&config, &jid).await? {
                return Err(Error::NameTaken);
            }
            let minimum = config.registration.password_min_characters;
            if password.chars().count() < minimum as usize {
                return Err(Error::ShortPassword(minimum));
            }
            let change = match invitation.kind {
                Kind::Reset => Change::Password(password.to_owned()),
                Kind::Account | Kind::Contact => {
                    let hooks = &self.changes.sessions.hooks;
                    let allowed = hooks.check_registration(&jid, peer, Some(&invitation.id));
                    allowed.await.map_err(Error::Filtered)?;
                    Change::Add(password.to_owned())
                }
            };
            // A client can keep its stream open after it has presented the token.
            if usable(&*self.storage, &config, &invitation.id)
                .await?
                .is_none()
            {
                return Err(Error::Invalid);
            }
            let (this, invitation) = (self.clone(), invitation.clone());
            let profile = profile::chosen(names.display);
            run_to_completion(async move {
                let jid = this.apply(config, invitation, jid, change, profile).await?;
                let attempts = &this.policy.attempts;
                attempts.password_chosen(jid.as_str(), peer, Instant::now());
                Ok(jid)
            })
            .await
        })
    }

    async fn apply(
        &self,
        config: Arc<Config>,
        Invitation {
            id,
            inviter,
            terms,
            creator,
            ..
        }: Invitation,
        jid: BareJid,
        change: Change,
        profile: Profile,
    ) -> Result<BareJid, Error> {
        let what = change.done();
        let changed = self.changes.redeem(config, &jid, change, id.clone()).await;
        changed.map_err(|error| match error {
            changes::Error::Exists(_) => Error::NameTaken,
            changes::Error::Missing(_) => Error::Invalid,
            changes::Error::Password(why) => Error::BadPassword(why),
            error => Error::Account(error),
        })?;
        // Tests can crash the process here. It does nothing in release builds.
        fault::reached(Point::InvitationRedeemed);

        // Clients ask for the name as soon as they learn of a new contact, and keep the answer.
        let newcomer = Newcomer {
            jid: jid.clone(),
            chosen_name: profile.name,
            is_first: creator == Some(Creator::named(FIRST_LINK_CREATOR)),
        };
        self.set_up(newcomer).await;

        if !terms.groups.is_empty() {
            // The account has joined the invitation's groups, so all cluster members must read them again.
            self.changes.groups().changed(jid.domain());
        }
        let inviter = inviter.as_ref().map(BareJid::as_str);
        tracing::info!(account = %jid, id, inviter, "{what} with an invitation");
        if let Some(inviter) = inviter {
            let pending = PendingContact {
                id,
                inviter: inviter.to_owned(),
                invitee: jid.as_str().to_owned(),
                has_registered: true,
                room: terms.room,
            };
            self.finish(&pending).await;
        }
        Ok(jid)
    }

    /// Whether a reset link is for an account that nobody has logged in to yet.
    pub async fn is_first_password(&self, invitation: &Invitation) -> bool {
        let Some(name) = invitation
            .name
            .as_deref()
            .filter(|_| invitation.kind == Kind::Reset)
        else {
            return false;
        };
        let found = self.storage.account_show(&invitation.host, name).await;
        found.ok().flatten().is_some_and(|account| {
            account.status.last_login.is_none() && account.last_activity.is_none()
        })
    }

    /// Whether the account was created in the last minutes. The sign-up page uses this to recognise a form that is sent twice.
    pub async fn is_recent(&self, jid: &BareJid) -> bool {
        let since = clock::timestamp().minus_seconds(RECENT_SECONDS);
        let found = self
            .storage
            .account_show(jid.domain(), jid.localpart().unwrap_or_default())
            .await;
        found
            .ok()
            .flatten()
            .is_some_and(|account| account.created_at > since)
    }

    /// Whether an invitation holds this name for its invitee (XEP-0401 §6.2).
    async fn is_reserved(&self, account: &Account) -> Result<bool, eider_storage::Error> {
        let (host, now) = (&account.host, clock::timestamp());
        let reserves = self
            .storage
            .invitation_reserves(host, &account.localpart, now);
        reserves.await
    }

    /// Whether somebody who registers, with or without an invitation, may choose this address.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn is_free(
        &self,
        config: &Config,
        jid: &BareJid,
    ) -> Result<bool, eider_storage::Error> {
        let account = Account::of(jid);
        // The order matters. A concurrent removal reserves the name before it deletes the account, so either `exists` or
        // `is_protected` is true.
        let is_taken = config.registration.reserved.contains(&account.localpart)
            || self.exists(jid).await?
            || account.is_protected(&*self.storage, config).await?
            || self.is_reserved(&account).await?;
        Ok(!is_taken)
    }

    async fn exists(&self, jid: &BareJid) -> Result<bool, eider_storage::Error> {
        let name = jid.localpart().unwrap_or_default();
        Ok(self.storage.account_id(jid.domain(), name).await?.is_some())
    }
}

fn inviters(config: &Config, host: &str) -> Inviters {
    // A host with an account source, such as LDAP, has no invitations: the source decides who gets an account.
    let host = config.host(host).filter(|host| host.source.kind.is_none());
    host.map_or(Inviters::Off, |host| host.invitations)
}

/// The unused invitation with this id, if its host accepts it and its creator still has the right to it. It may have expired.
pub(crate) async fn usable(
    storage: &dyn Storage,
    config: &Config,
    id: &str,
) -> Result<Option<InvitationRecord>, eider_storage::Error> {
    let Some(record) = storage.invitation_get(id).await? else {
        return Ok(None);
    };
    let problem = LinkCheck::new(storage, config).problem(&record).await?;
    let is_usable = is_enabled(config, &record.host, record.kind) && problem.is_none();
    Ok(is_usable.then_some(record))
}

/// Whether a host accepts tokens of this kind. Password reset links do not depend on the `invitations` option.
fn is_enabled(config: &Config, host: &str, kind: Kind) -> bool {
    config.host(host).is_some() && (kind == Kind::Reset || inviters(config, host) != Inviters::Off)
}

fn address(name: &str, host: &str) -> Result<BareJid, Error> {
    BareJid::new(Some(name), host).map_err(|_| Error::BadName)
}

fn with_token(config: &Config, record: InvitationRecord, token: &str) -> Invitation {
    Invitation {
        uri: token::uri(config, &record, token),
        link: token::link(config, &record.host, token),
        token: token.to_owned(),
        inviter: record.inviter.and_then(|jid| BareJid::parse(&jid).ok()),
        id: record.id,
        kind: record.kind,
        host: record.host,
        name: record.localpart,
        creator: record.creator,
        expires: record.expires_at,
        terms: record.terms,
    }
}

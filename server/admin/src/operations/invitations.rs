//! Operations on invitations, password reset links and the names that new users may have.

mod adoption;

use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_config::Config;
use eider_config::invitations::VALID_HOURS_MAX;
use eider_core::account::changes::{Account, Mark};
use eider_core::account::invitations::{Error, Invitations, Kind, LinkCheck, NewInvitation};
use eider_net::access::Policy;
use eider_net::access::grants::GrantProblem;
use eider_storage::{AccountId, InvitationRecord, InvitationTerms, SharedGroup};
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::groups::existing;
use super::{Context, Declaration, Entry, Needs, Operation, Paging};
use crate::accounts;
use crate::accounts::date;
use crate::commands::Commands;
use crate::grant::creator;
use crate::groups::MEMBERS_MAX;
use crate::paging::{cursor, parse_cursor};
use crate::protocol::{Count, Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<InvitationCreate>(),
    Entry::of::<InvitationReset>(),
    Entry::of::<InvitationList>(),
    Entry::of::<InvitationAdopt>(),
    Entry::of::<InvitationRevoke>(),
    Entry::of::<UserRelease>(),
];

const NOTE_CHARACTERS: usize = 500;
const GROUPS_MAX: usize = 20;

inputs! {
    /// Creates an invitation.
    pub struct InvitationCreate {
        /// The host of the new account. The default is the inviter's host, or else the first host.
        pub host: Option<String>,
        /// The user name, unless the invitee may choose it. An administrator's or a removed account's name needs `accounts:write`.
        pub name: Option<String>,
        /// The account that becomes a contact of the invitee.
        pub from: Option<String>,
        /// Overrides the configured validity.
        pub valid_seconds: Option<u64>,
        /// The names of shared groups that the new accounts join. This needs `groups:write`.
        #[serde(default)]
        pub groups: Vec<String>,
        /// How many accounts it can create; by default, one. More than one excludes `name`.
        pub uses: Option<u32>,
        /// The address of a room into which `from` also invites. This needs `rooms:write` and a running server.
        pub room: Option<String>,
        /// A note that only administrators see.
        pub note: Option<String>,
    }

    /// Creates a password reset link. It gives control of the account, so it needs the scope for accounts.
    pub struct InvitationReset {
        /// The account's bare JID.
        pub account: String,
        /// Overrides the configured validity.
        pub valid_seconds: Option<u64>,
    }

    /// Lists unused invitations, newest first.
    pub struct InvitationList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Continues after the item with this cursor, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list.
        pub limit: u32,
    }

    /// Makes the caller the creator of an invitation or a password reset link, which then works again if it was paused. The caller
    /// needs the rights to create such a link.
    pub struct InvitationAdopt {
        /// Its id.
        pub id: String,
        /// Only if it belongs to this host. The administrator of a host must give this.
        pub host: Option<String>,
    }

    /// Revokes an invitation.
    pub struct InvitationRevoke {
        /// Its id.
        pub id: String,
        /// Only if it belongs to this host. The administrator of a host must give this.
        pub host: Option<String>,
    }

    /// Releases the name of a removed account, so that it can be registered again.
    pub struct UserRelease {
        /// The removed account's bare JID.
        pub account: String,
        /// Gives the name's next owner the rights that the configuration gives this address, for example in `admins`.
        pub with_rights: Option<bool>,
    }
}

impl InvitationCreate {
    /// Checks the additional scopes that the invitation's name, groups and room require.
    async fn check_scopes(&self, context: &Context, host: &str) -> Result<(), Failure> {
        if let Some(name) = self.name.as_deref()
            && let Ok(jid) = BareJid::new(Some(name), host)
            && !context.caller.has_scope("accounts:write")
            && Account::of(&jid)
                .is_protected(context.storage(), &context.config)
                .await?
        {
            let what = format!(
                "{jid} has special rights or belonged to a removed account, so its invitation requires the scope accounts:write"
            );
            return Err(Failure::new(FailureKind::Forbidden, what).hint("choose another name"));
        }
        if !self.groups.is_empty() && !context.caller.has_scope("groups:write") {
            let what = "an invitation with groups requires the scope groups:write";
            return Err(Failure::new(FailureKind::Forbidden, what));
        }
        if self.room.is_some() && !context.caller.has_scope("rooms:write") {
            let what = "an invitation into a room requires the scope rooms:write";
            return Err(Failure::new(FailureKind::Forbidden, what));
        }
        Ok(())
    }

    /// Checks that no group would exceed its member limit if this invitation and all open ones were used.
    async fn check_group_sizes(
        &self,
        context: &Context,
        host: &str,
        groups: &[SharedGroup],
    ) -> Result<(), Failure> {
        if groups.is_empty() {
            return Ok(());
        }
        let open = context
            .storage()
            .invitation_list(Some(host), None, clock::timestamp(), u32::MAX)
            .await?;
        let uses = self.uses.unwrap_or(1);
        for group in groups {
            let name = &group.name;
            let invited: u32 = open
                .iter()
                .filter(|one| one.terms.groups.contains(name))
                .map(|one| one.terms.extra_uses + 1)
                .sum();
            if group.members.len() + (invited + uses) as usize > MEMBERS_MAX {
                let what = format!("the group {name} would have more than {MEMBERS_MAX} members");
                return Err(
                    Failure::usage(what).hint("allow fewer uses, or revoke its open invitations")
                );
            }
        }
        Ok(())
    }

    /// The id of the room, if the inviter may invite into it.
    async fn room_id(
        &self,
        context: &Context,
        inviter: Option<&BareJid>,
    ) -> Result<Option<AccountId>, Failure> {
        let Some(room) = &self.room else {
            return Ok(None);
        };
        let Some(inviter) = inviter else {
            let what = "an invitation into a room needs an inviter";
            return Err(Failure::usage(what).hint("name one of the room's owners with --from"));
        };
        // Only the running group chat service knows who may invite.
        context.live()?;

        let invitations = context.commands.invitations(context.config.clone());
        match invitations.check_room(inviter, room).await {
            Ok(id) => Ok(Some(id)),
            Err(Error::NotAllowed) => {
                let what = format!("{inviter} may not invite into {room}");
                let hint = "choose a room of the inviter's host, of which she is an owner, an admin or a member who may invite";
                Err(Failure::new(FailureKind::Failed, what).hint(hint))
            }
            Err(error) => Err(failure(error)),
        }
    }

    /// Validates and returns the invitation's groups, number of uses and note.
    fn terms(&self) -> Result<InvitationTerms, Failure> {
        let uses = self.uses.unwrap_or(1);
        let note = self.note.clone().filter(|note| !note.trim().is_empty());
        if !(1..=MEMBERS_MAX).contains(&(uses as usize)) || self.groups.len() > GROUPS_MAX {
            let what = format!(
                "an invitation can have 1 to {MEMBERS_MAX} uses, and at most {GROUPS_MAX} groups"
            );
            return Err(Failure::usage(what));
        }
        if uses > 1 && self.name.is_some() {
            let what = "an invitation for several people cannot have a user name";
            return Err(Failure::usage(what));
        }
        if note.as_ref().is_some_and(|note| {
            note.chars().count() > NOTE_CHARACTERS || note.contains(char::is_control)
        }) {
            return Err(Failure::usage(format!(
                "a note must be one line of at most {NOTE_CHARACTERS} characters"
            )));
        }
        Ok(InvitationTerms {
            groups: self.groups.clone(),
            extra_uses: uses - 1,
            note,
            room: None,
        })
    }

    /// Checks the arguments, except for the groups.
    async fn prepare(&self, context: &Context) -> Result<Prepared, Failure> {
        let (commands, config) = (&context.commands, &context.config);
        let inviter = match &self.from {
            Some(from) => Some(commands.enabled_account(from, config).await?),
            None => None,
        };
        let own_host = inviter.as_ref().map(BareJid::domain);
        let host = served_host(self.host.as_deref().or(own_host), config)?;
        self.check_scopes(context, &host).await?;
        let mut terms = self.terms()?;
        terms.room = self.room_id(context, inviter.as_ref()).await?;
        Ok(Prepared {
            host,
            inviter,
            terms,
        })
    }

    async fn new_invitation<'a>(
        &'a self,
        context: &Context,
        prepared: &'a Prepared,
    ) -> Result<NewInvitation<'a>, Failure> {
        let (host, inviter) = (prepared.host.as_str(), prepared.inviter.as_ref());
        // A contact invitation's URI names only the inviter, so it cannot carry another host or a name.
        let is_contact = self.name.is_none()
            && self.groups.is_empty()
            && inviter.map(BareJid::domain) == Some(host);
        Ok(NewInvitation {
            kind: if is_contact {
                Kind::Contact
            } else {
                Kind::Account
            },
            host,
            name: self.name.as_deref(),
            inviter,
            creator: creator(context).await?,
            valid_for: validity(self.valid_seconds)?,
        })
    }
}

/// The checked arguments of an invitation.
struct Prepared {
    host: String,
    inviter: Option<BareJid>,
    terms: InvitationTerms,
}

impl Operation for InvitationCreate {
    type Output = Created;
    const DECLARATION: Declaration = Declaration::changes("invitations", "invitation-create")
        .tagged_in("invitation", "create")
        .needs(Needs::Database)
        .title("Create invitation");
    concerns!(host, from);
    audit!(host, name, from, valid_seconds, groups, uses, room);

    fn check<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let prepared = self.prepare(context).await?;
            let (host, mut groups) = (prepared.host.as_str(), Vec::new());
            for name in &self.groups {
                groups.extend(crate::groups::find(context.storage(), host, name).await?);
            }
            self.check_group_sizes(context, host, &groups).await?;

            let new = self.new_invitation(context, &prepared).await?;
            let invitations = context.commands.invitations(context.config.clone());
            let checked = invitations.check(new, prepared.terms.clone()).await;
            checked.map_err(failure)
        })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let prepared = self.prepare(context).await?;
        let (host, mut groups) = (prepared.host.as_str(), Vec::new());
        for name in &self.groups {
            groups.push(existing(context, &format!("{name}@{host}")).await?.1);
        }
        self.check_group_sizes(context, host, &groups).await?;

        let new = self.new_invitation(context, &prepared).await?;
        let mut created = context
            .commands
            .create_invitation(context.config.clone(), new, prepared.terms.clone())
            .await?;
        created.info.room = self.room;
        Ok(created)
    }
}

impl Operation for InvitationReset {
    type Output = Created;
    const DECLARATION: Declaration = Declaration::changes("accounts", "invitation-reset")
        .tagged_in("invitation", "reset")
        .needs(Needs::Database)
        .title("Create password reset link");
    concerns!(account);
    audit!(account, valid_seconds);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (commands, config) = (&context.commands, &context.config);
        let account = commands.enabled_account(&self.account, config).await?;
        let new = NewInvitation {
            kind: Kind::Reset,
            host: account.domain(),
            name: account.localpart(),
            inviter: None,
            creator: creator(context).await?,
            valid_for: validity(self.valid_seconds)?,
        };
        commands
            .create_invitation(config.clone(), new, InvitationTerms::default())
            .await
    }
}

impl Operation for InvitationList {
    type Output = Vec<InvitationInfo>;
    const DECLARATION: Declaration = Declaration::reads("invitations", "invitation-list")
        .tagged_in("invitation", "list")
        .paged(Paging::By("cursor"))
        .needs(Needs::Database);
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let host = self
            .host
            .map(|host| served_host(Some(&host), &context.config))
            .transpose()?;
        let (storage, now) = (context.storage(), clock::timestamp());
        let after = self.after.as_deref().map(parse_cursor).transpose()?;
        let found = storage
            .invitation_list(host.as_deref(), after, now, self.limit)
            .await?;
        let mut check = LinkCheck::new(storage, &context.config);
        let mut infos = Vec::new();
        for record in found {
            let problem = check.problem(&record).await?;
            let room = room_address(context, &record).await?;
            infos.push(info(record, problem, room));
        }
        Ok(infos)
    }
}

impl Operation for InvitationAdopt {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("invitations", "invitation-adopt")
        .needs(Needs::Database)
        .title("Adopt invitation")
        .success("The link is now yours.")
        .warning(
            "The link works again for anybody who has it. Its former creator may have kept a copy.",
        );
    concerns!(host);
    audit!(id, host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        adoption::adopt(context, &self.id, self.host.as_deref()).await?;
        Ok(Count { count: 1 })
    }
}

impl Operation for InvitationRevoke {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("invitations", "invitation-revoke")
        .tagged_in("invitation", "revoke")
        .needs(Needs::Database)
        .title("Revoke invitation")
        .success("The invitation was revoked.")
        .warning("The link stops working.");
    concerns!(host);
    audit!(id, host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (id, host) = (self.id, self.host.as_deref());
        if !context.storage().invitation_revoke(&id, host).await? {
            let what = format!("there is no unused invitation with the id {id}");
            return Err(Failure::new(FailureKind::NotFound, what).hint("eider invite list"));
        }
        tracing::info!(id, "invitation revoked by command");
        Ok(Count { count: 1 })
    }
}

impl Operation for UserRelease {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-release")
        .needs(Needs::Database)
        .title("Release a removed name")
        .success("The name was released.");
    concerns!(account);
    audit!(account, with_rights);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (storage, account) = (context.storage(), context.account(&self.account)?);
        let id = storage.account_id(&account.host, &account.localpart);
        let exists = id.await?.is_some();
        if exists && !super::users::waits_for_rights(context, &account).await? {
            let what = format!("the name {} is in use by an account", account.jid());
            return Err(Failure::new(FailureKind::Exists, what).hint("remove the account first"));
        }
        if account.would_inherit(storage, &context.config).await? {
            if self.with_rights != Some(true) {
                return Err(super::users::inherited_rights(&account.jid()));
            }
            // The rights are the operator's to give. A host's administrator may be the domain's next owner.
            if context.caller.hosts != super::Limit::All {
                let what = "only an administrator of the whole server may pass on these rights";
                return Err(Failure::new(FailureKind::Forbidden, what));
            }
        }
        // These marks reserve the name of a removed or lost account, because remote servers still trust the address.
        let was_taken = !exists && account.was_taken(storage).await?;
        if was_taken {
            Mark::Taken(&account).clear(storage).await?;
        }
        let was_held = Mark::Held(&account).clear(storage).await?;
        if !was_held && !was_taken {
            let what = format!("the name {} is not held back", account.jid());
            return Err(Failure::new(FailureKind::NotFound, what)
                .hint("check its spelling; it may have been released already"));
        }
        Ok(Count { count: 1 })
    }
}

/// An invitation without its token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct InvitationInfo {
    /// The id by which it can be revoked.
    pub id: String,
    /// `account`, `contact` or `reset`.
    pub kind: String,
    /// The host of the account that it creates or resets.
    pub host: String,
    /// The user name, unless the invitee may choose it.
    pub name: Option<String>,
    /// The account that becomes a contact of the invitee.
    pub inviter: Option<String>,
    /// Who created or adopted it, as in the audit log. Null if an older version did not record that.
    pub created_by: Option<String>,
    /// Why it does not work at present: its creator has lost the right to it, or its group a member. `invitation-adopt` resumes it.
    pub paused: Option<String>,
    /// When it expires: `2026-03-01T12:00:00Z`.
    pub expires: String,
    /// The names of the shared groups that new accounts join.
    #[serde(default)]
    pub groups: Vec<String>,
    /// The address of the room into which it also invites, unless that has been destroyed.
    pub room: Option<String>,
    /// How often it can still be used.
    #[serde(default)]
    pub uses: u32,
    /// The note for administrators.
    pub note: Option<String>,
    /// In a list, the value of `after` that continues it after this invitation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

/// A new invitation with its links, which cannot be shown again later.
#[derive(Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Created {
    /// The invitation.
    #[serde(flatten)]
    pub info: InvitationInfo,
    /// The URL of its web page, if the server has a web listener.
    pub link: Option<String>,
    /// The `xmpp:` URI for clients.
    pub uri: String,
}

impl Commands {
    /// The address of an account. Fails if it does not exist or is disabled, in which case its links would not work.
    pub(crate) async fn enabled_account(
        &self,
        text: &str,
        config: &Config,
    ) -> Result<BareJid, Failure> {
        let info =
            accounts::describe(&*self.storage, config, &accounts::named(text, config)?).await?;
        if !info.enabled {
            let what = format!("{} is disabled", info.account);
            let hint = format!("to enable it, run: eider user enable {}", info.account);
            return Err(Failure::new(FailureKind::Failed, what).hint(hint));
        }
        BareJid::parse(&info.account).map_err(|e| Failure::new(FailureKind::Usage, e.to_string()))
    }

    /// `Invitations` has no state, and is built here because the server may be stopped. Its configuration never changes.
    fn invitations(&self, config: Arc<Config>) -> Invitations {
        let policy = Arc::new(Policy::new(&config));
        let (_, config) = watch::channel(config);
        Invitations::new(config, self.storage.clone(), self.accounts(), policy)
    }

    async fn create_invitation(
        &self,
        config: Arc<Config>,
        new: NewInvitation<'_>,
        terms: InvitationTerms,
    ) -> Result<Created, Failure> {
        let invitations = self.invitations(config);
        let created = invitations.create_with(new, terms).await.map_err(failure)?;
        Ok(Created {
            info: InvitationInfo {
                id: created.id,
                kind: created.kind.as_str().to_owned(),
                host: created.host,
                name: created.name,
                inviter: created.inviter.map(|inviter| inviter.as_str().to_owned()),
                created_by: created.creator.map(|creator| creator.name),
                paused: None,
                expires: date(created.expires),
                groups: created.terms.groups,
                room: None,
                uses: created.terms.extra_uses + 1,
                note: created.terms.note,
                cursor: None,
            },
            link: created.link,
            uri: created.uri,
        })
    }
}

/// Returns the normalised name of a configured host, or of the first host if `host` is `None`.
pub(crate) fn served_host(host: Option<&str>, config: &Config) -> Result<String, Failure> {
    let found = match host {
        Some(host) => BareJid::new(None, host)
            .ok()
            .and_then(|jid| config.host(jid.domain())),
        None => config.hosts.first(),
    };
    found.map(|host| host.name.clone()).ok_or_else(|| {
        let hosts = accounts::hosts_for_hint(host.unwrap_or_default(), config);
        let hosts: Vec<_> = hosts.map(|host| host.name.as_str()).collect();
        let what = format!("{} is not a host of this server", host.unwrap_or_default());
        let hint = format!("the configured hosts are: {}", hosts.join(", "));
        Failure::new(FailureKind::NotFound, what).hint(hint)
    })
}

fn validity(seconds: Option<u64>) -> Result<Option<Duration>, Failure> {
    let valid_for = seconds.map(Duration::from_secs);
    if valid_for > Some(Duration::from_hours(VALID_HOURS_MAX.into())) {
        let what = "a link can be valid for at most 365 days";
        return Err(Failure::new(FailureKind::Usage, what));
    }
    Ok(valid_for)
}

fn failure(error: Error) -> Failure {
    let what = error.to_string();
    match error {
        Error::Account(error) => error.into(),
        Error::BadName => {
            Failure::new(FailureKind::Usage, what).hint("give the name without @ and the host")
        }
        Error::NameTaken => Failure::new(
            FailureKind::Exists,
            "an account with this name already exists",
        )
        .hint("for a forgotten password, run: eider user reset ACCOUNT"),
        Error::NameHasRights => Failure::new(FailureKind::Exists, what)
            .hint("take it out of `admins` and other options, or pass the rights on with: eider user release ACCOUNT --with-rights"),
        Error::NotAllowed => Failure::new(FailureKind::Failed, "invitations are off for this host")
            .hint("set invitations = \"admins\" in its [[hosts]] section; a host with an account source has none"),
        _ => Failure::new(FailureKind::Failed, what),
    }
}

/// An invitation's room always belongs to the inviter's host.
async fn room_address(
    context: &Context,
    record: &InvitationRecord,
) -> Result<Option<String>, Failure> {
    let inviter = record
        .inviter
        .as_deref()
        .and_then(|jid| jid.split_once('@'));
    let host = inviter.and_then(|(_, host)| context.config.host(host));
    let (Some(host), Some(id)) = (host, record.terms.room) else {
        return Ok(None);
    };
    let room = context.storage().room_get(id).await?;
    Ok(room.map(|room| format!("{}@{}", room.name, host.rooms_domain())))
}

fn info(
    record: InvitationRecord,
    lapse: Option<GrantProblem>,
    room: Option<String>,
) -> InvitationInfo {
    InvitationInfo {
        cursor: Some(cursor(record.created_at, &record.id)),
        id: record.id,
        kind: record.kind.as_str().to_owned(),
        host: record.host,
        name: record.localpart,
        inviter: record.inviter,
        created_by: record.creator.map(|creator| creator.name),
        paused: lapse.map(|lapse| lapse.to_string()),
        expires: date(record.expires_at),
        groups: record.terms.groups,
        room,
        uses: record.terms.extra_uses + 1,
        note: record.terms.note,
    }
}

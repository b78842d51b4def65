//! Operations on invitations, password reset links and the names that new users may have.

use eider_xmpp::jid::BareJid;

use super::{Context, Declaration, Entry, Needs, Operation, Paging};
use crate::account::changes::{Account, Mark};
use crate::account::invitations::{Kind, NewInvitation};
use crate::admin::invitations::{Created, InvitationInfo, info, served, validity};
use crate::admin::paging::parse_cursor;
use crate::admin::protocol::{Count, Failure, FailureKind};
use crate::clock;

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<InvitationCreate>(),
    Entry::of::<InvitationReset>(),
    Entry::of::<InvitationList>(),
    Entry::of::<InvitationRevoke>(),
    Entry::of::<UserRelease>(),
];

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
    }
}

impl Operation for InvitationCreate {
    type Output = Created;
    const DECLARATION: Declaration = Declaration::changes("invitations", "invitation-create")
        .tagged_in("invitation", "create")
        .needs(Needs::Database);
    concerns!(host, from);
    audit!(host, name, from, valid_seconds);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (commands, config) = (&context.commands, &context.config);
        let inviter = match &self.from {
            Some(from) => Some(commands.enabled_account(from, config).await?),
            None => None,
        };
        let own_host = inviter.as_ref().map(BareJid::domain);
        let host = served(self.host.as_deref().or(own_host), config)?;
        if let Some(name) = self.name.as_deref()
            && let Ok(jid) = BareJid::new(Some(name), &host)
            && !context.caller.has_scope("accounts:write")
            && Account::of(&jid)
                .is_protected(context.storage(), config)
                .await?
        {
            let what = format!(
                "{jid} has special rights or belonged to a removed account, so its invitation requires the scope accounts:write"
            );
            return Err(Failure::new(FailureKind::Forbidden, what).hint("choose another name"));
        }
        // A contact invitation's URI names only the inviter, so it cannot carry another host or a name.
        let is_contact = self.name.is_none() && own_host == Some(host.as_str());
        let new = NewInvitation {
            kind: if is_contact {
                Kind::Contact
            } else {
                Kind::Account
            },
            host: &host,
            name: self.name.as_deref(),
            inviter: inviter.as_ref(),
            valid_for: validity(self.valid_seconds)?,
        };
        commands.create_invitation(config.clone(), new).await
    }
}

impl Operation for InvitationReset {
    type Output = Created;
    const DECLARATION: Declaration = Declaration::changes("accounts", "invitation-reset")
        .tagged_in("invitation", "reset")
        .needs(Needs::Database);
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
            valid_for: validity(self.valid_seconds)?,
        };
        commands.create_invitation(config.clone(), new).await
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
            .map(|host| served(Some(&host), &context.config))
            .transpose()?;
        let (storage, now) = (context.storage(), clock::timestamp());
        let after = self.after.as_deref().map(parse_cursor).transpose()?;
        let found = storage
            .invitation_list(host.as_deref(), after, now, self.limit)
            .await?;
        Ok(found.into_iter().map(info).collect())
    }
}

impl Operation for InvitationRevoke {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("invitations", "invitation-revoke")
        .tagged_in("invitation", "revoke")
        .needs(Needs::Database);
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
    const DECLARATION: Declaration =
        Declaration::changes("accounts", "user-release").needs(Needs::Database);
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (storage, account) = (context.storage(), context.account(&self.account)?);
        if storage
            .account_id(&account.host, &account.localpart)
            .await?
            .is_some()
        {
            let what = format!("the name {} is in use by an account", account.jid());
            return Err(Failure::new(FailureKind::Exists, what).hint("remove the account first"));
        }
        if !Mark::Held(&account).clear(storage).await? {
            let what = format!("the name {} is not held back", account.jid());
            return Err(Failure::new(FailureKind::NotFound, what)
                .hint("check its spelling; it may have been released already"));
        }
        Ok(Count { count: 1 })
    }
}

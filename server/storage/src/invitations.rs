//! Invitations (XEP-0401) and password reset links.
//!
//! The column `state` is 0 while an invitation has uses left. It becomes 1 if the invitee registers with it, or 2 if the invitee
//! sends it in a subscription request. In these two states it is *pending*, and `contact` has the invitee's JID. It becomes 3
//! once no roster change is left to make, which is at once if there is no inviter. The column `kind` has the number of an
//! `InvitationKind`.
//!
//! A link can have several uses. Each but the last gets a *use row*, which looks like a used invitation for one person. If the
//! link has an inviter, the row is pending by itself, and still counts against her limit after the link has been revoked.
//!
//! The removal or ban of a room's member *closes* the room's links, because she could use them with another account: it clears
//! their column `room`. It also adds finished use rows, which have no account and count against nobody's limit. One keeps her from
//! using the link at all, and the *closing row* has the room, so that the inviter can be told why the link has admitted nobody.
//!
//! A link into a shared group is *paused* instead, because the account that it would create needs the group's contact policy. It
//! then has a finished *pause row*, until it is adopted. A link for a given name was not handed to the others, and is never paused.
//! A link is also paused when one of its groups is removed, or when an account that has used it is disabled or removed.

pub(crate) mod named_by;
pub(crate) mod pauses;
mod resets;

use std::collections::BTreeMap;

use async_trait::async_trait;

pub use self::pauses::KnownLinks;
use self::pauses::pause_row_id;
use crate::account_status::group_policy;
use crate::groups::split_names;
use crate::sql::{Dialect, Row, Sql, Statement, Transaction, statement};
use crate::tables::{Cell, row_digest};
use crate::{AccountId, Cause, Creator, Credentials, Error, HookEvent, NamedBy, Timestamp};

/// What an invitation's token allows. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InvitationKind {
    /// Creating an account.
    Account = 0,
    /// Becoming a contact of the inviter, with a new account or an existing one.
    Contact = 1,
    /// Setting a new password for an account.
    Reset = 2,
}

impl InvitationKind {
    /// Its name in the API and the log.
    pub fn as_str(self) -> &'static str {
        match self {
            InvitationKind::Account => "account",
            InvitationKind::Contact => "contact",
            InvitationKind::Reset => "reset",
        }
    }

    fn decode(number: i16) -> Result<InvitationKind, Error> {
        match number {
            0 => Ok(InvitationKind::Account),
            1 => Ok(InvitationKind::Contact),
            2 => Ok(InvitationKind::Reset),
            _ => Err(Error::Corrupt(format!("invitation of kind {number}"))),
        }
    }
}

/// A stored invitation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvitationRecord {
    /// A hash of the token.
    pub id: String,
    pub kind: InvitationKind,
    /// The host of the account that it creates or resets.
    pub host: String,
    /// The name of that account, unless the invitee may choose it.
    pub localpart: Option<String>,
    /// The inviter, or the account to reset. The invitation is unusable while this account is disabled, and is removed with it.
    pub account: Option<AccountId>,
    /// The bare JID of the inviter, who becomes a contact of the invitee.
    pub inviter: Option<String>,
    /// `None` if an older version created it. It is deleted with the creator's token. An account's removal pauses it.
    pub creator: Option<Creator>,
    pub created_at: Timestamp,
    pub expires_at: Timestamp,
    pub terms: InvitationTerms,
}

/// The optional parts of an invitation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InvitationTerms {
    /// The shared groups that new accounts join.
    pub groups: Vec<String>,
    /// How many more times it can be used after its next use.
    pub extra_uses: u32,
    /// A note for administrators.
    pub note: Option<String>,
    /// The room into which the inviter also invites.
    pub room: Option<AccountId>,
}

/// The limit for one inviter. Each use of a link takes a *place*, from the link's creation on.
#[derive(Debug, Clone, Copy)]
pub struct InvitationLimit {
    pub places: u32,
    /// An expired link gives its places back, except the used ones of a link that was created after this time. Short-lived links
    /// could otherwise create any number of accounts.
    pub used_since: Timestamp,
}

impl InvitationLimit {
    pub const NONE: InvitationLimit = InvitationLimit {
        places: u32::MAX,
        used_since: Timestamp(i64::MAX),
    };
}

/// Selects the number of places that an inviter has taken, given the placeholders of three values.
macro_rules! places_taken {
    ($account:literal, $now:literal, $used_since:literal) => {
        concat!(
            "SELECT CAST(coalesce(sum(extra_uses + 1), 0) AS bigint) FROM invitation WHERE kind <> 2 AND account = ",
            $account,
            " AND (expires_at > ",
            $now,
            " OR (state <> 0 AND created_at > ",
            $used_since,
            "))"
        )
    };
}
pub(crate) use places_taken;

/// Inserts the use row `$2`, with this state, for the invitee `$3` of the link `$1`. It follows the update that has taken the
/// use, and does nothing if that was the last one. Without an inviter the row is finished at once, and a name may come again.
macro_rules! add_use_row {
    ($state:literal) => {
        concat!(
            "INSERT INTO invitation (id, kind, host, account, inviter, created_at, expires_at, state, contact, room)
             SELECT $2, kind, host, account, inviter, created_at, expires_at, CASE WHEN inviter IS NULL THEN 3 ELSE ",
            $state,
            " END, CASE WHEN inviter IS NOT NULL THEN $3 END, room FROM invitation WHERE id = $1 AND state = 0
             AND (inviter IS NOT NULL OR NOT EXISTS (SELECT 1 FROM invitation u WHERE u.id = $2))"
        )
    };
}

/// Adds the use row of a registration.
pub(crate) const ADD_REGISTRATION: &str = add_use_row!("1");

/// Sets the [`crate::chosen_name_key`] `$2` to `$3`, if the invitation `$1` lets the invitee choose her name.
pub(crate) const RECORD_CHOSEN_NAME: &str = "INSERT INTO meta (key, value) SELECT $2, $3 FROM invitation WHERE id = $1 AND localpart IS NULL ON CONFLICT DO NOTHING";

/// The id of a use row. It has a digest in place of the invitee's address, because the row can outlast her account.
pub(crate) fn use_row_id(link: &str, invitee: &str) -> String {
    let digest = row_digest(&[Cell::Text(invitee.to_owned())]);
    format!("{link}/{digest:016x}")
}

/// Adds the shared group `$3` of the host `$2` to the invitation `$1`, if that group exists.
pub(crate) const ADD_GROUP: &str = "INSERT INTO invitation_group (invitation, name, host)
    SELECT $1, name, host FROM shared_group WHERE host = $2 AND name = $3 ON CONFLICT DO NOTHING";
/// Makes the new account with the localpart `$2` and the id `$3` a member of the groups of the invitation `$1`.
pub(crate) const JOIN_GROUPS: &str = "INSERT INTO group_member (host, name, localpart, account)
    SELECT host, name, $2, $3 FROM invitation_group WHERE invitation = $1
    ON CONFLICT (host, name, localpart) DO UPDATE SET account = excluded.account";

/// Gives the new account `$2` the contact policy of the inviter of the invitation `$1`, who could otherwise escape that policy by
/// inviting herself. Only her own policy or that of her groups is copied, because the host's default applies anyway. Nothing is
/// copied if she is exempt, if somebody else has created the invitation for her, or if the host's default is already the
/// strictest policy, `host`.
pub(crate) const INHERIT_POLICY: &str = concat!(
    "UPDATE account SET contact_policy = (
     SELECT nullif(coalesce(a.contact_policy, CASE a.policy_exempt WHEN 1 THEN 'everyone' END, ",
    group_policy!(),
    "), 'everyone') FROM invitation i JOIN account a ON a.id = i.account
     WHERE i.id = $1 AND i.kind = 1 AND (coalesce(i.created_by, i.inviter) = i.inviter OR i.was_inviters = 1)
     AND NOT EXISTS (SELECT 1 FROM host_policy hp WHERE hp.host = a.host AND hp.contact_policy = 'host')) WHERE id = $2"
);

/// A used invitation whose inviter and invitee are not contacts yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingContact {
    /// The id of the link, which several invitees can share.
    pub id: String,
    /// The inviter's bare JID.
    pub inviter: String,
    /// The invitee's bare JID.
    pub invitee: String,
    /// Whether the invitee created an account with the token, as opposed to sending it in a subscription request.
    pub has_registered: bool,
    /// The room into which the invitee is still to be invited.
    pub room: Option<AccountId>,
}

impl PendingContact {
    /// Identifies this use of the link.
    pub fn use_id(&self) -> String {
        use_row_id(&self.id, &self.invitee)
    }
}

/// The condition, in the SQL of both engines, that a row is unused and its account is not disabled.
macro_rules! usable {
    () => {
        "state = 0 AND NOT EXISTS (SELECT 1 FROM account a WHERE a.id = invitation.account AND a.disabled <> 0)"
    };
}
pub(crate) use usable;

/// The inviter's trust (the column `new_since`), which an invitee inherits, as a column of a statement on `invitation`.
macro_rules! inherited_trust {
    () => {
        "(SELECT a.new_since FROM account a WHERE a.id = invitation.account)"
    };
}
pub(crate) use inherited_trust;

/// Deletes the password reset links of the account `$1`.
pub(crate) const REVOKE_RESETS: &str = "DELETE FROM invitation WHERE account = $1 AND kind = 2";

/// Invitations. The calls that use one up do not check its expiry, because XEP-0445 §4 checks it only when the token is
/// presented.
#[async_trait]
pub trait Invitations: Sql {
    /// Stores an invitation. Returns false, and stores nothing, if its uses would exceed its inviter's limit.
    async fn invitation_add(
        &self,
        new: &InvitationRecord,
        limit: InvitationLimit,
    ) -> Result<bool, Error>;

    /// How many more people an account may invite.
    async fn invitation_places_left(
        &self,
        inviter: AccountId,
        limit: InvitationLimit,
        now: Timestamp,
    ) -> Result<u32, Error> {
        let sql = places_taken!("$1", "$2", "$3");
        let query = statement!(sql, inviter, now, limit.used_since);
        let taken: Option<u32> = self.select(query).await?.first(|row| row.get(0))?;
        Ok(limit.places.saturating_sub(taken.unwrap_or(0)))
    }

    /// The invitations that an account has created itself, and that can still be used; newest first.
    async fn invitation_list_own(
        &self,
        inviter: AccountId,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<InvitationRecord>, Error> {
        let sql = format!(
            "{SELECT} WHERE account = $1 AND coalesce(created_by, inviter) = inviter AND state = 0 AND expires_at > $2
             ORDER BY created_at DESC, id DESC LIMIT $3"
        );
        let query = statement!(sql, inviter, now, limit);
        self.select(query).await?.all(read_invitation)
    }

    /// A usable invitation, which may have expired.
    async fn invitation_get(&self, id: &str) -> Result<Option<InvitationRecord>, Error> {
        let not_ended = resets::not_ended();
        let sql = format!("{SELECT} WHERE id = $1 AND {} AND {not_ended}", usable!());
        let rows = self.select(statement!(sql, id)).await?;
        rows.first(read_invitation)
    }

    /// The unused invitations of a host, or of all hosts, that have not expired; newest first. `after` is the creation time
    /// and the id of the last invitation of the previous page.
    async fn invitation_list(
        &self,
        host: Option<&str>,
        after: Option<(Timestamp, &str)>,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<InvitationRecord>, Error> {
        let (at, id) = after.unwrap_or((Timestamp(i64::MAX), ""));
        let sql = format!(
            "{SELECT} WHERE ($1 IS NULL OR host = $1) AND state = 0 AND expires_at > $2 AND (created_at, id) < ($3, $4)
             AND {} ORDER BY created_at DESC, id DESC LIMIT $5",
            resets::not_ended()
        );
        let query = statement!(sql, host, now, at, id, limit);
        self.select(query).await?.all(read_invitation)
    }

    /// Whether an unused invitation that has not expired is for a new account of this name.
    async fn invitation_reserves(
        &self,
        host: &str,
        localpart: &str,
        now: Timestamp,
    ) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM invitation
                   WHERE host = $1 AND localpart = $2 AND kind <> 2 AND state = 0 AND expires_at > $3 LIMIT 1";
        let rows = self.select(statement!(sql, host, localpart, now)).await?;
        Ok(!rows.is_empty())
    }

    /// Who has chosen the names of these accounts. The user has if there is a [`crate::chosen_name_key`], or if the account is
    /// not trusted, because only that tells a registration from version 0.6.0 or from an import.
    async fn account_named_by(
        &self,
        accounts: &[AccountId],
    ) -> Result<BTreeMap<AccountId, NamedBy>, Error> {
        named_by::read(self, accounts).await
    }

    /// Deletes an unused invitation of this host, or of any. Returns false if there is none.
    async fn invitation_revoke(&self, id: &str, host: Option<&str>) -> Result<bool, Error> {
        let sql =
            "DELETE FROM invitation WHERE id = $1 AND state = 0 AND ($2 IS NULL OR host = $2)";
        Ok(self.execute(statement!(sql, id, host)).await? > 0)
    }

    /// Deletes an account's password reset links.
    async fn invitation_revoke_resets(&self, account: AccountId) -> Result<(), Error> {
        let delete = statement!(REVOKE_RESETS, account);
        self.execute(delete).await.map(drop)
    }

    /// Deletes the password reset links that an account has created for other accounts. A link stays if its account is new and
    /// empty, because it then serves as an invitation. It ends once that account is in use.
    async fn invitation_revoke_created_resets(&self, creator: AccountId) -> Result<(), Error> {
        let statements = resets::revoke_created(self.dialect(), creator);
        self.transact(Transaction::of(statements)).await.map(drop)
    }

    /// Replaces the creator of an unused invitation. Returns false if there is none. If the inviter has created it, it still passes
    /// on her contact policy. This also ends a pause.
    async fn invitation_adopt(&self, id: &str, creator: &Creator) -> Result<bool, Error> {
        let sql = "UPDATE invitation SET created_by = $2, creator_account = $3, creator_token = $4,
                   was_inviters = CASE WHEN coalesce(created_by, inviter) = inviter THEN 1 ELSE was_inviters END
                   WHERE id = $1 AND state = 0";
        let (name, token) = (creator.name.as_str(), creator.token.as_deref());
        let query = statement!(sql, id, name, creator.account, token);
        if self.execute(query).await? == 0 {
            return Ok(false);
        }

        let resume = statement!("DELETE FROM invitation WHERE id = $1", pause_row_id(id));
        self.execute(resume).await.map(|_| true)
    }

    /// Uses up an invitation and creates the account, in one transaction. Returns false if the invitation is not usable for this
    /// account. The result is `Conflict` if the account exists, and `Full` if the host has `accounts_max` accounts. The
    /// invitation then stays unused. The account has the trust of its inviter, or is trusted if there is none. If the
    /// inviter has created the invitation, the account also gets the inviter's contact policy.
    async fn invitation_register(
        &self,
        id: &str,
        (host, localpart): (&str, &str),
        credentials: &Credentials,
        now: Timestamp,
        accounts_max: Option<u32>,
        events: &[HookEvent],
    ) -> Result<bool, Error>;

    /// Uses up a password reset link and replaces the account's keys, in one transaction. Returns false if the link is not usable
    /// for this account.
    async fn invitation_reset(
        &self,
        id: &str,
        account: AccountId,
        credentials: &Credentials,
        events: &[HookEvent],
    ) -> Result<bool, Error>;

    /// Takes one use of a contact invitation of `inviter` for a subscription request of `invitee`. Returns false if it is not
    /// usable, or if she has used it before: she must not undo her removal from the contacts or from the room.
    async fn invitation_subscribe(
        &self,
        id: &str,
        inviter: AccountId,
        invitee: &str,
    ) -> Result<bool, Error> {
        let take_use = concat!(
            "UPDATE invitation SET state = CASE WHEN extra_uses > 0 THEN 0 ELSE 2 END,
             contact = CASE WHEN extra_uses = 0 THEN $3 END,
             extra_uses = CASE WHEN extra_uses > 0 THEN extra_uses - 1 ELSE 0 END
             WHERE id = $1 AND kind = 1 AND account = $4 AND NOT EXISTS (SELECT 1 FROM invitation u WHERE u.id = $2) AND ",
            usable!()
        );
        let add_row = concat!(
            add_use_row!("2"),
            " AND kind = 1 AND account = $4 AND ",
            usable!(),
            " ON CONFLICT DO NOTHING"
        );
        let use_row = use_row_id(id, invitee);
        let statements =
            [take_use, add_row].map(|sql| statement!(sql, id, use_row, invitee, inviter));
        Ok(self.transact(Transaction::of(statements)).await? > 0)
    }

    /// Closes the existing links into a room, with their pending uses, because somebody is being removed or banned from it. They
    /// become unusable for the bare JIDs in `removed`. Later links are not affected.
    async fn invitation_exclude(&self, room: AccountId, removed: &[&str]) -> Result<(), Error> {
        let sql = "SELECT 1 FROM invitation WHERE room = $1 AND (state = 0 OR contact IS NOT NULL) LIMIT 1";
        if self.select(statement!(sql, room)).await?.is_empty() {
            return Ok(());
        }

        let statements = exclusion(room, removed, true);
        self.transact(Transaction::of(statements)).await.map(drop)
    }

    /// Pauses the links into the groups that have this room, because somebody is banned from it, or because their members with
    /// the bare JIDs `removed` are removed from it. Somebody who loses the room with the group was dealt with at that time.
    async fn invitation_pause_for_room(
        &self,
        room: AccountId,
        removed: &[String],
        has_ban: bool,
    ) -> Result<(), Error> {
        let query = if has_ban {
            pauses::of_room(room)
        } else {
            pauses::of_room_members(self.dialect(), room, removed)
        };
        self.execute(query).await.map(drop)
    }

    /// Pauses the links into a group, because the members with these localparts are about to be removed from it.
    async fn invitation_pause_for_group(
        &self,
        (host, group): (&str, &str),
        removed: &[String],
    ) -> Result<(), Error> {
        let query = pauses::of_group_members(self.dialect(), (host, group), removed);
        self.execute(query).await.map(drop)
    }

    /// Closes the links into an account's rooms, because it is about to be disabled or removed. Pauses the links into its groups,
    /// and those that it has used.
    async fn invitation_exclude_account(
        &self,
        account: AccountId,
        links: KnownLinks,
    ) -> Result<(), Error> {
        let statements = pauses::account_exclusion(self, account, links).await?;
        self.transact(Transaction::of(statements)).await.map(drop)
    }

    /// Closes the links into all rooms that have a ban and pauses those into their groups, if they were created up to a time.
    async fn invitation_exclude_banned(&self, up_to: Timestamp) -> Result<(), Error> {
        let statements = pauses::ban_exclusion(self, up_to).await?;
        self.transact(Transaction::of(statements)).await.map(drop)
    }

    /// Whether a link has a pause row.
    async fn invitation_is_paused(&self, id: &str) -> Result<bool, Error> {
        let query = statement!("SELECT 1 FROM invitation WHERE id = $1", pause_row_id(id));
        Ok(!self.select(query).await?.is_empty())
    }

    /// The hosts and localparts of a room's members whose account source has disabled them.
    async fn invitation_suspended_members(
        &self,
        room: AccountId,
    ) -> Result<Vec<(String, String)>, Error> {
        let query = pauses::suspended_members(self.dialect(), room);
        let rows = self.select(query).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// Records that somebody has tried a paused link. Returns true only for the first attempt.
    async fn invitation_note_refusal(&self, id: &str) -> Result<bool, Error> {
        let sql = "UPDATE invitation SET note = 'refused' WHERE id = $1 AND note IS NULL";
        Ok(self.execute(statement!(sql, pause_row_id(id))).await? > 0)
    }

    /// The room that a link has lost by [`Invitations::invitation_exclude`].
    async fn invitation_closed_room(&self, id: &str) -> Result<Option<AccountId>, Error> {
        let sql = "SELECT room FROM invitation WHERE id = $1 AND room IS NOT NULL";
        let query = statement!(sql, format!("{id}{CLOSING_SUFFIX}"));
        self.select(query).await?.first(|row| row.get(0))
    }

    /// Used invitations for which [`Invitations::invitation_finish`] has not been called, in the order of their ids.
    async fn invitation_pending(&self, limit: u32) -> Result<Vec<PendingContact>, Error> {
        let sql = "SELECT id, inviter, contact, state = 1, room FROM invitation WHERE contact IS NOT NULL ORDER BY id LIMIT $1";
        self.select(statement!(sql, limit)).await?.all(|row| {
            let row_id: String = row.get(0)?;
            Ok(PendingContact {
                id: row_id.split('/').next().unwrap_or_default().to_owned(),
                inviter: row.get(1)?,
                invitee: row.get(2)?,
                has_registered: row.get(3)?,
                room: row.get(4)?,
            })
        })
    }

    /// Records that the inviter and the invitee of a used invitation need no further roster changes.
    async fn invitation_finish(&self, pending: &PendingContact) -> Result<(), Error> {
        let sql =
            "UPDATE invitation SET state = 3, contact = NULL WHERE id IN ($1, $2) AND contact = $3";
        let query = statement!(sql, pending.id, pending.use_id(), pending.invitee);
        self.execute(query).await.map(drop)
    }

    /// Deletes up to `limit` invitations that expired before a time, except pending ones. Returns their number.
    async fn invitation_sweep(
        &self,
        before: Timestamp,
        limit: u32,
        _cause: Cause,
    ) -> Result<u64, Error> {
        // On PostgreSQL, an invitation can be used between the subquery and the deletion.
        let recheck = match self.dialect() {
            Dialect::Sqlite => "",
            Dialect::Postgres => "contact IS NULL AND",
        };
        let sql = format!(
            "DELETE FROM invitation WHERE {recheck} id IN
             (SELECT id FROM invitation WHERE expires_at < $1 AND contact IS NULL LIMIT $2)"
        );
        self.execute(statement!(sql, before, limit)).await
    }
}

/// Follows a link's id in the id of its closing row.
const CLOSING_SUFFIX: &str = "/closed";

/// The statements of [`Invitations::invitation_exclude`]. Without `closes`, the links keep their room for everybody else.
pub(crate) fn exclusion(room: AccountId, removed: &[&str], closes: bool) -> Vec<Statement> {
    let add_rows = "INSERT INTO invitation (id, kind, host, created_at, expires_at, state)
                    SELECT id || $2, kind, host, created_at, expires_at, 3 FROM invitation WHERE room = $1 AND state = 0
                    ON CONFLICT DO NOTHING";
    let end_pending = "UPDATE invitation SET room = NULL WHERE room = $1 AND contact = $2";
    let mut statements = Vec::new();
    for &jid in removed {
        let suffix = use_row_id("", jid);
        statements.push(statement!(add_rows, room, suffix));
        statements.push(statement!(end_pending, room, jid));
    }
    if closes {
        statements.extend(closing(room, Timestamp(i64::MAX)));
    }
    statements
}

/// Closes the links into a room that were created up to a time. A use row has the time of its link.
fn closing(room: AccountId, up_to: Timestamp) -> [Statement; 2] {
    let add_closing_rows = "INSERT INTO invitation (id, kind, host, created_at, expires_at, state, room)
        SELECT id || $2, kind, host, created_at, expires_at, 3, room FROM invitation
        WHERE room = $1 AND state <> 3 AND created_at <= $3 AND id NOT LIKE '%/%' ON CONFLICT DO NOTHING";
    let drop_room =
        "UPDATE invitation SET room = NULL WHERE room = $1 AND state <> 3 AND created_at <= $2";
    [
        statement!(add_closing_rows, room, CLOSING_SUFFIX, up_to),
        statement!(drop_room, room, up_to),
    ]
}

const SELECT: &str = "SELECT id, kind, host, localpart, account, inviter, created_at, expires_at, extra_uses, note,
                      (SELECT string_agg(g.name, '@') FROM invitation_group g WHERE g.invitation = id),
                      created_by, creator_account, creator_token, room FROM invitation";

fn read_invitation(row: &Row) -> Result<InvitationRecord, Error> {
    Ok(InvitationRecord {
        id: row.get(0)?,
        kind: InvitationKind::decode(row.get(1)?)?,
        host: row.get(2)?,
        localpart: row.get(3)?,
        account: row.get(4)?,
        inviter: row.get(5)?,
        creator: match row.get::<Option<String>>(11)? {
            Some(name) => Some(Creator {
                name,
                account: row.get(12)?,
                token: row.get(13)?,
                is_withheld: false,
            }),
            None => None,
        },
        created_at: row.get(6)?,
        expires_at: row.get(7)?,
        terms: InvitationTerms {
            extra_uses: row.get(8)?,
            note: row.get(9)?,
            room: row.get(14)?,
            groups: split_names(row.get(10)?),
        },
    })
}

//! Reads and changes some of a room's affiliations, at a cost that does not depend on the room's size.

use std::collections::HashMap;

use eider_core::presence::RoomChange;
use eider_storage::RoomAffiliation;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::excerpt::{Excerpt, named_in};
use super::{details, members, named, record};
use crate::operations::{Context, Declaration, Needs, Operation, Paging};
use crate::protocol::Failure;

const ROWS_PER_QUERY: u32 = 5_000;

inputs! {
    /// Lists the owners, admins, members, and banned and muted users of a room.
    pub struct RoomAffiliations {
        /// The room's address.
        pub room: String,
        /// Continues after this address, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Changes some of a room's affiliations, and returns only those.
    pub struct RoomAffiliate {
        /// The room's address.
        pub room: String,
        /// Bare JIDs or domains, with their new affiliations: `owner`, `admin`, `member`, `none` or `outcast`.
        pub affiliations: Vec<(String, String)>,
        /// Subscribes the host's accounts in `affiliations` to the room (MUC/Sub), or unsubscribes them if false.
        pub subscribe: Option<bool>,
    }
}

/// The affiliation of a user or a domain with a room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct AffiliationInfo {
    /// A bare JID or a domain.
    pub jid: String,
    /// `owner`, `admin`, `member`, `outcast`, `pending` for an unapproved request, or `none` for a subscriber, a
    /// reserved nickname, a muted user, or an affiliation that has just been removed.
    pub affiliation: String,
    /// The nickname that is reserved for it.
    pub nick: Option<String>,
    /// Whether it gets the room's events without joining (MUC/Sub).
    #[serde(default)]
    pub subscribed: bool,
    /// Whether it is muted in the room.
    #[serde(default)]
    pub muted: bool,
}

impl From<RoomAffiliation> for AffiliationInfo {
    fn from(row: RoomAffiliation) -> Self {
        Self {
            muted: eider_muc::is_muted(&row),
            jid: row.jid,
            affiliation: row.affiliation,
            nick: row.nick,
            subscribed: row.subscription.is_some(),
        }
    }
}

/// The affiliations that a change has named, as they are now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ChangedAffiliations {
    /// The room's address.
    pub room: String,
    /// One for each address of the request, in the order of the addresses.
    pub affiliations: Vec<AffiliationInfo>,
}

impl Operation for RoomAffiliations {
    type Output = Vec<AffiliationInfo>;
    const DECLARATION: Declaration = Declaration::reads("rooms", "room-affiliations")
        .paged(Paging::By("jid"))
        .needs(Needs::Database);
    concerns!(room);
    audit!(room);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let room = named(&self.room, &context.config)?;
        let storage = context.storage();
        let id = record(storage, &room).await?.id;
        let mut after = self.after.unwrap_or_default();
        // PostgreSQL rejects a text with NUL. No address has one, so the part before it marks the same place.
        after.truncate(after.find('\0').unwrap_or(after.len()));

        let mut listed = Vec::new();
        let mut missing = self.limit.unwrap_or(u32::MAX);
        while missing > 0 {
            let limit = missing.min(ROWS_PER_QUERY);
            let rows = storage.room_rows_page(id, &after, limit).await?;
            let is_last = rows.len() < limit as usize;
            for row in rows {
                after.clone_from(&row.jid);
                let info = AffiliationInfo::from(row);
                // Otherwise the row has only hats.
                if info.affiliation != "none"
                    || info.subscribed
                    || info.nick.is_some()
                    || info.muted
                {
                    listed.push(info);
                    missing -= 1;
                }
            }
            if is_last {
                break;
            }
        }
        Ok(listed)
    }
}

impl Operation for RoomAffiliate {
    type Output = ChangedAffiliations;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-affiliate")
        .withholding(no_affiliations)
        .needs(Needs::Database)
        .title("Change affiliations")
        .success("The affiliations were changed.");
    concerns!(room);
    audit!(room, affiliations, subscribe);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let room = named(&self.room, &context.config)?;
        let mut change = RoomChange {
            affiliations: self.affiliations,
            ..RoomChange::default()
        };
        let (storage, accounts) = (context.storage(), context.accounts());
        let jids = named_in(&change);

        let excerpt = Excerpt::read(storage, &room, &change).await?;
        let id = excerpt.record.id;
        let info = details(&excerpt.record, &room, &[]);
        let added =
            members::prepare(context, &room, &excerpt.rows, &mut change, self.subscribe).await?;
        excerpt
            .apply(storage, &context.config, &accounts, &room, change)
            .await?;
        members::invite(context, &room, &info, &added, None).await;
        tracing::info!(%room, "room changed by command");

        let rows = storage.room_rows_of(id, &jids).await?;
        let mut rows: HashMap<_, _> = rows.into_iter().map(|row| (row.jid.clone(), row)).collect();
        let current = |jid: String| {
            rows.remove(&jid).unwrap_or_else(|| RoomAffiliation {
                jid,
                affiliation: "none".to_owned(),
                ..RoomAffiliation::default()
            })
        };
        Ok(ChangedAffiliations {
            room: info.room,
            affiliations: jids.into_iter().map(current).map(Into::into).collect(),
        })
    }
}

/// What a caller without the scope for reading gets, because nicknames and mutes are not part of the request.
fn no_affiliations() -> Value {
    json!({ "affiliations": [] })
}

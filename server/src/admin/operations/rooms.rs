//! Operations on group chat rooms.

use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation, Paging, Placement};
use crate::account::presence::RoomChange;
use crate::admin::accounts;
use crate::admin::paging::{Page, slice};
use crate::admin::protocol::Failure;
use crate::admin::rooms::{self, AffiliationInfo, RoomInfo};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<RoomList>(),
    Entry::of::<RoomShow>(),
    Entry::of::<RoomAffiliations>(),
    Entry::of::<RoomCreate>(),
    Entry::of::<RoomSet>(),
    Entry::of::<RoomDestroy>(),
];

inputs! {
    /// Lists rooms, without their affiliations.
    pub struct RoomList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Only rooms whose address begins with this text.
        pub prefix: Option<String>,
        /// Continues after this room name, the last of the previous page. Requires `host`.
        pub after: Option<String>,
        /// The maximum number per host; by default, all.
        pub limit: Option<u32>,
    }

    /// Shows a room with its affiliations.
    pub struct RoomShow {
        /// The room's address.
        pub room: String,
    }

    /// Lists the owners, admins, members and banned users of a room.
    pub struct RoomAffiliations {
        /// The room's address.
        pub room: String,
        /// Continues after this address, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Creates a persistent room.
    pub struct RoomCreate {
        /// The room's address.
        pub room: String,
        /// The account that will own it.
        pub owner: String,
    }

    /// Changes a room's configuration and affiliations.
    pub struct RoomSet {
        /// The room's address.
        pub room: String,
        /// Fields of its configuration form, with their values.
        #[serde(default)]
        pub fields: Vec<(String, String)>,
        /// Bare JIDs or domains, with their new affiliations: `owner`, `admin`, `member`, `none` or `outcast`.
        #[serde(default)]
        pub affiliations: Vec<(String, String)>,
    }

    /// Destroys a room, and returns its last state.
    pub struct RoomDestroy {
        /// The room's address.
        pub room: String,
        /// The address of a room that occupants should join instead.
        pub to: Option<String>,
        /// The reason to show to occupants.
        pub reason: Option<String>,
    }
}

impl Operation for RoomList {
    type Output = Vec<RoomInfo>;
    const DECLARATION: Declaration = Declaration::reads("rooms", "room-list")
        .paged(Paging::PerHost(&["room"]))
        .tagged_in("room", "list")
        .needs(Needs::Database);
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let host = self.host.as_deref();
        let page = Page::new(host, self.after, self.limit)?.with_prefix(self.prefix.as_deref())?;
        rooms::list(context.storage(), &context.config, host, &page).await
    }
}

impl Operation for RoomShow {
    type Output = RoomInfo;
    const DECLARATION: Declaration = Declaration::reads("rooms", "room-show")
        .tagged_in("room", "show")
        .needs(Needs::Database);
    concerns!(room);
    audit!(room);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let room = rooms::named(&self.room, &context.config)?;
        rooms::show(context.storage(), &room).await
    }
}

impl Operation for RoomAffiliations {
    type Output = Vec<AffiliationInfo>;
    const DECLARATION: Declaration = Declaration::reads("rooms", "room-affiliations")
        .paged(Paging::By("jid"))
        .needs(Needs::Database);
    concerns!(room);
    audit!(room);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let room = rooms::named(&self.room, &context.config)?;
        let all = rooms::affiliations(context.storage(), &room).await?;
        Ok(slice(all, self.after.as_deref(), self.limit, |one| {
            &one.jid
        }))
    }
}

impl Operation for RoomCreate {
    type Output = RoomInfo;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-create")
        .tagged_in("room", "create")
        .on(Placement::Keeper)
        .needs(Needs::Database);
    concerns!(room, owner);
    audit!(room, owner);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let owner = context.account(&self.owner)?;
        accounts::show(context.storage(), &owner).await?;
        let room = rooms::named(&self.room, &context.config)?;
        rooms::create(context.storage(), &context.config, &room, &owner.jid()).await
    }
}

impl Operation for RoomSet {
    type Output = RoomInfo;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-set")
        .tagged_in("room", "set")
        .on(Placement::Keeper)
        .needs(Needs::Database);
    concerns!(room);

    fn audit(&self) -> Value {
        // The values are left out, because one of them can be the room's password.
        let fields: Vec<_> = self.fields.iter().map(|(name, _)| name).collect();
        json!({ "room": self.room, "fields": fields, "affiliations": self.affiliations })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let room = rooms::named(&self.room, &context.config)?;
        let change = RoomChange {
            fields: self.fields,
            affiliations: self.affiliations,
        };
        let (storage, changes) = (context.storage(), context.accounts());
        let info = rooms::set(storage, &context.config, &changes, &room, change).await?;
        tracing::info!(%room, "room changed by command");
        Ok(info)
    }
}

impl Operation for RoomDestroy {
    type Output = RoomInfo;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-destroy")
        .tagged_in("room", "destroy")
        .on(Placement::Keeper)
        .needs(Needs::Database);
    concerns!(room);
    audit!(room, to, reason);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let room = rooms::named(&self.room, &context.config)?;
        if let Some(to) = &self.to {
            crate::admin::acting::address(to)?;
        }
        let info = rooms::show(context.storage(), &room).await?;
        context
            .accounts()
            .end_room(&room, self.to, self.reason)
            .await?;
        tracing::info!(%room, "room destroyed by command");
        Ok(info)
    }
}

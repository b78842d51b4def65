//! Operations on group chat rooms.

mod affiliations;
mod excerpt;
mod members;

use std::collections::BTreeMap;

use eider_base::{clock, tasks};
use eider_config::{Config, Host};
use eider_core::account::changes::AccountChanges;
use eider_core::conversations;
use eider_core::hooks::room_members;
use eider_core::peers::FeatureLevel;
use eider_core::presence::RoomChange;
use eider_muc::RoomConfig;
use eider_storage::{RoomAffiliation, RoomFound, RoomRecord, RoomSettings, RoomsListed, Storage};
use eider_xmpp::jid::{BareJid, prepare_localpart};
use eider_xmpp::payload::data_forms::{Field, FieldKind};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub use self::affiliations::{
    AffiliationInfo, ChangedAffiliations, RoomAffiliate, RoomAffiliations,
};
use self::excerpt::Excerpt;
use super::{
    AddressField, Context, Declaration, Entry, Input, Needs, Operation, Paging, Placement, Request,
    addresses_in, data,
};
use crate::accounts::{date, hosts_for_hint};
use crate::acting;
use crate::groups::channels;
use crate::paging::{Page, slice};
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<RoomList>(),
    Entry::of::<RoomShow>(),
    Entry::of::<RoomAffiliations>(),
    Entry::of::<RoomOccupants>(),
    Entry::of::<RoomCreate>(),
    Entry::of::<RoomSet>(),
    Entry::of::<RoomAffiliate>(),
    Entry::of::<RoomMute>(),
    Entry::of::<RoomUnmute>(),
    Entry::of::<RoomDestroy>(),
];

inputs! {
    /// Lists rooms, without their affiliations.
    #[derive(Default)]
    pub struct RoomList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Only rooms whose address begins with this text.
        pub prefix: Option<String>,
        /// Only rooms in which this bare JID is an owner, admin, member or subscriber.
        pub member: Option<String>,
        /// Continues after this room name, the last of the previous page. Requires `host`.
        pub after: Option<String>,
        /// The maximum number per host; by default, all.
        pub limit: Option<u32>,
    }

    /// Shows a room with its settings and affiliations.
    pub struct RoomShow {
        /// The room's address.
        pub room: String,
    }

    /// Lists the users who have joined a room and are in it now.
    pub struct RoomOccupants {
        /// The room's address.
        pub room: String,
        /// Continues after this nickname, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Creates a persistent room, with its settings and members. It is members-only and unlisted, unless `fields` say otherwise.
    #[derive(Default)]
    pub struct RoomCreate {
        /// The room's address.
        pub room: String,
        /// The account that will own it.
        pub owner: String,
        /// Fields of its configuration form, with their values, for example `["membersonly", "0"]`.
        #[serde(default)]
        pub fields: Vec<(String, String)>,
        /// Bare JIDs or domains, with their affiliations: `owner`, `admin`, `member` or `outcast`.
        #[serde(default)]
        pub affiliations: Vec<(String, String)>,
        /// Subscribes the owner and the members on the room's host (MUC/Sub), so that they get its messages without joining.
        pub subscribe: Option<bool>,
        /// Your own data, of up to 2,048 bytes as JSON. The conversation list of each member carries it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub data: Option<BTreeMap<String, Value>>,
    }

    /// Changes a room's configuration and affiliations.
    #[derive(Default)]
    pub struct RoomSet {
        /// The room's address.
        pub room: String,
        /// Fields of its configuration form, with their values.
        #[serde(default)]
        pub fields: Vec<(String, String)>,
        /// Bare JIDs or domains, with their new affiliations: `owner`, `admin`, `member`, `none` or `outcast`.
        #[serde(default)]
        pub affiliations: Vec<(String, String)>,
        /// Subscribes the host's accounts in `affiliations` to the room (MUC/Sub), or unsubscribes them if false.
        pub subscribe: Option<bool>,
        /// Replaces your own data, of up to 2,048 bytes as JSON. An empty object removes it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub data: Option<BTreeMap<String, Value>>,
    }

    /// Mutes a user in a room, whether or not the user is a member or is in the room now.
    pub struct RoomMute {
        /// The room's address.
        pub room: String,
        /// The user's real address, on any server.
        pub jid: String,
    }

    /// Ends a user's mute in a room.
    pub struct RoomUnmute {
        /// The room's address.
        pub room: String,
        /// The user's real address, on any server.
        pub jid: String,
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
        let page =
            Page::new(host, self.after.clone(), self.limit)?.with_prefix(self.prefix.as_deref())?;
        if let Some(member) = &self.member {
            return members::rooms_of(context, member, &self, &page).await;
        }
        list(context.storage(), &context.config, host, &page).await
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
        let room = named(&self.room, &context.config)?;
        show(context.storage(), &room).await
    }
}

impl Operation for RoomOccupants {
    type Output = Vec<OccupantInfo>;
    const DECLARATION: Declaration = Declaration::reads("rooms", "room-occupants")
        .paged(Paging::By("nick"))
        .on(Placement::Home);
    concerns!(room);
    audit!(room);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let room = named(&self.room, &context.config)?;
        let Some(occupants) = context.live()?.rooms.occupants_of(&room).await else {
            // If the room does not exist at all, report that instead.
            record(context.storage(), &room).await?;
            let what = format!("{room} is not running on this server now");
            return Err(Failure::new(FailureKind::Failed, what).hint("try again"));
        };
        let all = occupants.into_iter().map(|one| OccupantInfo {
            nick: one.nick,
            jid: one.account.to_string(),
            role: one.role.as_str().to_owned(),
            affiliation: one.affiliation.as_str().to_owned(),
            muted: one.is_muted,
        });
        let all: Vec<OccupantInfo> = all.collect();
        Ok(slice(all, self.after.as_deref(), self.limit, |one| {
            &one.nick
        }))
    }
}

impl Operation for RoomCreate {
    type Output = RoomInfo;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-create")
        .tagged_in("room", "create")
        .needs(Needs::Database)
        .title("Create room")
        .success("The room was created.");
    concerns!(room, owner);

    fn needed_level(&self) -> Option<FeatureLevel> {
        channels::needed_level(&self.fields)
    }

    fn audit(&self) -> Value {
        let mut arguments =
            audited_change(&self.room, &self.fields, &self.affiliations, self.subscribe);
        arguments["owner"] = self.owner.as_str().into();
        arguments
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let owner = acting::any_account(context, &self.owner).await?.to_string();
        let room = named(&self.room, &context.config)?;
        let changes_channel = self.needed_level().is_some();
        let mut change = RoomChange {
            fields: self.fields,
            affiliations: self.affiliations,
            data: self.data.as_ref().map(data::of_room).transpose()?,
            ..RoomChange::default()
        };
        change.affiliations.retain(|(jid, _)| *jid != owner);
        change
            .affiliations
            .push((owner.clone(), "owner".to_owned()));
        // This adds the subscriptions to `change`, and returns the new members to invite.
        let added = members::prepare(context, &room, &[], &mut change, self.subscribe).await?;
        let info = create(context, &room, &owner, &change).await?;
        members::invite(context, &room, &info, &added, Some(&owner)).await;
        if changes_channel {
            wait_for_channel(context, &room).await;
        }
        Ok(info)
    }
}

/// Waits until a channel for everybody has its members. A server that is stopped adds them when it starts.
async fn wait_for_channel(context: &Context, room: &BareJid) {
    if let Ok(live) = context.live() {
        let host = host_of(&context.config, room);
        live.groups.wait_for_channel(&host.name, room).await;
    }
}

/// The arguments of a room change for the audit log. The fields' values are left out, because one can be the room's password.
fn audited_change(
    room: &str,
    fields: &[(String, String)],
    affiliations: &[(String, String)],
    subscribe: Option<bool>,
) -> Value {
    let fields: Vec<_> = fields.iter().map(|(name, _)| name).collect();
    json!({ "room": room, "fields": fields, "affiliations": affiliations, "subscribe": subscribe })
}

/// The empty values that replace these fields in a change's result, if the caller lacks the scope for reading them.
fn room_details() -> Value {
    json!({ "name": "", "owners": [], "admins": [], "members": [], "banned": [], "settings": [], "data": null })
}

impl Operation for RoomSet {
    type Output = RoomInfo;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-set")
        .tagged_in("room", "set")
        .withholding(room_details)
        .needs(Needs::Database)
        .title("Change room")
        .success("The room was changed.");
    concerns!(room);

    fn needed_level(&self) -> Option<FeatureLevel> {
        channels::needed_level(&self.fields)
    }

    fn audit(&self) -> Value {
        let mut arguments =
            audited_change(&self.room, &self.fields, &self.affiliations, self.subscribe);
        if self.data.is_some() {
            arguments["changes_data"] = true.into();
        }
        arguments
    }

    fn check<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let room = named(&self.room, &context.config)?;
            let (record, rows) = find(context.storage(), &room).await?;
            let change = RoomChange {
                fields: self.fields.clone(),
                affiliations: self.affiliations.clone(),
                ..RoomChange::default()
            };
            let accounts = context.accounts();
            excerpt::plan(&context.config, &accounts, &room, record, rows, &change).await?;
            Ok(())
        })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let room = named(&self.room, &context.config)?;
        let changes_channel = self.needed_level().is_some();
        let mut change = RoomChange {
            fields: self.fields,
            affiliations: self.affiliations,
            data: self.data.as_ref().map(data::of_room).transpose()?,
            ..RoomChange::default()
        };
        let (storage, changes) = (context.storage(), context.accounts());
        let excerpt = Excerpt::read(storage, &room, &change).await?;
        let added =
            members::prepare(context, &room, &excerpt.rows, &mut change, self.subscribe).await?;
        excerpt
            .apply(storage, &context.config, &changes, &room, change)
            .await?;
        if changes_channel {
            wait_for_channel(context, &room).await;
        }
        let info = show(storage, &room).await?;
        members::invite(context, &room, &info, &added, None).await;
        tracing::info!(%room, "room changed by command");
        Ok(info)
    }
}

impl Operation for RoomMute {
    type Output = MuteInfo;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-mute")
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .title("Mute user")
        .success("The user was muted.");
    concerns!(room);
    audit!(room, jid);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        set_mute(context, &self.room, &self.jid, true).await
    }
}

impl Operation for RoomUnmute {
    type Output = MuteInfo;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-unmute")
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .title("Unmute user")
        .success("The user is no longer muted.");
    concerns!(room);
    audit!(room, jid);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        set_mute(context, &self.room, &self.jid, false).await
    }
}

async fn set_mute(
    context: &Context,
    room: &str,
    jid: &str,
    muted: bool,
) -> Result<MuteInfo, Failure> {
    let room = named(room, &context.config)?;
    let jid = acting::address(jid)?.bare_str().to_owned();
    let accounts = context.accounts();

    let change = RoomChange {
        mutes: vec![(jid.clone(), muted)],
        ..RoomChange::default()
    };
    set(context.storage(), &context.config, &accounts, &room, change).await?;
    Ok(MuteInfo {
        room: room.to_string(),
        jid,
        muted,
    })
}

impl Operation for RoomDestroy {
    type Output = RoomInfo;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-destroy")
        .freeing_space()
        .tagged_in("room", "destroy")
        .withholding(room_details)
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .title("Destroy room")
        .success("The room was destroyed.")
        .warning(
            "All occupants are removed, and the room's history is deleted. This cannot be undone.",
        );
    concerns!(room);
    audit!(room, to, reason);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let room = named(&self.room, &context.config)?;
        if let Some(to) = &self.to {
            acting::address(to)?;
        }
        let info = show(context.storage(), &room).await?;
        context
            .accounts()
            .end_room(&context.config, &room, self.to, self.reason)
            .await?;
        tracing::info!(%room, "room destroyed by command");
        Ok(info)
    }
}

/// One group chat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RoomInfo {
    /// Its address.
    pub room: String,
    /// Its display name.
    pub name: String,
    /// Whether it is listed for everybody.
    pub public: bool,
    /// Whether it outlasts its last occupant.
    pub persistent: bool,
    /// When it was made: `2026-03-01T12:00:00Z`.
    pub created: String,
    /// Bare JIDs.
    pub owners: Vec<String>,
    /// Bare JIDs.
    pub admins: Vec<String>,
    /// Bare JIDs.
    pub members: Vec<String>,
    /// Bare JIDs and domains.
    pub banned: Vec<String>,
    /// Its configuration. Lists of rooms leave it empty.
    #[serde(default)]
    pub settings: Vec<RoomSetting>,
    /// The backend's own data, if it has any. Lists of rooms leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<BTreeMap<String, Value>>,
}

/// One field of a room's configuration form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RoomSetting {
    /// Its name in `fields`, for example `membersonly`.
    pub name: String,
    /// Its description.
    pub label: String,
    /// `boolean`, `text-single`, `text-private`, `list-single` or `list-multi` (XEP-0004).
    pub kind: String,
    /// Its current values. A boolean is `1` or `0`, and the password is never shown.
    pub values: Vec<String>,
    /// The choices of a list.
    pub options: Vec<String>,
}

impl From<Field> for RoomSetting {
    fn from(field: Field) -> Self {
        Self {
            name: field.var.unwrap_or_default(),
            label: field.label.unwrap_or_default(),
            kind: field
                .kind
                .unwrap_or(FieldKind::TextSingle)
                .as_str()
                .to_owned(),
            values: field.values,
            options: field.options.into_iter().map(|(_, value)| value).collect(),
        }
    }
}

/// A user who is in a room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OccupantInfo {
    /// The nickname.
    pub nick: String,
    /// The real bare JID.
    pub jid: String,
    /// `moderator`, `participant` or `visitor`.
    pub role: String,
    /// `owner`, `admin`, `member` or `none`.
    pub affiliation: String,
    /// Whether the user is muted. A visitor of a moderated room need not be.
    #[serde(default)]
    pub muted: bool,
}

/// Whether a user is muted in a room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct MuteInfo {
    /// The room's address.
    pub room: String,
    /// The user's bare JID.
    pub jid: String,
    /// Whether the user is muted now.
    pub muted: bool,
}

/// Parses the address of a room on one of this server's group chat services. The room need not exist.
///
/// # Errors
/// `Usage` if the text is not a room address, and `NotFound` if no service has its domain.
pub fn named(text: &str, config: &Config) -> Result<BareJid, Failure> {
    let services: Vec<String> = config
        .hosts
        .iter()
        .map(|host| host.rooms_domain())
        .collect();
    let example = hosts_for_hint(text, config).next();
    let example = example.map_or("conference.example.org".to_owned(), Host::rooms_domain);
    let hint = format!("for example, write team@{example}");
    let jid = BareJid::parse(text).ok().filter(|jid| {
        jid.localpart()
            .is_some_and(|name| prepare_localpart(name).is_ok())
    });
    let jid = jid.ok_or_else(|| {
        let what = format!("\"{text}\" is not a room address");
        Failure::new(FailureKind::Usage, what).hint(hint.clone())
    })?;
    if services.iter().any(|service| service == jid.domain()) {
        return Ok(jid);
    }
    let what = format!(
        "{} is not a group chat service of this server",
        jid.domain()
    );
    Err(Failure::new(FailureKind::NotFound, what).hint(hint))
}

/// The configuration of a room's host. [`named`] has already checked that the host exists.
pub(super) fn host_of(config: &Config, room: &BareJid) -> Host {
    let mut hosts = config.hosts.iter();
    let host = hosts.find(|host| host.rooms_domain() == room.domain());
    host.cloned().unwrap_or_default()
}

fn info(room: &RoomRecord, service: &str, affiliations: &[RoomAffiliation]) -> RoomInfo {
    let jids_with = |affiliation: &str| {
        let found = affiliations
            .iter()
            .filter(|one| one.affiliation == affiliation);
        found.map(|one| one.jid.clone()).collect()
    };
    RoomInfo {
        room: format!("{}@{service}", room.name),
        name: eider_muc::name_of(&room.settings),
        public: room.settings.public,
        persistent: room.settings.persistent,
        created: date(room.created_at),
        owners: jids_with("owner"),
        admins: jids_with("admin"),
        members: jids_with("member"),
        banned: jids_with("outcast"),
        settings: Vec::new(),
        data: None,
    }
}

pub(crate) async fn show(storage: &dyn Storage, room: &BareJid) -> Result<RoomInfo, Failure> {
    let (record, affiliations) = find(storage, room).await?;
    Ok(details(&record, room, &affiliations))
}

/// Like [`show`], without the lists of addresses.
pub(crate) async fn show_settings(
    storage: &dyn Storage,
    room: &BareJid,
) -> Result<RoomInfo, Failure> {
    Ok(details(&record(storage, room).await?, room, &[]))
}

fn details(record: &RoomRecord, room: &BareJid, affiliations: &[RoomAffiliation]) -> RoomInfo {
    let fields = eider_muc::fields_of(&record.settings);
    let config: RoomConfig = serde_json::from_slice(&record.settings.config).unwrap_or_default();
    RoomInfo {
        settings: fields.into_iter().map(RoomSetting::from).collect(),
        data: serde_json::from_str(&config.data).ok(),
        ..info(record, room.domain(), affiliations)
    }
}

fn no_room(room: &BareJid) -> Failure {
    Failure::new(FailureKind::NotFound, format!("there is no room {room}")).hint("eider room list")
}

pub(crate) async fn record(storage: &dyn Storage, room: &BareJid) -> Result<RoomRecord, Failure> {
    let name = room.localpart().unwrap_or_default();
    let found = storage.room_record(room.domain(), name).await?;
    found.ok_or_else(|| no_room(room))
}

/// A room with all its rows.
pub(super) async fn find(
    storage: &dyn Storage,
    room: &BareJid,
) -> Result<(RoomRecord, Vec<RoomAffiliation>), Failure> {
    let name = room.localpart().unwrap_or_default();
    let found = storage
        .room_find(room.domain(), name, clock::timestamp())
        .await?;
    match found {
        Some(RoomFound::Room(record, affiliations, _)) => Ok((record, affiliations)),
        _ => Err(no_room(room)),
    }
}

/// Computes a room's settings, and the affiliations to store, after a change. It uses another thread, because a change can have
/// tens of thousands of affiliations. `known` are the stored ones, and `archives` is whether the host allows archives.
async fn changed(
    room: &BareJid,
    settings: RoomSettings,
    known: Vec<RoomAffiliation>,
    change: RoomChange,
    archives: bool,
) -> Result<(RoomSettings, Vec<RoomAffiliation>), Failure> {
    let room = room.to_string();
    let work = move || eider_muc::change_stored(&room, &settings, &known, &change, archives);
    tasks::compute(work).await.map_err(Failure::usage)
}

/// Changes a room.
///
/// # Errors
/// If the room does not exist, the change is invalid, or the database fails.
pub async fn set(
    storage: &dyn Storage,
    config: &Config,
    accounts: &AccountChanges,
    room: &BareJid,
    change: RoomChange,
) -> Result<(), Failure> {
    let excerpt = Excerpt::read(storage, room, &change).await?;
    excerpt.apply(storage, config, accounts, room, change).await
}

/// Lists the rooms of one host or of all, without their affiliations.
async fn list(
    storage: &dyn Storage,
    config: &Config,
    host: Option<&str>,
    page: &Page,
) -> Result<Vec<RoomInfo>, Failure> {
    let mut all = Vec::new();
    let hosts = config.hosts.iter();
    for served in hosts.filter(|one| host.is_none_or(|host| host == one.name)) {
        let service = served.rooms_domain();
        let mut page = page.clone();
        while let Some(rows) = page.rows() {
            let found = storage
                .room_list(&service, RoomsListed::All, page.after.as_deref(), rows)
                .await?;
            page.advance(found.len(), found.last().map(|last| last.name.as_str()));
            let found = found.iter().filter(|room| page.includes(&room.name));
            all.extend(found.map(|room| info(room, &service, &[])));
        }
    }
    Ok(all)
}

/// Creates a persistent room, even if its name is still reserved after an earlier room was destroyed.
async fn create(
    context: &Context,
    room: &BareJid,
    owner: &str,
    change: &RoomChange,
) -> Result<RoomInfo, Failure> {
    let (name, host) = (
        room.localpart().unwrap_or_default(),
        host_of(&context.config, room),
    );
    let initial = eider_muc::settings_of_command(&host);
    let (settings, affiliations) =
        changed(room, initial, Vec::new(), change.clone(), host.archives()).await?;
    let (storage, now) = (context.storage(), clock::timestamp());
    // The webhook events about the first members are stored together with the room.
    let events =
        room_members::created(storage, &context.config, room, owner, &affiliations).await?;
    storage
        .room_create_with(
            room.domain(),
            name,
            &settings,
            owner,
            &affiliations,
            now,
            &events,
        )
        .await?;
    // Apply the new subscriptions (MUC/Sub) to the subscribers' running sessions.
    context.accounts().subscriptions_changed(room, change).await;
    report_entries(context, room, &affiliations);
    show(storage, room).await
}

/// Tells the sessions of these users to read the room's entry in their conversation lists again.
pub(super) fn report_entries(context: &Context, room: &BareJid, rows: &[RoomAffiliation]) {
    if let Ok(live) = context.live() {
        let accounts = rows.iter().filter_map(|row| BareJid::parse(&row.jid).ok());
        conversations::report_room(&live.accounts.sessions, room, accounts.collect());
    }
}

//! Channels for everybody: makes all accounts of a host members of its rooms that have the setting `everybody`.
//!
//! To an account, such a channel is like a shared group without contacts: it gets a grant (`rooms.rs`), and with that an
//! affiliation and a bookmark. The keeper compares the host's accounts with their grants, so it does not matter how an account
//! was created, or whether an earlier attempt was interrupted. That reads all accounts, so once a channel is complete, it is
//! repeated only after `GroupCache::expect_newcomers`, or after `RECHECK_INTERVAL`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eider_config::Config;
use eider_core::peers::FeatureLevel;
use eider_storage::{
    AccountId, ChannelNewcomer, Error, GroupState, ImportMark, NO_OWNER, SharedGroup, Storage,
};
use eider_xmpp::jid::BareJid;
use tokio::time::{Instant, sleep};

use super::rooms::{Grant, IMPORTED, decode, decode_text, encode};
use super::{COMMAND_TIMEOUT, POLL_INTERVAL, SharedGroups};
use crate::operations::rooms;
use crate::protocol::{Failure, FailureKind};

const ACCOUNTS_PER_CHANGE: u32 = 1_000;
const COMMAND_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Limits the delay for an account of which no member has told the keeper, for example one that was added offline.
const RECHECK_INTERVAL: Duration = Duration::from_secs(600);

/// A room that includes everybody on `host`.
struct Channel {
    id: AccountId,
    room: BareJid,
    host: String,
}

/// What the keeper remembers between two rounds.
#[derive(Default)]
pub(super) struct KnownChannels {
    /// The ids of the channels that accounts may have grants for. `None` until the grants have been read.
    ids: Option<BTreeSet<i64>>,
    /// When each channel was last found to lack nobody, by its id.
    complete_at: BTreeMap<i64, Instant>,
    compared_at: Option<Instant>,
}

impl KnownChannels {
    pub(super) fn is_outdated(&self) -> bool {
        self.compared_at
            .is_none_or(|at| at.elapsed() >= POLL_INTERVAL)
    }
}

impl Channel {
    async fn newcomers(
        &self,
        storage: &dyn Storage,
        after: &str,
        limit: u32,
    ) -> Result<Vec<ChannelNewcomer>, Error> {
        storage
            .channel_newcomers(&self.host, self.id, after, limit)
            .await
    }

    /// The channel's grant among an account's, which is added if there is none.
    fn grant_in<'a>(&self, grants: &'a mut Vec<Grant>, has_affiliation: bool) -> &'a mut Grant {
        let is_for_room = |grant: &Grant| {
            grant.room_id == self.id.0
                || (grant.room_id == IMPORTED && grant.room == self.room.as_str())
        };
        let at = grants.iter().position(is_for_room).unwrap_or_else(|| {
            grants.push(Grant {
                room: self.room.to_string(),
                affiliation: !has_affiliation,
                ..Grant::default()
            });
            grants.len() - 1
        });
        let grant = &mut grants[at];
        grant.room_id = self.id.0;
        grant.channel = Some(self.id.0);
        grant.is_admitted |= has_affiliation;
        grant
    }
}

/// The key of an import mark that exists while a channel's bans and history may still arrive.
fn importing_key(room: AccountId) -> String {
    format!("importing {}", room.0)
}

/// Records whether a channel is being imported. Nobody is added meanwhile: that would override a ban that arrives later, and open
/// the history that does.
pub(crate) async fn set_importing(
    storage: &dyn Storage,
    room: AccountId,
    is_importing: bool,
) -> Result<(), Error> {
    let key = importing_key(room);
    let mark = if is_importing {
        ImportMark::seen(key)
    } else {
        ImportMark::cleared(key)
    };
    storage.import_mark(NO_OWNER, 0, &[mark]).await
}

async fn is_importing(storage: &dyn Storage, room: AccountId) -> Result<bool, Error> {
    let keys = [importing_key(room)];
    Ok(!storage.import_marks(NO_OWNER, &keys).await?.is_empty())
}

/// An account's own affiliation would override the ban of its domain, so such a channel includes nobody.
async fn bans_host(storage: &dyn Storage, room: AccountId, host: &str) -> Result<bool, Error> {
    Ok(storage.group_affiliation(room, host).await?.as_deref() == Some("outcast"))
}

async fn list(storage: &dyn Storage, config: &Config) -> Result<Vec<Channel>, Error> {
    let mut channels = Vec::new();
    for (id, name, service) in storage.channel_list().await? {
        if let Some(host) = config
            .hosts
            .iter()
            .find(|host| host.rooms_domain() == service)
            && let Ok(room) = BareJid::parse(&format!("{name}@{service}"))
            && !bans_host(storage, id, &host.name).await?
        {
            let host = host.name.clone();
            channels.push(Channel { id, room, host });
        }
    }
    Ok(channels)
}

/// The level that a cluster needs before a room gets these settings. An older member would let everybody write.
pub(crate) fn needed_level(fields: &[(String, String)]) -> Option<FeatureLevel> {
    let mut names = fields.iter().map(|(name, _)| name);
    names
        .any(|name| eider_muc::is_channel_setting(name))
        .then_some(FeatureLevel::V0_7)
}

/// Whether one of an account's groups stands for a channel. The stored ones are read without their audience.
pub(super) fn is_channel(group: &SharedGroup) -> bool {
    group.everybody
}

/// The channels for everybody that some accounts are not members of yet.
///
/// # Errors
/// If the database fails.
pub async fn incomplete(storage: &dyn Storage, config: &Config) -> Result<Vec<String>, Error> {
    let mut rooms = Vec::new();
    for channel in list(storage, config).await? {
        if !channel.newcomers(storage, "", 1).await?.is_empty() {
            rooms.push(channel.room.to_string());
        }
    }
    Ok(rooms)
}

impl SharedGroups {
    /// Has the keeper apply a room's changed setting `everybody`, and waits until all accounts are members, for at most
    /// `COMMAND_TIMEOUT`. They cannot read what is written before that.
    pub(crate) async fn wait_for_channel(&self, host: &str, room: &BareJid) {
        // This ends the wait for an import that was interrupted, and will not be repeated.
        if let Ok(record) = rooms::record(&*self.storage, room).await
            && let Err(error) = set_importing(&*self.storage, record.id, false).await
        {
            tracing::debug!(%room, %error, "cannot clear a channel's import mark");
        }
        self.changes.groups().expect_newcomers(host);
        self.changes.groups().changed(host);
        let (config, deadline) = (
            self.config.borrow().clone(),
            Instant::now() + COMMAND_TIMEOUT,
        );
        while Instant::now() < deadline {
            let rooms = incomplete(&*self.storage, &config).await;
            if !rooms.is_ok_and(|rooms| rooms.iter().any(|one| one == room.as_str())) {
                return;
            }
            sleep(COMMAND_POLL_INTERVAL).await;
        }
    }

    /// Admits the accounts that channels lack, and makes those due whose channel has ended. A failure is left to the next round.
    pub(super) async fn follow_channels(&self, known: &mut KnownChannels) {
        // An older member would take back the grants of the accounts that it serves.
        if self.changes.sessions.peers.all_support(FeatureLevel::V0_7)
            && let Err(error) = self.try_follow_channels(known).await
        {
            tracing::debug!(%error, "cannot read the channels for everybody");
        }
        known.compared_at = Some(Instant::now());
    }

    async fn try_follow_channels(&self, known: &mut KnownChannels) -> Result<(), Error> {
        let config = self.config.borrow().clone();
        let channels = list(&*self.storage, &config).await?;
        let hosts = channels.iter().map(|channel| channel.host.clone());
        let changed_hosts = self.changes.groups().watch_channel_hosts(hosts);
        known.complete_at.retain(|id, at| {
            let is_unchanged =
                |one: &Channel| one.id.0 == *id && !changed_hosts.contains(&one.host);
            at.elapsed() < RECHECK_INTERVAL && channels.iter().any(is_unchanged)
        });

        let ids: BTreeSet<i64> = channels.iter().map(|channel| channel.id.0).collect();
        if known
            .ids
            .as_ref()
            .is_none_or(|known| !known.is_subset(&ids))
        {
            self.mark_former_members(&ids).await?;
        }
        known.ids = Some(ids);

        for channel in &channels {
            if known.complete_at.contains_key(&channel.id.0)
                || is_importing(&*self.storage, channel.id).await?
            {
                continue;
            }
            if let Err(error) = self.admit_newcomers(channel).await {
                tracing::warn!(room = %channel.room, %error, "cannot add everybody to a channel yet; will retry");
                continue;
            }
            known.complete_at.insert(channel.id.0, Instant::now());
        }
        Ok(())
    }

    /// Makes the accounts due that have a grant of another channel than these.
    async fn mark_former_members(&self, current: &BTreeSet<i64>) -> Result<(), Error> {
        let has_ended = |grant: &Grant| grant.channel.is_some_and(|id| !current.contains(&id));
        let mut after = AccountId(0);
        loop {
            let page = self.storage.channel_grants(after, ACCOUNTS_PER_CHANGE);
            let mut page = page.await?;
            let Some((last, _)) = page.last() else {
                return Ok(());
            };
            after = *last;
            page.retain(|(_, rooms)| decode_text(rooms).iter().any(has_ended));
            if !page.is_empty() {
                self.storage.group_progress_set_all(&page).await?;
            }
        }
    }

    /// Gives the affiliations at once, because a member reads only later messages. The bookmarks follow, one account at a time.
    async fn admit_newcomers(&self, channel: &Channel) -> Result<(), Failure> {
        let storage = &*self.storage;
        let mut after = String::new();
        loop {
            let page = channel
                .newcomers(storage, &after, ACCOUNTS_PER_CHANGE)
                .await?;
            let Some(last) = page.last() else {
                return Ok(());
            };
            after.clone_from(&last.localpart);

            let ids = Vec::from_iter(page.iter().map(|account| account.id));
            let last_changes = storage.revocation_member_times(channel.id, &ids).await?;
            let (mut changed, mut waiting) = (Vec::new(), BTreeMap::new());
            for account in &page {
                let mut grants = decode_text(&account.rooms);
                let has_affiliation = !matches!(account.affiliation.as_str(), "none" | "pending");
                let grant = channel.grant_in(&mut grants, has_affiliation);
                let is_waiting = grant.awaits_admission(last_changes.get(&account.id));
                changed.push((account.id, encode(&grants)));
                if is_waiting {
                    let jid = format!("{}@{}", account.localpart, channel.host);
                    waiting.insert(jid, (account.id, grants));
                }
            }
            // The grants come first, so that no crash leaves a membership that cannot be taken back.
            storage.group_progress_set_all(&changed).await?;
            if !waiting.is_empty() {
                self.admit(channel, waiting).await?;
            }
        }
    }

    /// Makes the accounts with these bare JIDs members, and records that in their grants. If one is no member afterwards, the
    /// next round finds out whether the room has failed to store it or an admin has removed it.
    async fn admit(
        &self,
        channel: &Channel,
        mut waiting: BTreeMap<String, (AccountId, Vec<Grant>)>,
    ) -> Result<(), Failure> {
        let jids = Vec::from_iter(waiting.keys().cloned());
        self.changes
            .include_in_room(&channel.room, jids.clone())
            .await;

        let mut admitted = Vec::new();
        for row in self.storage.room_rows_of(channel.id, &jids).await? {
            if row.is_banned() {
                waiting.remove(&row.jid);
            } else if row.is_member()
                && let Some((id, mut grants)) = waiting.remove(&row.jid)
            {
                channel.grant_in(&mut grants, true);
                admitted.push((id, encode(&grants)));
            }
        }
        self.storage.group_rooms_put(&admitted).await?;

        if !waiting.is_empty() {
            let what = "the room has not stored its new members";
            return Err(Failure::new(FailureKind::Failed, what));
        }
        Ok(())
    }

    /// An account's shared groups, and a group without members for each channel that has admitted it and still exists.
    pub(super) async fn groups_of(
        &self,
        account: &BareJid,
        state: &GroupState,
    ) -> Result<Vec<SharedGroup>, Error> {
        let mut groups = state.groups.clone();
        let storage = &*self.storage;
        for grant in decode(&state.progress) {
            if let Some(id) = grant.channel.map(AccountId)
                && let Some(room) = storage.room_get(id).await?
                && room.settings.includes_everybody()
                && !bans_host(storage, id, account.domain()).await?
            {
                let name = eider_muc::name_of(&room.settings);
                groups.push(SharedGroup {
                    name: if name.is_empty() { room.name } else { name },
                    room: Some((grant.room, id)),
                    everybody: true,
                    ..SharedGroup::default()
                });
            }
        }
        Ok(groups)
    }
}

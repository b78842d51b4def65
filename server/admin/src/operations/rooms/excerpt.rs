//! Changes a room after reading only the rows that the change names.

use eider_config::Config;
use eider_core::account::changes::{AccountChanges, ChangedRoom};
use eider_core::presence::RoomChange;
use eider_storage::{RoomAffiliation, RoomRecord, Storage};
use eider_xmpp::jid::BareJid;

use super::{changed, find, host_of, record};
use crate::protocol::{Failure, FailureKind};

/// A stored room with only the rows of the addresses that a change names.
pub(super) struct Excerpt {
    pub(super) record: RoomRecord,
    pub(super) rows: Vec<RoomAffiliation>,
}

/// The bare JIDs and domains whose rows a change names, in their normal form and order.
pub(super) fn named_in(change: &RoomChange) -> Vec<String> {
    let affiliated = change.affiliations.iter().map(|(jid, _)| jid);
    let subscribed = change.subscriptions.iter().map(|(jid, _)| jid);
    let muted = change.mutes.iter().map(|(jid, _)| jid);
    let all = affiliated.chain(subscribed).chain(muted);
    let mut jids =
        Vec::from_iter(all.filter_map(|jid| Some(BareJid::parse(jid).ok()?.to_string())));
    jids.sort();
    jids.dedup();
    jids
}

/// Checks a change of a stored room and computes its result, without storing it. `known` are the room's rows.
pub(super) async fn plan(
    config: &Config,
    accounts: &AccountChanges,
    room: &BareJid,
    record: RoomRecord,
    known: Vec<RoomAffiliation>,
    change: &RoomChange,
) -> Result<ChangedRoom, Failure> {
    let archives = host_of(config, room).archives();
    let before = record.settings;
    let (settings, mut rows) = changed(
        room,
        before.clone(),
        known.clone(),
        change.clone(),
        archives,
    )
    .await?;
    eider_muc::check_opening(&before, &settings, &accounts.sessions.peers)
        .map_err(|text| Failure::new(FailureKind::Failed, text))?;

    let storage = accounts.cache.storage();
    eider_muc::end_stored_imposed_nicks(storage, room, &before, &settings, &known, &mut rows)
        .await?;
    Ok(ChangedRoom {
        id: record.id,
        settings,
        rows,
        complete: eider_muc::with_private_past,
    })
}

impl Excerpt {
    pub(super) async fn read(
        storage: &dyn Storage,
        room: &BareJid,
        change: &RoomChange,
    ) -> Result<Excerpt, Failure> {
        let record = record(storage, room).await?;
        let rows = storage.room_rows_of(record.id, &named_in(change)).await?;
        Ok(Excerpt { record, rows })
    }

    /// Applies a change. The running room checks it against all its rows, which it has in memory, so the excerpt only has to
    /// predict the result. All rows are read if that fails, to report why the change is invalid or to store it without a server.
    pub(super) async fn apply(
        self,
        storage: &dyn Storage,
        config: &Config,
        accounts: &AccountChanges,
        room: &BareJid,
        change: RoomChange,
    ) -> Result<(), Failure> {
        let plan_with_all = || async {
            let (record, all) = find(storage, room).await?;
            plan(config, accounts, room, record, all, &change).await
        };

        let predicted = plan(config, accounts, room, self.record, self.rows, &change).await;
        let expected = match predicted {
            Ok(expected) => expected,
            // For example, the excerpt lacks the other owners of a room.
            Err(_) => plan_with_all().await?,
        };
        accounts
            .change_room(config, room, &change, expected, plan_with_all())
            .await
    }
}

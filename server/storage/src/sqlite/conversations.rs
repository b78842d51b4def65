//! Conversation lists on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::rooms::{membership, memberships_sql};
use super::{Sqlite, all, archive_query, execute, optional};
use crate::rooms::MEMBERSHIP_PAGE;
use crate::{
    AccountId, ArchiveHead, ArchivePage, Conversations, Error, KnownItem, Position, PubsubItem,
    RoomMembership, StampedMemberships, Timestamp, Window,
};

#[async_trait]
impl Conversations for Sqlite {
    async fn conversation_heads(&self, known: &[ArchiveHead]) -> Result<Vec<ArchiveHead>, Error> {
        let sql = "SELECT o.owner, coalesce((SELECT max(pos) FROM archive WHERE owner = o.owner), 0), o.pos_floor,
                   coalesce((SELECT next_pos FROM imported_owner WHERE owner = o.owner), 0)
                   FROM archive_owner o WHERE o.owner = ?1";
        let known = known.to_vec();
        self.read(move |connection| {
            let mut changed = Vec::new();
            for old in known {
                let head = optional(connection, sql, [old.owner.0], |row| {
                    Ok(ArchiveHead {
                        owner: AccountId(row.get(0)?),
                        last: Position(row.get(1)?),
                        floor: Position(row.get(2)?),
                        next_imported: Position(row.get(3)?),
                    })
                })?;
                changed.extend(head.filter(|head| *head != old));
            }
            Ok(changed)
        })
        .await
    }

    async fn conversation_rows(&self, windows: &[Window]) -> Result<Vec<ArchivePage>, Error> {
        let windows = windows.to_vec();
        self.read(move |connection| {
            let read = |window: &Window| {
                let (filter, page) = window.query();
                archive_query::page(connection, window.owner, &filter, &page)
            };
            windows.iter().map(read).collect()
        })
        .await
    }

    async fn conversation_memberships(
        &self,
        jid: &str,
        _known: &StampedMemberships,
        limit: u32,
    ) -> Result<StampedMemberships, Error> {
        let jids = [jid.to_owned()];
        Ok(StampedMemberships {
            items: self.conversation_memberships_of(&jids, limit).await?,
            stamps: Vec::new(),
        })
    }

    async fn conversation_memberships_in(
        &self,
        jid: &str,
        rooms: &[String],
    ) -> Result<Vec<RoomMembership>, Error> {
        // SQLite numbers these parameters in the order in which they appear, so the room's come right after the JID.
        let sql = memberships_sql(&format!(
            "a.room = (SELECT id FROM room WHERE name = $name AND service = $service) AND {MEMBERSHIP_PAGE}"
        ));
        let (jid, rooms) = (jid.to_owned(), rooms.to_vec());
        self.read(move |connection| {
            let mut found = Vec::new();
            for (name, service) in rooms.iter().filter_map(|room| room.split_once('@')) {
                let values = params![jid, name, service, false, "", 1];
                found.extend(optional(connection, &sql, values, membership)?);
            }
            Ok(found)
        })
        .await
    }

    async fn conversation_memberships_of(
        &self,
        jids: &[String],
        limit: u32,
    ) -> Result<Vec<RoomMembership>, Error> {
        let sql = memberships_sql(MEMBERSHIP_PAGE);
        let jids = jids.to_vec();
        self.read(move |connection| {
            let mut found = Vec::new();
            for jid in &jids {
                let values = params![jid, false, "", limit];
                found.extend(all(connection, &sql, values, membership)?);
            }
            Ok(found)
        })
        .await
    }

    async fn conversation_items(
        &self,
        node: &str,
        known: &[KnownItem],
    ) -> Result<Vec<(String, PubsubItem)>, Error> {
        let sql = "SELECT i.id, i.publisher, i.payload, i.at FROM pubsub_node n JOIN pubsub_item i ON i.node = n.id
                   WHERE n.service = ?1 AND n.node = ?2 AND i.id = ?3 AND i.at IS NOT ?4";
        let (node, known) = (node.to_owned(), known.to_vec());
        self.read(move |connection| {
            let mut found = Vec::new();
            for KnownItem { service, id, at } in known {
                let values = params![service, node, id, at.map(|at| at.0)];
                let item = optional(connection, sql, values, |row| {
                    Ok(PubsubItem {
                        id: row.get(0)?,
                        publisher: row.get(1)?,
                        payload: row.get::<_, Vec<u8>>(2)?.into(),
                        at: Timestamp(row.get(3)?),
                    })
                })?;
                found.extend(item.map(|item| (service, item)));
            }
            Ok(found)
        })
        .await
    }

    async fn conversation_caches_put(&self, lists: Vec<(AccountId, Vec<u8>)>) -> Result<(), Error> {
        let sql = "INSERT OR REPLACE INTO conversation_cache (account, list) SELECT id, ?2 FROM account WHERE id = ?1";
        self.write(move |connection| {
            for (account, list) in lists {
                execute(connection, sql, params![account.0, list])?;
            }
            Ok(())
        })
        .await
    }
}

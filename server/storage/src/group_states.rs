//! What applying shared groups needs to know, read for many accounts in one statement.

use async_trait::async_trait;

use crate::sql::{Dialect, Sql, Transaction, statement};
use crate::{AccountId, Error, GroupProgress, SharedGroup};

/// An account that has had a group or a profile.
#[derive(Debug, Clone)]
pub struct GroupState {
    pub account: AccountId,
    pub progress: GroupProgress,
    /// Its groups in the order of their names, each with only its name and its room.
    pub groups: Vec<SharedGroup>,
    /// Its affiliations with those of their rooms that exist, which can be `none`.
    pub affiliations: Vec<(AccountId, String)>,
    /// Whether it has an entry in the user search.
    pub is_indexed: bool,
    /// Whether version 0.1 has left shared contacts in its roster.
    pub has_stored_shared_contacts: bool,
    /// Whether any destroyed room may still have bookmarks that join automatically.
    pub has_destroyed_rooms: bool,
}

#[async_trait]
pub trait GroupStates: Sql {
    /// The states of those of these accounts that have one, in the order of their keys.
    async fn group_states(&self, accounts: &[AccountId]) -> Result<Vec<GroupState>, Error> {
        // The first row of each account has its own values, which can be long. A row for each of its groups follows.
        let is_listed = self.dialect().is_among("$1");
        let sql = format!(
            "SELECT s.account, NULL AS name, s.rooms, s.changed, (SELECT published FROM profile p WHERE p.account = s.account),
                 s.changed > s.applied, EXISTS (SELECT 1 FROM search_entry e WHERE e.account = s.account),
                 EXISTS (SELECT 1 FROM roster r WHERE r.account = s.account AND r.shared IS NOT NULL),
                 EXISTS (SELECT 1 FROM destroyed_room)
             FROM group_account s WHERE s.account {is_listed}
             UNION ALL SELECT m.account, g.name, g.room, g.room_id,
                 (SELECT coalesce((SELECT affiliation FROM room_affiliation
                                   WHERE room = r.id AND jid = m.localpart || '@' || m.host), 'none')
                  FROM room r WHERE r.id = g.room_id), false, false, false, false
             FROM group_member m JOIN shared_group g ON g.host = m.host AND g.name = m.name WHERE m.account {is_listed}
             ORDER BY 1, 2 NULLS FIRST"
        );
        let rows = self.select(statement!(sql, accounts)).await?;
        let rows = rows.all(|row| {
            let texts: [Option<String>; 3] = [row.get(1)?, row.get(2)?, row.get(4)?];
            let flags: [bool; 4] = [row.get(5)?, row.get(6)?, row.get(7)?, row.get(8)?];
            Ok((
                row.get::<AccountId>(0)?,
                texts,
                row.get::<Option<i64>>(3)?,
                flags,
            ))
        })?;

        let mut states: Vec<GroupState> = Vec::new();
        for (account, texts, number, flags) in rows {
            let [
                is_due,
                is_indexed,
                has_stored_shared_contacts,
                has_destroyed_rooms,
            ] = flags;
            match (texts, states.last_mut()) {
                ([None, rooms, published], _) => states.push(GroupState {
                    account,
                    progress: GroupProgress {
                        changed: number.unwrap_or_default(),
                        is_due,
                        published,
                        rooms: rooms.unwrap_or_default(),
                    },
                    groups: Vec::new(),
                    affiliations: Vec::new(),
                    is_indexed,
                    has_stored_shared_contacts,
                    has_destroyed_rooms,
                }),
                ([Some(name), room, affiliation], Some(state)) if state.account == account => {
                    let room_id = number.map(AccountId);
                    state.affiliations.extend(room_id.zip(affiliation));
                    state.groups.push(SharedGroup {
                        name,
                        room: room.zip(room_id),
                        ..SharedGroup::default()
                    });
                }
                _ => {}
            }
        }
        Ok(states)
    }

    /// Stores the [`GroupProgress::rooms`] of several accounts, which stay due if they are.
    async fn group_rooms_put(&self, all: &[(AccountId, String)]) -> Result<(), Error> {
        if all.is_empty() {
            return Ok(());
        }
        let statements: Vec<_> = match self.dialect() {
            Dialect::Sqlite => {
                let sql = "UPDATE group_account SET rooms = $2 WHERE account = $1";
                all.iter()
                    .map(|(account, rooms)| statement!(sql, *account, rooms.as_str()))
                    .collect()
            }
            Dialect::Postgres => {
                let (accounts, rooms): (Vec<AccountId>, Vec<String>) = all.iter().cloned().unzip();
                let sql = "UPDATE group_account g SET rooms = u.rooms
                           FROM unnest($1::bigint[], $2::text[]) u (account, rooms) WHERE g.account = u.account";
                vec![statement!(sql, accounts.as_slice(), rooms.as_slice())]
            }
        };
        self.transact(Transaction::of(statements)).await.map(drop)
    }
}

impl<T: Sql> GroupStates for T {}

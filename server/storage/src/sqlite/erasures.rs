//! Erased accounts on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, execute};
use crate::{AccountId, Erasures, Error, Position};

#[async_trait]
impl Erasures for Sqlite {
    async fn erasure_replace_sender(
        &self,
        room: AccountId,
        sender: &str,
        instead: &str,
        up_to: Position,
    ) -> Result<(), Error> {
        let (sender, instead) = (sender.to_owned(), instead.to_owned());
        let sql = "UPDATE archive INDEXED BY archive_peer SET peer = ?3, peer_resource = NULL
                   WHERE owner = ?1 AND peer = ?2 AND pos <= ?4";
        self.write(move |c| execute(c, sql, params![room.0, sender, instead, up_to.0]).map(drop))
            .await
    }
}

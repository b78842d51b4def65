//! Compares what is served, reported and stored after restores with the model (`world.rs`).

use std::time::Duration;

use eider_storage::{ArchiveFilter, ArchivedRow, Direction, Error};

use super::super::stored::{StoredRow, stored_rows};
use super::super::twins::page;
use super::world::{Archive, NAMES, World};
use crate::conformance::message;

impl World {
    /// Pages backwards through an archive. Returns its rows, newest first, and whether it has reached the oldest.
    async fn read(&self, archive: &Archive) -> (Vec<ArchivedRow>, bool) {
        let all = ArchiveFilter::default();
        let mut request = page(Direction::Backward, 8);
        let mut rows = Vec::new();
        loop {
            let found = match self.storage.archive_query(archive.id, &all, &request).await {
                Err(Error::Unavailable(why)) if why.contains("lacks messages") => {
                    return (rows, false);
                }
                found => found.unwrap(),
            };
            request.anchor = found.rows.first().map(|row| row.pos);
            rows.extend(found.rows.into_iter().rev());
            if found.complete {
                return (rows, true);
            }
        }
    }

    /// Checks a served row against its message. Returns whether it still has its text.
    fn check_row(&self, archive: &Archive, row: &ArchivedRow) -> bool {
        let expected = &archive.messages[&row.pos.0];
        assert!(!expected.is_deleted, "a deleted message is served: {row:?}");
        if row.bytes == message(&expected.text).bytes {
            assert!(
                !expected.is_retracted,
                "a retracted message is served: {row:?}"
            );
            return true;
        }
        let is_erased = archive.is_room && self.retracted_or_erased.contains(&expected.sender);
        let is_tombstone = !String::from_utf8_lossy(&row.bytes).contains("hello");
        assert!(
            is_tombstone && (is_erased || self.retracted_or_erased.contains(&expected.text)),
            "a message has changed: {row:?}"
        );
        false
    }

    /// Checks what clients get. Returns the indexes of the archives that report missing messages.
    pub async fn check_reads(&self) -> Vec<usize> {
        let mut lacking = Vec::new();
        for index in self.live_archives() {
            let archive = &self.model.archives[index];
            let (mut rows, is_complete) = self.read(archive).await;
            let not_deleted = archive
                .messages
                .iter()
                .rev()
                .filter(|(_, message)| !message.is_deleted);
            let mut expected: Vec<i64> = not_deleted.map(|(pos, _)| *pos).collect();
            if !is_complete {
                assert!(
                    self.model.may_lack_rows,
                    "archive {index} has lost messages"
                );
                expected.truncate(rows.len());
                lacking.push(index);
            }
            let served: Vec<i64> = rows.iter().map(|row| row.pos.0).collect();
            assert_eq!(served, expected, "archive {index}");
            rows.retain(|row| self.check_row(archive, row));
            if is_complete {
                let search = ArchiveFilter {
                    text: Some("hello".into()),
                    ..ArchiveFilter::default()
                };
                let request = page(Direction::Forward, 1_000);
                let found = self
                    .storage
                    .archive_query(archive.id, &search, &request)
                    .await;
                rows.reverse();
                assert_eq!(found.unwrap().rows, rows, "search in archive {index}");
            }
        }
        lacking
    }

    pub async fn stored_rows(&self) -> Vec<StoredRow> {
        let mut all = Vec::new();
        for database in [NAMES[1], NAMES[2]] {
            all.extend(stored_rows(&self.server, database).await);
        }
        all
    }

    fn archive_of(&self, row: &StoredRow) -> Option<&Archive> {
        self.model.archives.iter().find(|a| a.id.0 == row.owner)
    }

    /// The names of the archive databases that have a problem.
    async fn unusable(&self) -> Vec<String> {
        let all = self.databases().check().await.unwrap().into_iter();
        all.filter(|status| status.problem.is_some())
            .map(|status| status.name)
            .collect()
    }

    /// Once the mover has no work, losses are reported, and erasures and retractions have reached even the rows that wait.
    pub async fn check_at_rest(&mut self) {
        let lacking = self.check_reads().await;
        let unusable = self.unusable().await;
        assert_eq!(
            lacking.is_empty(),
            unusable.is_empty(),
            "{lacking:?} lack messages, and {unusable:?} report it"
        );
        self.model.may_lack_rows = !lacking.is_empty();
        let erased = self.model.archives.iter().filter(|a| a.is_erased);
        let erased: Vec<&str> = erased.map(|archive| archive.address.as_str()).collect();
        for row in self.stored_rows().await {
            let Some(archive) = self.archive_of(&row) else {
                continue;
            };
            assert!(!archive.is_erased, "an erased account has a row: {row:?}");
            // A database that lacks messages is not emptied any further, and the rows already copied from it get no updates.
            if unusable.is_empty() {
                let is_by_erased = archive.is_room && erased.contains(&row.peer.as_str());
                assert!(
                    !is_by_erased,
                    "a room has a message of an erased account: {row:?}"
                );
                let known = archive.messages.get(&row.pos);
                let is_retracted = known.is_some_and(|message| message.is_retracted);
                assert!(
                    !(is_retracted && row.has_text),
                    "a retracted message is stored: {row:?}"
                );
            }
        }
    }

    /// After the grace time, and after any loss is accepted, archive databases have only rows that the main database serves.
    pub async fn check_final_state(&mut self) {
        self.run_mover(Duration::ZERO, usize::MAX).await;
        let lacking = self.check_reads().await;
        for name in self.unusable().await {
            self.log_event(format!("accept the loss in {name}"));
            assert!(self.databases().accept_loss(&name).await.unwrap() > Some(0));
        }
        for index in lacking {
            self.adopt_remaining_rows(index).await;
        }
        // Twice, because rows cannot move to a database until an earlier copy of them has been deleted from it.
        for _ in 0..2 {
            self.run_mover(Duration::ZERO, usize::MAX).await;
        }
        assert!(!self.model.may_lack_rows, "a loss cannot be accepted");
        for row in self.stored_rows().await {
            let known = self
                .archive_of(&row)
                .and_then(|archive| archive.messages.get(&row.pos));
            assert!(
                known.is_some_and(|message| !message.is_deleted),
                "{row:?} stays in {}",
                row.database
            );
        }
    }

    /// Reduces the model to what an archive has after its loss was accepted. That can include messages that were unknown.
    async fn adopt_remaining_rows(&mut self, index: usize) {
        let mut archive = self.model.archives[index].clone();
        let (rows, is_complete) = self.read(&archive).await;
        assert!(is_complete, "archive {index} is still refused");
        archive
            .messages
            .retain(|pos, message| message.is_deleted || rows.iter().any(|row| row.pos.0 == *pos));
        for row in &rows {
            let sent = &self.sent[&(archive.id.0, row.pos.0)];
            archive
                .messages
                .entry(row.pos.0)
                .or_insert_with(|| sent.clone());
            self.check_row(&archive, row);
        }
        self.model.archives[index] = archive;
    }
}

//! Searches all rows of a sender for the versions of a retracted message, while the room goes on.
//!
//! The room's task reads only some thousand rows around the named one. If that may not be enough, the request leaves the task, and
//! returns to its queue with the result. The task then checks it again, brings the result up to date, and commits once. So later
//! messages can overtake such a retraction, and it counts as handled only after that commit.

use eider_base::errors::storage_error;
use eider_base::tasks;
use eider_core::messages::versions::{Reach, Search};
use eider_core::messages::writer::Stored;
use eider_storage::{AccountId, ArchivedRow};
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::BareJid;
use tokio::sync::oneshot;

use crate::moderation::Retraction;
use crate::service::Shared;
use crate::task::{Job, Task, Work};

impl Task {
    /// `row` has the version that the retraction names.
    pub(crate) fn search_distant_versions(
        &self,
        mut retraction: Retraction,
        room: AccountId,
        row: ArchivedRow,
        done: Option<oneshot::Sender<Stored>>,
    ) {
        let (shared, jid) = (self.shared.clone(), self.jid.clone());
        tasks::spawn(async move {
            match search_in_turn(&shared, &retraction.input.from.bare, room, &row).await {
                Ok(search) => {
                    retraction.search = Some(search);
                    let work = Work::Retract(Box::new(retraction));
                    shared.enqueue(&jid, Job { work, done }).await;
                }
                Err(error) => {
                    shared.answer(&retraction.input, Err(error));
                    if let Some(done) = done {
                        let _ = done.send(Ok(None));
                    }
                }
            }
        });
    }
}

async fn search_in_turn(
    shared: &Shared,
    requester: &BareJid,
    room: AccountId,
    row: &ArchivedRow,
) -> Result<Search, StanzaError> {
    let line = shared.turns.searches_of(requester);
    let _place = line.enter().await?;
    let search = Search::run(&*shared.storage, room, row, Reach::Whole).await;
    search.map_err(|error| storage_error(&error))
}

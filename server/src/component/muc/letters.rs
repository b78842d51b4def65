//! What a room writes to accounts, whether they are inside or not: private messages, invitations, news of affiliations. The room
//! goes on while these are stored.

use std::collections::VecDeque;
use std::sync::Arc;

use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::stanza::error_reply;
use futures_util::future::join_all;
use tokio::sync::{mpsc, oneshot};

use super::here;
use super::room::{Effect, Letter};
use super::service::Shared;
use super::task::{COMMITTING_MAX, Task};
use crate::account::writer::Stored;

/// Letters that share a commit, and who waits for them.
pub struct Post {
    letters: Vec<Letter>,
    done: Option<oneshot::Sender<Stored>>,
}

impl Task {
    /// Posts a letter and those that follow it, behind all that were posted before.
    pub(super) fn post_all(
        &mut self,
        first: Letter,
        queue: &mut VecDeque<Effect>,
        done: Option<oneshot::Sender<Stored>>,
    ) {
        let mut letters = vec![first];
        while letters.len() < COMMITTING_MAX
            && let Some(Effect::Post(next)) =
                queue.pop_front_if(|next| matches!(next, Effect::Post(_)))
        {
            letters.push(*next);
        }
        // A panic has ended the last one.
        self.postman.take_if(|way| way.is_closed());
        let way = self.postman.get_or_insert_with(|| {
            let (way, posts) = mpsc::unbounded_channel();
            self.shared.tasks.spawn(carry(self.shared.clone(), posts));
            way
        });
        // It ends with the room's task. Each sender's session bounds what waits of it.
        let _ = way.send(Post { letters, done });
    }
}

async fn carry(shared: Arc<Shared>, mut posts: mpsc::UnboundedReceiver<Post>) {
    while let Some(Post { letters, done }) = posts.recv().await {
        join_all(letters.into_iter().map(|letter| post(&shared, letter))).await;
        if let Some(done) = done {
            let _ = done.send(Ok(0));
        }
    }
}

/// Posts a message; who asked for it is told where nobody gets it.
async fn post(shared: &Shared, letter: Letter) {
    let posted = shared.post.send(&letter.stanza, &letter.to).await;
    let Err(error) = posted else {
        for copy in &letter.copies {
            let _ = here::send(copy, letter.stanza.clone());
        }
        let kept = letter
            .own
            .filter(|own| !own.rows.is_empty() || own.carbons.sent);
        if let Some(own) = kept {
            shared.post.keep_own(*own).await;
        }
        return;
    };
    let Some(by) = &letter.by else {
        return;
    };
    let is_invitation = letter.own.is_none();
    let is_nobody = error.condition == StanzaCondition::ServiceUnavailable;
    // §7.8.2.
    let error = if is_invitation && is_nobody {
        StanzaError::new(StanzaCondition::ItemNotFound)
    } else {
        error
    };
    if let Some(reply) = error_reply(&by.stanza, &error) {
        here::answer(&by.from, reply);
    }
}

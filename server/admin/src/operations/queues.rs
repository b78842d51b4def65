//! Reports the work that waits in a member's queues, for `eider check`.

use std::time::Duration;

use eider_base::waiting::{self, Queue};
use eider_config::Config;
use eider_core::sessions::Sessions;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Context, Declaration, Entry, Operation, Placement};
use crate::protocol::Failure;

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<QueueList>()];

inputs! {
    /// Lists a member's longest wait and last refusal for each kind of queue.
    pub struct QueueList {
        /// The id of the cluster member; by default, the one that receives the request.
        pub member: Option<String>,
    }
}

/// The state of one kind of queue.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct QueueInfo {
    /// The start of the longest current wait.
    pub oldest: Option<QueueEvent>,
    /// The last refusal because of an overload.
    pub refused: Option<QueueEvent>,
}

/// Something that has happened in one queue.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct QueueEvent {
    /// The room, account, hook or source that has the queue, as a phrase for people.
    pub owner: String,
    /// How long ago it happened.
    pub seconds: u64,
}

impl QueueEvent {
    fn new(queue: Queue, name: &str, age: Duration) -> QueueEvent {
        QueueEvent {
            owner: format!("{} {name}", queue.owner()),
            seconds: age.as_secs(),
        }
    }
}

impl Operation for QueueList {
    type Output = Vec<QueueInfo>;
    const DECLARATION: Declaration = Declaration::reads("server", "queue-list")
        .on(Placement::Member)
        .control_socket_only();

    fn place(&self, _: &Config) -> Option<&str> {
        self.member.as_deref()
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let live = context.member(self.member.as_deref())?;
        let info = |queue| QueueInfo {
            oldest: oldest(queue, &live.accounts.sessions),
            refused: waiting::overloads(queue)
                .map(|last| QueueEvent::new(queue, &last.last_name, last.last_at.elapsed())),
        };
        Ok(Queue::ALL.map(info).into())
    }
}

fn oldest(queue: Queue, sessions: &Sessions) -> Option<QueueEvent> {
    if queue != Queue::Session {
        let (name, age) = waiting::oldest(queue)?;
        return Some(QueueEvent::new(queue, &name, age));
    }

    let wait = sessions.longest_inbox_wait()?;
    let name = match wait.recipient {
        Some(to) => format!("{}, with a stanza for {}", wait.account, to.bare_str()),
        None => wait.account.to_string(),
    };
    Some(QueueEvent::new(queue, &name, wait.age))
}

//! The three kinds of target to which a hook's events are sent.

use std::time::Duration;

use bytes::Bytes;
use eider_storage::HookEvent;
use tokio_util::sync::CancellationToken;

use super::chat_messages::Copies;
use super::program::Program;
use super::webhook::Webhook;
use super::{Definition, Shared};

const BACKOFF_FIRST: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// A target is considered hung if an answer is this much later than the hook's timeout.
pub(super) const HANG_MARGIN: Duration = Duration::from_secs(10);

/// Why a call has no answer.
pub(super) enum CallError {
    /// The target has failed, or has stopped answering.
    Failed(String),
    /// The target works, but has no capacity for this call now.
    Busy(String),
}

impl From<String> for CallError {
    fn from(reason: String) -> CallError {
        CallError::Failed(reason)
    }
}

pub(super) enum Target {
    Url(Box<Webhook>),
    Program(Program),
    Jid(Copies),
    /// Every call fails for this reason.
    Unusable(String),
}

impl Target {
    /// Prepares a hook's target. A program runs until `stop` is cancelled.
    pub(super) fn start(
        shared: &Shared,
        definition: &Definition,
        stop: &CancellationToken,
    ) -> Target {
        let Definition { hook, limits, .. } = definition;
        let target = match (&hook.url, &hook.jid) {
            (Some(url), _) => {
                let networks = limits.as_ref().map(|limits| limits.networks.as_slice());
                Webhook::new(url, hook.key(), networks)
                    .map(|webhook| Target::Url(Box::new(webhook)))
            }
            (None, Some(_)) if limits.as_ref().is_some_and(|limits| !limits.allow_jids) => {
                Err("hook_api.allow_jids is off".to_owned())
            }
            (None, Some(jid)) => Copies::new(shared, jid, hook.hosts.first()).map(Target::Jid),
            (None, None) => Ok(Target::Program(Program::start(hook, stop))),
        };
        target.unwrap_or_else(Target::Unusable)
    }

    /// Sends an event, and returns the answer if the target has accepted it. The caller sets the timeout.
    pub(super) async fn call(&self, event: &HookEvent) -> Result<Bytes, CallError> {
        match self {
            Target::Url(webhook) => webhook.call(event).await,
            Target::Program(program) => program.call(event).await,
            Target::Jid(copies) => Ok(copies.send(event).await.map(|()| Bytes::new())?),
            Target::Unusable(reason) => Err(reason.clone().into()),
        }
    }

    /// Why a call would fail now, if that is known without making one.
    pub(super) fn problem(&self) -> Option<String> {
        match self {
            Target::Program(program) => program.problem(),
            Target::Unusable(reason) => Some(reason.clone()),
            Target::Url(_) | Target::Jid(_) => None,
        }
    }
}

/// The pause after consecutive failures, which doubles each time up to a limit.
#[derive(Default)]
pub(super) struct Backoff(Option<Duration>);

impl Backoff {
    pub(super) async fn wait(&mut self) {
        tokio::time::sleep(self.next_pause()).await;
    }

    pub(super) fn next_pause(&mut self) -> Duration {
        let pause = self
            .0
            .map_or(BACKOFF_FIRST, |last| (last * 2).min(BACKOFF_MAX));
        self.0 = Some(pause);
        pause
    }

    /// Starts again with the shortest pause.
    pub(super) fn reset(&mut self) {
        self.0 = None;
    }
}

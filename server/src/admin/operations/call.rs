//! Runs an operation inside the server, and returns its typed result.

use std::sync::Arc;

use tokio::sync::mpsc;

use super::{Caller, Operation, Request};
use crate::admin::commands::Commands;
use crate::admin::protocol::{Failure, FailureKind, Reply};

impl Commands {
    /// Like [`Commands::run`], but returns the result. `on_reply` gets the progress reports and events.
    ///
    /// # Errors
    /// Why it was not done.
    pub async fn call<O: Operation>(
        self: &Arc<Self>,
        caller: Caller,
        operation: O,
        mut on_reply: impl FnMut(Reply) + Send,
    ) -> Result<O::Output, Failure> {
        let (sender, mut replies) = mpsc::channel(4);
        // The sender is dropped with this future, which ends the loop below.
        let work = async move { self.run(caller, Request::new(operation), &sender).await };
        let read = async {
            let mut last = Err(Failure::new(
                FailureKind::Failed,
                "the request got no reply",
            ));
            while let Some(reply) = replies.recv().await {
                match reply {
                    Reply::Done { result } => last = Ok(result),
                    Reply::Failed { failure } => last = Err(failure),
                    reply => on_reply(reply),
                }
            }
            last
        };
        let ((), last) = tokio::join!(work, read);
        serde_json::from_value(last?).map_err(|e| Failure::new(FailureKind::Failed, e.to_string()))
    }
}

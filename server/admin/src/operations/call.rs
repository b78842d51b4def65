//! Runs an operation inside the server, and returns its typed result.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::mpsc;

use super::{Caller, Operation, Request};
use crate::commands::Commands;
use crate::protocol::{Failure, FailureKind, Reply};

impl Commands {
    /// Like [`Commands::run`], but returns the result. `on_reply` gets the progress reports and events.
    ///
    /// # Errors
    /// If the operation is refused or fails.
    pub async fn call<O: Operation>(
        self: &Arc<Self>,
        caller: Caller,
        operation: O,
        on_reply: impl FnMut(Reply) + Send,
    ) -> Result<O::Output, Failure> {
        let result = self.call_json(caller, Request::new(operation), Box::new(on_reply));
        parse_output(result.await)
    }

    /// The part of [`Commands::call`] that is compiled only once, instead of for each operation.
    pub fn call_json<'a>(
        self: &'a Arc<Self>,
        caller: Caller,
        request: Request,
        mut on_reply: Box<dyn FnMut(Reply) + Send + 'a>,
    ) -> BoxFuture<'a, Result<Value, Failure>> {
        let (sender, mut replies) = mpsc::channel(4);
        // The sender is dropped with this future, which ends the loop below.
        let work = async move { self.run(caller, request, &sender).await };
        let read = async move {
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
        Box::pin(async move {
            let ((), last) = tokio::join!(work, read);
            last
        })
    }
}

/// Converts the result of [`Commands::call_json`] to the operation's output type.
///
/// # Errors
/// If the operation failed, or its result does not match the type.
pub fn parse_output<T: DeserializeOwned>(result: Result<Value, Failure>) -> Result<T, Failure> {
    serde_json::from_value(result?).map_err(invalid_output)
}

fn invalid_output(error: serde_json::Error) -> Failure {
    Failure::new(FailureKind::Failed, error.to_string())
}

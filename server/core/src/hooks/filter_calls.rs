//! Calls a filter, and tells one that is busy from one that has stopped answering.
//!
//! A call takes one of the hook's `concurrent_calls` places, and its timeout starts there (`clocks.rs`). Only silence for a whole
//! timeout, or an error, is a failure. Everything else that keeps a call from its answer is overload, to which `on_failure` does
//! not apply.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eider_base::tasks;
use eider_base::waiting::{self, Place, Queue};
use eider_config::HookFallback;
use eider_storage::HookEvent;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::Running;
use super::breaker::{Breaker, Call};
use super::target::{CallError, HANG_MARGIN};

/// How often a call that has timed out is examined again.
const LATE_INTERVAL: Duration = Duration::from_millis(250);

type Answer = Result<Bytes, CallError>;

impl Running {
    /// Whether an action is allowed if this filter fails.
    pub(super) fn is_optional(&self) -> bool {
        self.definition.hook.on_failure == Some(HookFallback::Allow)
    }

    /// Waits for a place, and asks the filter.
    pub(super) fn call_filter<'a>(
        self: &'a Arc<Self>,
        event: &'a HookEvent,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            if let Some(problem) = self.pause_reason() {
                return Err(problem.into());
            }
            let (place, call) = self.enter().await?;
            if call == Call::Skip {
                return Err(self.no_answer().into());
            }

            // In its own task, because the filter goes on working if the sender leaves.
            let (reply, answer) = oneshot::channel();
            tasks::spawn(self.clone().run_call(event.clone(), place, reply));
            let answer = match call {
                Call::Trial(wait) if self.is_optional() => {
                    timeout(wait, answer).await.ok().and_then(Result::ok)
                }
                _ => answer.await.ok(),
            };
            answer.unwrap_or_else(|| Err(self.no_answer().into()))
        })
    }

    /// Waits for a place, but not while the filter hangs. A trial needs none, because unanswered calls may have them all.
    async fn enter(&self) -> Result<(Option<Place>, Call), CallError> {
        let mut breaker = self.breaker.subscribe();
        loop {
            let hangs = async { breaker.wait_for(Breaker::is_open).await.is_ok() };
            let place = tokio::select! {
                biased;
                place = self.filter_places.enter() => {
                    Some(place.map_err(|overloaded| CallError::Busy(overloaded.to_string()))?)
                }
                _ = hangs => None,
            };
            if place.is_some() && !self.is_optional() {
                return Ok((place, Call::Normal));
            }

            let mut call = Call::Skip;
            self.update_breaker(|breaker| call = breaker.next_call(Instant::now()));
            // Otherwise the filter has answered again in this moment.
            if place.is_some() || call != Call::Normal {
                return Ok((place, call));
            }
        }
    }

    async fn run_call(
        self: Arc<Self>,
        event: HookEvent,
        _place: Option<Place>,
        reply: oneshot::Sender<Answer>,
    ) {
        let clock = self.clocks.start();
        let mut call = pin!(self.target.call(&event));
        let answer = match clock.time(self.timeout(), &mut call).await {
            Some(answer) => {
                self.update_breaker(Breaker::on_answer);
                answer
            }
            None if clock.is_overtaken() => Err(CallError::Busy(self.no_answer())),
            None => {
                self.update_breaker(Breaker::on_timeout);
                let _ = reply.send(Err(self.no_answer().into()));

                // The filter may still have this call in its queue, so it keeps its place. Otherwise new calls would pile up
                // behind those that nobody waits for, and time out too.
                while !clock.is_overtaken() && clock.elapsed() < self.timeout() + HANG_MARGIN {
                    let next = clock.elapsed() + LATE_INTERVAL;
                    if clock.time(next, &mut call).await.is_some() {
                        return self.update_breaker(Breaker::on_answer);
                    }
                }
                return;
            }
        };
        if matches!(answer, Err(CallError::Busy(_))) {
            waiting::overloaded(Queue::Hook, &self.definition.hook.name);
        }
        let _ = reply.send(answer);
    }

    /// Changes the breaker, and wakes those who wait for a place if that opens it.
    fn update_breaker(&self, change: impl FnOnce(&mut Breaker)) {
        self.breaker.send_if_modified(|breaker| {
            let was_open = breaker.is_open();
            change(breaker);
            breaker.is_open() && !was_open
        });
    }
}

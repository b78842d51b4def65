//! The changes of a form that needs several operations. All are checked before the first runs, so a refused form changes nothing.

use eider_admin::operations::{Operation, Request};
use eider_admin::protocol::Failure;

use crate::visit::Visit;

/// Build it from the differences to the current state, so that a form that is sent again after an interruption does the rest.
#[derive(Default)]
pub(super) struct Plan(Vec<Request>);

impl Plan {
    /// An operation that can follow another must implement [`Operation::check`], if it can refuse its arguments.
    pub(super) fn add(&mut self, operation: impl Operation) {
        self.0.push(Request::new(operation));
    }

    /// Checks all changes, for a form that makes another one before them.
    pub(super) async fn check(self, visit: &Visit) -> Result<CheckedPlan, Failure> {
        let mut checked = Vec::new();
        for request in self.0 {
            checked.push(visit.check(request).await?);
        }
        Ok(CheckedPlan(checked))
    }

    pub(super) async fn run(mut self, visit: &Visit) -> Result<(), Failure> {
        if self.0.is_empty() {
            return Ok(());
        }
        // The first operation checks itself, and so its refusal gets into the audit log.
        let first = self.0.remove(0);
        let rest = self.check(visit).await?;
        visit.run(first).await?;
        rest.run(visit).await
    }
}

pub(super) struct CheckedPlan(Vec<Request>);

impl CheckedPlan {
    pub(super) async fn run(self, visit: &Visit) -> Result<(), Failure> {
        for request in self.0 {
            visit.run(request).await?;
        }
        Ok(())
    }
}

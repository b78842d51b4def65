//! Notices a source that answers, but whose users all fail for a reason that no probe can see, such as an unknown format of
//! password hashes. `eider check` reports that.

use std::fmt::Display;

use parking_lot::Mutex;

use crate::Fault;

/// `Ok` once any user could log in. Until then, the last user's problem.
#[derive(Default)]
pub(crate) struct Usability(Mutex<Option<Result<(), Fault>>>);

impl Usability {
    pub(crate) fn record<T, E: Display>(&self, user: &Result<T, E>) {
        let mut state = self.0.lock();
        if *state != Some(Ok(())) {
            *state = Some(user.as_ref().map(|_| ()).map_err(Fault::new));
        }
    }

    pub(crate) fn problem(&self) -> Option<Fault> {
        let reason = self.0.lock().clone()?.err()?;
        Some(Fault(format!(
            "none of the users seen so far can log in: {reason}"
        )))
    }
}

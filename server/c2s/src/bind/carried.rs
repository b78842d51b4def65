//! Passes a stream that has come from another home to its session. If that home has failed, the login is checked first.

use std::time::Duration;

use eider_core::account::sourced::revocation::check_tokens_since;
use eider_core::sessions::control::Resume;
use eider_net::stream::{LoginProof, MovedSession};
use eider_storage::Timestamp;
use tokio::time::timeout;

use super::{Binding, Outcome};
use crate::session::SessionParts;

/// Shorter than the time that a moved stream has for reaching its session, whose end would cause a stream error.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

impl Binding {
    /// If the stream cannot continue, it is closed silently. The client then reacts as to a network failure.
    pub(super) async fn continue_session(&mut self, moved: MovedSession) -> Outcome {
        let id = moved.session.clone();
        if let Some(continuation) = moved.after_failure() {
            let account = self.identity.account.as_str();
            let check = is_still_valid(&self.parts, &id, account, &continuation.login);
            if timeout(CHECK_TIMEOUT, check).await != Ok(true) {
                return Outcome::Unfinished;
            }
        }
        self.pass_to_session(&id, Resume::Carried(moved))
            .unwrap_or(Outcome::Unfinished)
    }
}

/// Whether the client could log in again and resume the session `id`. The failed home may have stored a change of the account
/// without closing its sessions. A later change closes the restored session.
async fn is_still_valid(parts: &SessionParts, id: &str, account: &str, proof: &LoginProof) -> bool {
    let Some(session) = parts.resumables.find(id, account) else {
        return false;
    };
    let Some(login) = parts.login_reads.read(session.bare.clone()).await else {
        return false;
    };
    let storage = &*parts.storage;
    if session.account != Some(login.id) || !proof.is_valid(&login, storage).await {
        return false;
    }

    let config = parts.config.borrow().clone();
    let began = Timestamp::from_system(session.since);
    let revoked = check_tokens_since(storage, &config, &session.bare, began).await;
    revoked.is_none()
}

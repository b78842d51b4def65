//! Runs operations for an ad-hoc command, and reads the fields that several commands share.

use std::sync::Arc;
use std::time::Duration;

use eider_xep::Request;
use eider_xep::commands::Outcome;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::data_forms::Form;
use parking_lot::Mutex;

use super::ACCOUNTS;
use crate::address;
use crate::commands::{Answers, Commands};
use crate::operations::{Caller, Operation};
use crate::protocol::{Failure, FailureKind, Reply};
use crate::socket::Starting;

/// How long a command waits for startup to complete. The listeners open a moment before operations become available.
const STARTUP_WAIT: Duration = Duration::from_secs(3);

/// Runs operations on behalf of one caller.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) commands: Arc<Commands>,
    caller: Caller,
    /// The cluster members that did not answer one of the operations.
    silent: Arc<Mutex<Vec<String>>>,
}

fn try_later(text: &str) -> Outcome {
    let error = StanzaError::new(StanzaCondition::ResourceConstraint).kind(ErrorType::Wait);
    Outcome::Refused(error.text(text.to_owned()))
}

/// Maps a failure to the errors of XEP-0133 §5.
impl From<Failure> for Outcome {
    fn from(failure: Failure) -> Self {
        if let Some(error) = failure.stanza_error {
            return Outcome::Refused(*error);
        }
        let condition = match failure.kind {
            FailureKind::Exists => StanzaCondition::Conflict,
            FailureKind::NotFound => StanzaCondition::ItemNotFound,
            FailureKind::Forbidden => StanzaCondition::Forbidden,
            FailureKind::Database => {
                // Log the details instead of sending them: the administrator of one host must not see the server's infrastructure.
                tracing::warn!(
                    error = failure.what,
                    "an ad-hoc command failed because of a database error"
                );
                return try_later(
                    "the database failed; the command may or may not have taken effect",
                );
            }
            _ => return Outcome::Failed(failure.what),
        };
        Outcome::Refused(StanzaError::new(condition).text(failure.what))
    }
}

impl Client {
    /// Creates a client for `caller`. Refuses with a temporary error while the server is starting or stopping.
    pub(super) async fn connect(mut answers: Starting, caller: Caller) -> Result<Self, Outcome> {
        // This receiver has seen no change yet, so `changed` returns at once if startup has completed. Waiting for later changes
        // could only delay a shutdown.
        let _ = tokio::time::timeout(STARTUP_WAIT, answers.changed()).await;
        let current = answers.borrow().clone();
        let Answers::Everything(commands) = current else {
            return Err(try_later("the server is starting or stopping"));
        };
        Ok(Self {
            commands,
            caller,
            silent: Arc::default(),
        })
    }

    /// Runs an operation, and remembers the cluster members that did not answer it.
    pub(super) async fn call<O: Operation>(&self, operation: O) -> Result<O::Output, Failure> {
        let note = |reply| {
            if let Reply::Progress { silent, .. } = reply {
                self.silent.lock().extend(silent);
            }
        };
        self.commands
            .call(self.caller.clone(), operation, note)
            .await
    }

    /// A sentence about the members that did not answer, if there were any.
    pub(super) fn warning(&self) -> Option<String> {
        let mut silent = self.silent.lock().clone();
        silent.sort();
        silent.dedup();
        let names = silent.join(", ");
        (!silent.is_empty()).then(|| format!("These cluster members did not answer: {names}."))
    }
}

/// A submitted form, and the client that runs its operations.
pub(super) struct Submission<'a> {
    pub(super) client: Client,
    pub(super) request: &'a Request,
    pub(super) form: &'a Form,
}

impl Submission<'_> {
    /// The host to which the command was sent.
    pub(super) fn host(&self) -> String {
        self.request.to.domain().to_owned()
    }

    pub(super) fn values(&self, var: &str) -> &[String] {
        match self.form.field(var) {
            Some(field) => field.values.as_slice(),
            None => &[],
        }
    }

    /// The lines of a `text-multi` field as one text.
    pub(super) fn text(&self, var: &str) -> String {
        self.values(var).join("\n")
    }

    /// Parses the address of a user of the host.
    pub(super) fn user(&self, text: &str) -> Result<Jid, Outcome> {
        let host = self.request.to.domain();
        let jid = address::parse(text);
        jid.filter(|jid| jid.localpart().is_some() && jid.domain() == host)
            .ok_or_else(|| Outcome::Failed(format!("{text} is not an account on {host}")))
    }

    /// The bare JID in a field that must name exactly one account.
    pub(super) fn account(&self, var: &str) -> Result<String, Outcome> {
        match self.values(var) {
            // Only a `jid-multi` field can have several values; in others, they are ignored.
            [text, rest @ ..] if rest.is_empty() || var != ACCOUNTS => {
                Ok(self.user(text)?.bare_str().to_owned())
            }
            _ => Err(Outcome::Failed("enter exactly one account".to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use eider_base::errors::storage_error;
    use eider_storage::Error;

    use super::*;

    #[test]
    fn database_errors_have_the_conditions_of_any_other_request() {
        for error in [
            Error::Unavailable("gone".into()),
            Error::Unknown("commit".into()),
        ] {
            let expected = storage_error(&error);
            let outcome = Outcome::from(Failure::from(error));
            assert!(matches!(outcome, Outcome::Refused(found) if found == expected));
        }
    }
}

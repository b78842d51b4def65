//! Converts internal errors into stanza errors for clients, and into messages for operators that include the chain of causes.

use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};

/// The text for `resource-constraint` if the change may have been stored despite the error.
pub const UNKNOWN: &str =
    "it is not known whether the request took effect: check before repeating it";

/// The text of [`unconfirmed`].
const UNCONFIRMED: &str =
    "the server could not confirm this: it may have arrived, so check before sending it again";

/// The error for a stanza that was passed to another member, which has not confirmed it.
pub fn unconfirmed() -> StanzaError {
    StanzaError::new(StanzaCondition::ResourceConstraint)
        .kind(ErrorType::Wait)
        .text(UNCONFIRMED)
}

/// The error for a stanza that a host's `isolated`, `blocklist` or `allowlist` option stops.
pub fn separated() -> StanzaError {
    StanzaError::new(StanzaCondition::NotAllowed)
        .text("the server does not allow communication between these addresses")
}

/// The error for a request that storage could not serve: `resource-constraint`, try again.
pub fn storage_error(error: &eider_storage::Error) -> StanzaError {
    match error {
        eider_storage::Error::Conflict(_) => StanzaError::new(StanzaCondition::Conflict),
        eider_storage::Error::Full(_) => StanzaError::new(StanzaCondition::ResourceConstraint),
        eider_storage::Error::TooLong(_) => {
            StanzaError::new(StanzaCondition::NotAcceptable).text(error.to_string())
        }
        eider_storage::Error::Unavailable(_) => {
            StanzaError::new(StanzaCondition::ResourceConstraint).kind(ErrorType::Wait)
        }
        eider_storage::Error::Unknown(_) => StanzaError::new(StanzaCondition::ResourceConstraint)
            .kind(ErrorType::Wait)
            .text(UNKNOWN),
        error => {
            tracing::error!(%error, "a request failed because of a database error");
            StanzaError::new(StanzaCondition::InternalServerError)
        }
    }
}

/// Whether the stanza may have taken effect despite this error.
///
/// Only the text distinguishes these errors from a certain failure. Other members send the texts too, so they must not change.
pub fn may_have_taken_effect(error: &StanzaError) -> bool {
    *error == unconfirmed() || error.to_string().contains(UNKNOWN)
}

/// Formats an error with its chain of causes, the root cause last.
pub fn causes(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        text = format!("{text}: {cause}");
        next = cause.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_uncertain_failure_may_have_taken_effect() {
        use eider_storage::Error;
        let unknown = storage_error(&Error::Unknown("commit".into()));
        let unavailable = storage_error(&Error::Unavailable("gone".into()));
        assert!(may_have_taken_effect(&unconfirmed()));
        assert!(may_have_taken_effect(&unknown));
        assert!(!may_have_taken_effect(&unavailable));
    }

    #[test]
    fn an_unknown_commit_outcome_is_reported_as_unknown() {
        use eider_storage::Error;
        let reply = storage_error(&Error::Unknown("commit".into()));
        assert_eq!(reply.text.as_deref(), Some(UNKNOWN));
        assert_eq!(storage_error(&Error::Unavailable("gone".into())).text, None);
    }
}

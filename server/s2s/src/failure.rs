//! The reasons why a remote server cannot be reached, each with its stanza error, its metric label and advice for the operator.

use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError, StreamCondition};

use crate::channel::StreamEnd;
use crate::resolve::{NOT_PUBLIC, NotFound};

/// Precedes a reason that the remote server gave, in the text of a failure.
pub const REMOTE_ERROR: &str = "the remote server reported an error";

/// The step at which reaching a remote server failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A rule of ours forbids it.
    Rule,
    /// DNS reports that the domain has no server.
    NoDomain,
    /// The DNS lookup failed, or gave no usable server.
    Dns,
    /// The TCP connection failed.
    Connection,
    /// TLS is not offered, or its handshake failed.
    Tls,
    /// The remote certificate is not valid for the domain.
    Certificate,
    /// The remote server rejected our authentication.
    AuthRejected,
    /// The attempt timed out.
    Timeout,
    /// The remote server closed the stream with an error.
    Refusal,
    /// The stream has ended otherwise.
    Stream,
    /// The remote server cannot connect back to this one.
    ReverseConnection,
}

impl Cause {
    /// The metric label.
    pub fn as_str(self) -> &'static str {
        match self {
            Cause::Rule => "rule",
            Cause::NoDomain => "no-domain",
            Cause::Dns => "dns",
            Cause::Connection => "connection",
            Cause::Tls => "tls",
            Cause::Certificate => "certificate",
            Cause::AuthRejected => "not-believed",
            Cause::Timeout => "silence",
            Cause::Refusal => "refusal",
            Cause::Stream => "stream",
            Cause::ReverseConnection => "way-back",
        }
    }

    /// What an operator can do.
    pub fn remedy(self) -> &'static str {
        match self {
            Cause::Rule => "change [[federation.rules]], then run: eider reload",
            Cause::NoDomain => {
                "check the spelling; if the server is not in DNS, set its address in [[federation.domains]]"
            }
            Cause::Dns => {
                "check /etc/resolv.conf, or set the server's address in [[federation.domains]]"
            }
            Cause::Connection | Cause::Timeout => {
                "check that no firewall blocks outgoing connections to that port; otherwise the remote server is \
                 down: contact its operator"
            }
            Cause::Tls => {
                "contact its operator; if it only supports an older TLS version, lower min_version in [[federation.rules]]"
            }
            Cause::Certificate => {
                "ask its operator for a valid certificate; add its private CA to federation.ca_file, or skip the check \
                 with authentication = \"unproven-dialback\" in [[federation.rules]]"
            }
            Cause::AuthRejected | Cause::ReverseConnection => {
                "run eider check to test this server's certificate, SRV records and port 5269"
            }
            Cause::Refusal | Cause::Stream => {
                "send this error to the operator of the remote server"
            }
        }
    }
}

/// Why a remote domain is unreachable, as reported to senders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The step that failed.
    pub cause: Cause,
    /// A human-readable description.
    pub text: String,
}

impl Failure {
    pub fn new(cause: Cause, text: impl ToString) -> Failure {
        Failure {
            cause,
            text: text.to_string(),
        }
    }

    /// Advice for the operator: that of the cause, unless the text shows a more specific reason.
    pub fn remedy(&self) -> &'static str {
        // Checked first, because a remote Eider's reason can contain `NOT_PUBLIC` too.
        if self.text.contains(REMOTE_ERROR) {
            "this reason comes from the remote server, so any option that it names is set by that server's operator; \
             run eider check to test this server's certificate, SRV records and port 5269"
        } else if self.text.contains(NOT_PUBLIC) {
            "add the address to federation.networks, or set it in [[federation.domains]], then run: eider reload"
        } else if self.cause == Cause::Refusal
            && self.text.contains(StreamCondition::NotAuthorized.as_str())
        {
            "if the remote server has no dialback, it may insist on a certificate for client authentication, which Let's \
             Encrypt no longer issues: ask its operator to enable dialback (mod_s2s_dialback in ejabberd); also run eider check"
        } else {
            self.cause.remedy()
        }
    }

    /// Whether the failure is permanent, so that a retry is pointless.
    pub fn is_final(&self) -> bool {
        matches!(self.cause, Cause::Rule | Cause::NoDomain)
    }

    /// The error for the sender of a stanza.
    pub fn to_error(&self) -> StanzaError {
        let error = match self.cause {
            Cause::Rule => StanzaError::new(StanzaCondition::NotAllowed),
            Cause::NoDomain => StanzaError::new(StanzaCondition::RemoteServerNotFound),
            _ => StanzaError::new(StanzaCondition::RemoteServerTimeout).kind(ErrorType::Wait),
        };
        error.text(self.text.clone())
    }

    /// Converts a failed lookup or connection. `otherwise` is the cause if the failure is temporary.
    pub fn not_found(error: &NotFound, otherwise: Cause) -> Failure {
        match error {
            NotFound::Nothing(_) => Failure::new(Cause::NoDomain, error),
            NotFound::Unknown(_) => Failure::new(otherwise, error),
        }
    }
}

impl From<&StreamEnd> for Failure {
    fn from(end: &StreamEnd) -> Failure {
        let is_refusal = matches!(end, StreamEnd::PeerError(_))
            && !end.is_peer_error(StreamCondition::SystemShutdown);
        Failure::new(
            if is_refusal {
                Cause::Refusal
            } else {
                Cause::Stream
            },
            end,
        )
    }
}

impl From<StreamEnd> for Failure {
    fn from(end: StreamEnd) -> Failure {
        Failure::from(&end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_refuses_the_certificate_is_asked_for_dialback() {
        let remedy = |error: &str| Failure::from(StreamEnd::PeerError(error.to_owned())).remedy();
        assert!(remedy("not-authorized").contains("enable dialback"));
        assert!(!remedy("policy-violation").contains("dialback"));
    }
}

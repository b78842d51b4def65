//! The reasons why a remote server cannot be reached, each with its stanza error, its metric label and advice for the operator.

use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError, StreamCondition};

use super::channel::StreamEnd;
use super::resolve::{NOT_PUBLIC, NotFound};

/// Precedes a reason that the remote server gave, in the text of a failure.
pub const REMOTE_ERROR: &str = "the remote server reported an error";

/// Where the way ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A rule of ours forbids it.
    Rule,
    /// The DNS says that there is nothing.
    NoDomain,
    /// The DNS does not answer, or leads nowhere.
    Dns,
    /// Nobody takes the connection.
    Connection,
    /// There is no TLS with them.
    Tls,
    /// Their certificate proves nothing.
    Certificate,
    /// They do not believe that we are who we say.
    NotBelieved,
    /// They take too long.
    Silence,
    /// They have ended the stream with an error.
    Refusal,
    /// The stream has ended otherwise.
    Stream,
    /// They have no way to us.
    WayBack,
}

impl Cause {
    /// In the metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Cause::Rule => "rule",
            Cause::NoDomain => "no-domain",
            Cause::Dns => "dns",
            Cause::Connection => "connection",
            Cause::Tls => "tls",
            Cause::Certificate => "certificate",
            Cause::NotBelieved => "not-believed",
            Cause::Silence => "silence",
            Cause::Refusal => "refusal",
            Cause::Stream => "stream",
            Cause::WayBack => "way-back",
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
            Cause::Connection | Cause::Silence => {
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
            Cause::NotBelieved | Cause::WayBack => {
                "run eider check to test this server's certificate, SRV records and port 5269"
            }
            Cause::Refusal | Cause::Stream => {
                "send this error to the operator of the remote server"
            }
        }
    }
}

/// Why nothing can be sent there, as its senders are told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Where the way ends.
    pub cause: Cause,
    /// The same for people.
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
        } else {
            self.cause.remedy()
        }
    }

    /// Whether trying again is of no use.
    pub fn is_final(&self) -> bool {
        matches!(self.cause, Cause::Rule | Cause::NoDomain)
    }

    /// What the sender of a stanza is told.
    pub fn to_error(&self) -> StanzaError {
        let error = match self.cause {
            Cause::Rule => StanzaError::new(StanzaCondition::NotAllowed),
            Cause::NoDomain => StanzaError::new(StanzaCondition::RemoteServerNotFound),
            _ => StanzaError::new(StanzaCondition::RemoteServerTimeout).kind(ErrorType::Wait),
        };
        error.text(self.text.clone())
    }

    /// What a look for a server or its address has come to; `otherwise`: where that is not final.
    pub fn not_found(error: &NotFound, otherwise: Cause) -> Failure {
        match error {
            NotFound::Nothing(_) => Failure::new(Cause::NoDomain, error),
            NotFound::Unknown(_) => Failure::new(otherwise, error),
        }
    }
}

impl From<&StreamEnd> for Failure {
    fn from(end: &StreamEnd) -> Failure {
        let is_refusal =
            matches!(end, StreamEnd::Told(_)) && !end.is_told(StreamCondition::SystemShutdown);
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

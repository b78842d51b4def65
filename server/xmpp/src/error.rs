//! RFC 6120 §4.9 and §8.3: stream and stanza errors as enums

use std::borrow::Cow;
use std::fmt;

use crate::element::Element;
use crate::jid::Jid;
use crate::ns;

macro_rules! conditions {
    ($(#[$meta:meta])* $name:ident { $($variant:ident = $text:literal,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum $name {
            $(#[doc = concat!("`<", $text, "/>`")] $variant,)*
        }

        impl $name {
            /// Every value, in the order of the specification.
            pub const ALL: &'static [$name] = &[$($name::$variant,)*];

            /// The name on the wire.
            pub const fn as_str(self) -> &'static str {
                match self { $($name::$variant => $text,)* }
            }

            /// The value with this name on the wire.
            pub fn from_name(name: &str) -> Option<$name> {
                match name { $($text => Some($name::$variant),)* _ => None }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}

conditions! {
    /// RFC 6120 §8.3.3: defined stanza error conditions.
    StanzaCondition {
        BadRequest = "bad-request",
        Conflict = "conflict",
        FeatureNotImplemented = "feature-not-implemented",
        Forbidden = "forbidden",
        Gone = "gone",
        InternalServerError = "internal-server-error",
        ItemNotFound = "item-not-found",
        JidMalformed = "jid-malformed",
        NotAcceptable = "not-acceptable",
        NotAllowed = "not-allowed",
        NotAuthorized = "not-authorized",
        PolicyViolation = "policy-violation",
        RecipientUnavailable = "recipient-unavailable",
        Redirect = "redirect",
        RegistrationRequired = "registration-required",
        RemoteServerNotFound = "remote-server-not-found",
        RemoteServerTimeout = "remote-server-timeout",
        ResourceConstraint = "resource-constraint",
        ServiceUnavailable = "service-unavailable",
        SubscriptionRequired = "subscription-required",
        UndefinedCondition = "undefined-condition",
        UnexpectedRequest = "unexpected-request",
    }
}

conditions! {
    /// RFC 6120 §8.3.2: the error type, which tells the sender whether and how to retry.
    ErrorType {
        Auth = "auth",
        Cancel = "cancel",
        Continue = "continue",
        Modify = "modify",
        Wait = "wait",
    }
}

conditions! {
    /// RFC 6120 §4.9.3: defined stream error conditions.
    StreamCondition {
        BadFormat = "bad-format",
        BadNamespacePrefix = "bad-namespace-prefix",
        Conflict = "conflict",
        ConnectionTimeout = "connection-timeout",
        HostGone = "host-gone",
        HostUnknown = "host-unknown",
        ImproperAddressing = "improper-addressing",
        InternalServerError = "internal-server-error",
        InvalidFrom = "invalid-from",
        InvalidNamespace = "invalid-namespace",
        InvalidXml = "invalid-xml",
        NotAuthorized = "not-authorized",
        NotWellFormed = "not-well-formed",
        PolicyViolation = "policy-violation",
        RemoteConnectionFailed = "remote-connection-failed",
        Reset = "reset",
        ResourceConstraint = "resource-constraint",
        RestrictedXml = "restricted-xml",
        SeeOtherHost = "see-other-host",
        SystemShutdown = "system-shutdown",
        UndefinedCondition = "undefined-condition",
        UnsupportedEncoding = "unsupported-encoding",
        UnsupportedFeature = "unsupported-feature",
        UnsupportedStanzaType = "unsupported-stanza-type",
        UnsupportedVersion = "unsupported-version",
    }
}

impl StanzaCondition {
    /// The error type that RFC 6120 §8.3.3 names for the condition; where it leaves a choice,
    /// the first one that it lists.
    pub const fn default_type(self) -> ErrorType {
        use StanzaCondition as C;
        match self {
            C::BadRequest | C::JidMalformed | C::NotAcceptable | C::PolicyViolation => {
                ErrorType::Modify
            }
            C::Redirect => ErrorType::Modify,
            C::Forbidden | C::NotAuthorized | C::RegistrationRequired => ErrorType::Auth,
            C::SubscriptionRequired => ErrorType::Auth,
            C::RecipientUnavailable | C::RemoteServerTimeout | C::ResourceConstraint => {
                ErrorType::Wait
            }
            C::UnexpectedRequest => ErrorType::Wait,
            C::Conflict
            | C::FeatureNotImplemented
            | C::Gone
            | C::InternalServerError
            | C::ItemNotFound
            | C::NotAllowed
            | C::RemoteServerNotFound
            | C::ServiceUnavailable
            | C::UndefinedCondition => ErrorType::Cancel,
        }
    }
}

/// RFC 6120 §8.3: the content of a stanza of type `error`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StanzaError {
    /// The error type, which tells the sender whether and how to retry.
    pub kind: ErrorType,
    /// The defined condition.
    pub condition: StanzaCondition,
    /// A description for people, in English.
    pub text: Option<String>,
    /// For `gone` and `redirect`: the IRI of the new address (RFC 6120 §8.3.3.5).
    pub address: Option<String>,
    /// The entity that detected the error, if it is not the stanza's `from` (RFC 6120 §8.3.1).
    pub by: Option<Jid>,
    /// An element in an application's namespace beside the defined condition.
    pub application: Option<Box<Element>>,
    /// The name of the exceeded limit, for metrics. It is never sent.
    pub limit: Option<&'static str>,
}

impl StanzaError {
    /// An error of the condition's default type.
    pub fn new(condition: StanzaCondition) -> StanzaError {
        StanzaError {
            kind: condition.default_type(),
            condition,
            text: None,
            address: None,
            by: None,
            application: None,
            limit: None,
        }
    }

    /// A `resource-constraint` error for an exceeded limit.
    pub fn over(limit: &'static str) -> StanzaError {
        StanzaError::new(StanzaCondition::ResourceConstraint).limit(limit)
    }

    /// Names the exceeded limit.
    pub fn limit(mut self, limit: &'static str) -> StanzaError {
        self.limit = Some(limit);
        self
    }

    /// Replaces the type.
    pub fn kind(mut self, kind: ErrorType) -> StanzaError {
        self.kind = kind;
        self
    }

    /// Adds human-readable English.
    pub fn text(mut self, text: impl Into<String>) -> StanzaError {
        self.text = Some(text.into());
        self
    }

    /// Says who detected the error.
    pub fn by(mut self, by: Jid) -> StanzaError {
        self.by = Some(by);
        self
    }

    /// Adds the application's own condition.
    pub fn application(mut self, element: Element) -> StanzaError {
        self.application = Some(Box::new(element));
        self
    }

    /// The `<error/>` element in the content namespace.
    pub fn to_element(&self) -> Element {
        let mut error = Element::new("error", ns::CLIENT).with_attr("type", self.kind.as_str());
        if let Some(by) = &self.by {
            error.set_attr("by", by.as_str());
        }
        let mut condition = Element::new(self.condition.as_str(), ns::STANZA_ERRORS);
        if let Some(address) = &self.address {
            condition.push_text(address);
        }
        error.push(condition);
        if let Some(text) = &self.text {
            let element = Element::new("text", ns::STANZA_ERRORS).with_attr("xml:lang", "en");
            error.push(element.with_text(text.as_str()));
        }
        error.with_children(self.application.as_deref().cloned())
    }

    /// Parses `<error/>`. An unknown type becomes `cancel`, and an unknown or missing condition becomes `undefined-condition`
    /// (RFC 6120 §8.3.2).
    pub fn from_element(error: &Element) -> StanzaError {
        let mut read = StanzaError::new(StanzaCondition::UndefinedCondition);
        for child in error.children() {
            if child.ns() != ns::STANZA_ERRORS {
                read.application
                    .get_or_insert_with(|| Box::new(child.clone()));
            } else if child.name() == "text" {
                read.text = Some(child.text());
            } else if let Some(condition) = StanzaCondition::from_name(child.name()) {
                read.condition = condition;
            }
        }
        read.kind = error
            .attr("type")
            .and_then(ErrorType::from_name)
            .unwrap_or(ErrorType::Cancel);
        read.by = error.attr("by").and_then(|by| Jid::parse(by).ok());
        read
    }
}

impl From<StanzaCondition> for StanzaError {
    fn from(condition: StanzaCondition) -> StanzaError {
        StanzaError::new(condition)
    }
}

impl fmt::Display for StanzaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.condition, self.kind)?;
        match &self.text {
            Some(text) => write!(f, ": {text}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for StanzaError {}

/// RFC 6120 §4.9: an error that ends the stream.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{condition}{}{}", if text.is_some() { ": " } else { "" }, text.as_deref().unwrap_or(""))]
pub struct StreamError {
    /// The defined condition.
    pub condition: StreamCondition,
    /// Where `see-other-host` sends the peer.
    pub host: Option<Box<str>>,
    /// A description for people, in English.
    pub text: Option<Cow<'static, str>>,
    /// An element in an application's namespace beside the defined condition.
    pub application: Option<Box<Element>>,
    /// The name of the exceeded limit, for metrics. It is never sent.
    pub limit: Option<&'static str>,
}

impl StreamError {
    /// RFC 6120 §4.9.3.19: the peer is to connect to this `host:port`.
    pub fn see_other_host(host: String) -> StreamError {
        StreamError {
            host: Some(host.into()),
            ..StreamError::new(StreamCondition::SeeOtherHost)
        }
    }

    /// An error without text.
    pub fn new(condition: StreamCondition) -> StreamError {
        StreamError {
            condition,
            host: None,
            text: None,
            application: None,
            limit: None,
        }
    }

    /// Names the exceeded limit.
    pub fn limit(mut self, limit: &'static str) -> StreamError {
        self.limit = Some(limit);
        self
    }

    /// An error with human-readable English.
    pub fn with_text(
        condition: StreamCondition,
        text: impl Into<Cow<'static, str>>,
    ) -> StreamError {
        StreamError {
            host: None,
            condition,
            text: Some(text.into()),
            application: None,
            limit: None,
        }
    }
}

impl From<StreamCondition> for StreamError {
    fn from(condition: StreamCondition) -> StreamError {
        StreamError::new(condition)
    }
}

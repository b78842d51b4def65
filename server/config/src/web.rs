//! The `[web]` section: allowed origins, response headers and the public URL of the web listeners.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::schema::section;
use crate::{Config, Feature, Host, WebTls};

section! {
    /// Settings of the web listeners.
    pub struct Web {
        /// Origins of the web pages that may use the server (CORS), for example `https://chat.example.org`. An empty list
        /// allows every origin, and the server's own is always allowed. No cookie logs a user in, so a page can do nothing
        /// without the user's password.
        pub allowed_origins: Vec<String> = Vec::new(),
        /// The port at which browsers reach the server, for use in URLs. If unset, it is the port of the first web listener
        /// with TLS, or 443 if all web listeners are behind proxies.
        pub public_port: Option<u16> = None,
        /// A directory with another web client to serve at `/chat`, starting at `index.html`. If unset, the built-in client
        /// is served.
        pub chat_directory: Option<PathBuf> = None,
        /// Whether `/chat` serves Converse.js instead of Eider's own client. Converse.js is also at `/chat/classic`.
        pub classic_chat: bool = false,
        /// A directory with `libomemo.esm.min.js` and `curve25519_compiled.wasm` from Converse.js, which enable its end-to-end
        /// encryption (OMEMO). `/chat` then serves Converse.js. The files are under the GPL, so Eider does not include them.
        pub omemo_directory: Option<PathBuf> = None,
        /// Additional HTTP headers for every response, for example `Strict-Transport-Security = "max-age=31536000"`.
        pub headers: BTreeMap<String, String> = BTreeMap::new(),
    }
}

/// The default port of `https:` and `wss:` URLs.
const HTTPS: u16 = 443;

impl Config {
    /// The DNS name, in ASCII form, under which the server of a host is reached.
    pub fn server_name(&self, host: &str) -> String {
        let name = self.public_name.as_deref().unwrap_or(host);
        idna::domain_to_ascii(name).unwrap_or_else(|_| name.to_owned())
    }

    /// The name and port under which browsers reach the server of a host, as they appear in URLs.
    pub fn web_authority(&self, host: &str) -> String {
        let domain = self.server_name(host);
        let own = self.listeners.web.iter();
        let own = own.filter(|listener| listener.tls == WebTls::Direct);
        let port = self.web.public_port;
        let port = port.or_else(|| own.map(|listener| listener.port).next());
        match port.unwrap_or(HTTPS) {
            HTTPS => domain,
            port => format!("{domain}:{port}"),
        }
    }

    /// Whether Eider's own web client uses OMEMO on a host. With `web.omemo_directory`, the browsers' keys belong to Converse.js.
    pub fn chat_encrypts(&self, host: &Host) -> bool {
        host.chat_encryption && host.has(Feature::Pep) && self.web.omemo_directory.is_none()
    }

    /// Whether `/chat` serves Converse.js, because the operator has chosen it, or has turned off something that the client library
    /// needs.
    pub fn needs_converse(&self, host: Option<&Host>) -> bool {
        let is_chosen = self.web.classic_chat || self.web.omemo_directory.is_some();
        let can_log_in = self.login.sasl2 && self.login.tokens && self.login.plain;
        let has_features = host
            .is_none_or(|host| host.has(Feature::Archive) && host.has(Feature::StreamManagement));
        is_chosen || !can_log_in || !has_features
    }

    /// Whether the users of a host can call each other in `/chat`. Converse.js has no calls.
    pub fn chat_has_calls(&self, host: &Host) -> bool {
        host.chat_calls && !self.needs_converse(Some(host))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WebListener;

    #[test]
    fn addresses_name_the_port_that_browsers_reach() {
        let mut config = Config::default();
        assert_eq!(config.web_authority("a.example"), "a.example:5443");
        config.listeners.web = vec![WebListener {
            tls: WebTls::None,
            ..WebListener::default()
        }];
        assert_eq!(config.web_authority("a.example"), "a.example");
        config.web.public_port = Some(8443);
        assert_eq!(config.web_authority("a.example"), "a.example:8443");
        config.public_name = Some("xmpp.bücher.example".to_owned());
        assert_eq!(
            config.web_authority("a.example"),
            "xmpp.xn--bcher-kva.example:8443"
        );
    }
}

//! The `[hosts.source.http]` section.

use std::path::PathBuf;

use super::{Checks, is_url};
use crate::Secret;
use crate::schema::section;

section! {
    /// A web service.
    pub struct HttpSettings {
        /// The URL that gets a GET request with the user's name and password in Basic authentication. 2xx accepts them, 401 and
        /// 403 refuse them, and any other status is an outage.
        pub url: String = String::new(),
        /// The URL that reports whether a user exists. If unset, an account is created only by a login, and users who are
        /// disabled in the service are not logged out.
        pub lookup_url: Option<String> = None,
        /// The bearer token for requests to `lookup_url`.
        pub lookup_token: Option<Secret> = None,
        /// A PEM file with the CAs that may issue the service's certificate. If unset, the system's and public CAs are trusted.
        pub ca_file: Option<PathBuf> = None,
    }
}

impl HttpSettings {
    pub(super) fn mistakes(&self) -> Checks {
        const URL: &str = "must be a URL without a user name or password, for example https://app.example.org/auth";
        let is_http = |url: &String| is_url(url, ["http", "https"]);
        vec![
            ("url", !is_http(&self.url), URL),
            ("lookup_url", !self.lookup_url.iter().all(is_http), URL),
        ]
    }
}

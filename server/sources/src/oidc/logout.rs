//! A logout does not end the browser's session at the provider, with which the next person at a shared computer could sign in.
//! Each logout therefore sets a cookie, and the next sign-in asks the provider to authenticate the user again.
//!
//! The account page, the console and both web clients share the cookie. The clients set it themselves, because they can log out
//! offline, and the console may use plain HTTP. So it is neither `HttpOnly` nor `Secure`. A forged one only causes a login form.

use eider_base::clock;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Rejected;

/// Its value is the time of the logout in Unix milliseconds. `web/chat/account/login.js` and `web/converse/plugins/logout.js`
/// set it too.
const COOKIE: &str = "eider_logout";
/// The longest that browsers keep a cookie.
const COOKIE_SECONDS: u32 = 400 * 86_400;
/// How far the provider's clock may be behind.
const CLOCK_SKEW_SECONDS: i64 = 120;

/// A logout in a browser that has not signed in since.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Logout {
    unix_seconds: i64,
}

impl Logout {
    /// The reason of a refusal that only the user can fix, so the page has to show it.
    pub const SESSION_REUSED: &str = "the provider reused a session from before this browser's logout; \
         log out at the provider, and sign in again";

    /// The `Set-Cookie` header of a logout.
    pub fn set_cookie() -> String {
        let now = clock::timestamp().0 / 1000;
        format!("{COOKIE}={now}; Max-Age={COOKIE_SECONDS}; Path=/; SameSite=Lax")
    }

    /// The `Set-Cookie` header of the successful sign-in that follows a logout.
    pub fn delete_cookie() -> String {
        format!("{COOKIE}=; Max-Age=0; Path=/; SameSite=Lax")
    }

    /// Reads the cookie from the `Cookie` headers of a request.
    pub fn from_cookies<'a>(headers: impl Iterator<Item = &'a [u8]>) -> Option<Self> {
        let cookies = headers.flat_map(|line| line.split(|byte| *byte == b';'));
        let times = cookies.filter_map(|cookie| {
            let cookie = std::str::from_utf8(cookie).ok()?.trim();
            let value = cookie.strip_prefix(COOKIE)?.strip_prefix('=')?;
            value.parse::<i64>().ok()
        });

        // A browser whose clock is ahead must not lock its user out.
        let milliseconds = times.max()?.min(clock::timestamp().0 / 1000);
        Some(Self {
            unix_seconds: milliseconds / 1000,
        })
    }

    /// Refuses an ID token from a session that is older than the logout. Some providers, such as Dex, send no `auth_time`.
    pub(super) fn check(self, claims: &Value) -> Result<(), Rejected> {
        let earliest = (self.unix_seconds - CLOCK_SKEW_SECONDS) as f64;
        let authenticated = claims["auth_time"].as_f64();
        if authenticated.is_some_and(|time| time < earliest) {
            return Err(Rejected::invalid(Self::SESSION_REUSED));
        }
        Ok(())
    }
}

//! RFC 7628 §3.1: OAUTHBEARER

use super::Failure;
use super::scram::sasl_name;

/// The client's first message.
pub struct OAuthBearer<'a> {
    /// The identity to act as, `None` to derive it from the token.
    pub authzid: Option<String>,
    /// The access token. It is empty if the client only asks where to get one.
    pub token: &'a str,
}

impl OAuthBearer<'_> {
    /// Parses the GS2 header and the key/value pairs. `host` and `port` are ignored: behind SRV records and proxies, the server
    /// does not know what the client connected to.
    ///
    /// # Errors
    /// [`Failure::MalformedRequest`] if the message breaks the grammar, or has no `auth` pair with the bearer scheme.
    pub fn parse(message: &[u8]) -> Result<OAuthBearer<'_>, Failure> {
        let text = std::str::from_utf8(message).ok();
        text.and_then(split).ok_or(Failure::MalformedRequest)
    }
}

fn split(text: &str) -> Option<OAuthBearer<'_>> {
    let (header, pairs) = text.strip_suffix("\x01\x01")?.split_once('\x01')?;
    let authzid = match header.strip_suffix(',')?.split_once(',')? {
        ("n" | "y", "") => None,
        ("n" | "y", name) => Some(sasl_name(name.strip_prefix("a=")?).ok()?),
        _ => return None,
    };
    let mut pairs = pairs.split('\x01');
    let auth = pairs.find_map(|pair| pair.strip_prefix("auth="))?;
    let (scheme, token) = auth.split_once(' ').unwrap_or((auth, ""));
    let token = token.trim();
    (auth.is_empty() || scheme.eq_ignore_ascii_case("bearer"))
        .then_some(OAuthBearer { authzid, token })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(message: &str) -> Option<(Option<String>, String)> {
        let message = message.replace('^', "\x01");
        let parsed = OAuthBearer::parse(message.as_bytes()).ok()?;
        Some((parsed.authzid, parsed.token.to_owned()))
    }

    #[test]
    fn tokens_and_requests_for_discovery_are_read() {
        let named = parse("n,a=a=2Cb@example.org,^host=example.org^port=5222^auth=Bearer x.y=^^");
        assert_eq!(named, Some((Some("a,b@example.org".into()), "x.y=".into())));
        assert_eq!(parse("n,,^auth=bearer t^^"), Some((None, "t".into())));
        for empty in ["n,,^auth=^^", "n,,^auth=Bearer ^^", "y,,^auth=Bearer^^"] {
            assert_eq!(parse(empty), Some((None, String::new())), "{empty}");
        }
    }

    #[test]
    fn malformed_messages_are_refused() {
        for bad in [
            "",
            "^",
            "n,,^^",
            "n,,^host=h^^",
            "n,,^auth=Bearer t^",
            "n,,^auth=Basic t^^",
            "n,anna,^auth=Bearer t^^",
            "p=tls-exporter,,^auth=Bearer t^^",
        ] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}

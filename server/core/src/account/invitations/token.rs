//! Invitation tokens, their stored hashes, and the links that carry them.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::rand;
use eider_config::{Config, Feature};
use eider_storage::{InvitationKind, InvitationRecord};

/// The lower-case Base32 alphabet, which needs no escaping anywhere.
const ALPHABET: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
/// The characters of a token. They hold 130 random bits; XEP-0379 §5.1 asks for 80.
const LENGTH: usize = 26;

/// Generates a token.
pub(super) fn generate() -> String {
    let mut bytes = [0; LENGTH];
    rand::fill(&mut bytes).expect("the system has randomness");
    let character = |byte: u8| char::from(ALPHABET[usize::from(byte) % ALPHABET.len()]);
    bytes.into_iter().map(character).collect()
}

/// The id under which a token's invitation is stored: half of its SHA-256, so that a copy of the database contains no usable
/// link. Returns `None` if the text cannot be a token.
pub fn id_of(token: &str) -> Option<String> {
    if token.len() != LENGTH || !token.bytes().all(|byte| ALPHABET.contains(&byte)) {
        return None;
    }
    let hash = digest(&SHA256, token.as_bytes());
    let half = u128::from_be_bytes(*hash.as_ref().first_chunk()?);
    Some(format!("{half:032x}"))
}

/// The URL of the invitation's page, if the server has a web listener.
pub(super) fn link(config: &Config, host: &str, token: &str) -> Option<String> {
    let has_pages = !config.listeners.web.is_empty();
    has_pages.then(|| format!("https://{}/invite/{token}", config.web_authority(host)))
}

/// The `xmpp:` URI for clients (XEP-0401 §5.1, §5.4).
pub(super) fn uri(config: &Config, record: &InvitationRecord, token: &str) -> String {
    let host = escaped(&record.host);
    let inviter = record
        .inviter
        .as_deref()
        .and_then(|jid| jid.split_once('@'));
    match (record.kind, inviter, &record.localpart) {
        (InvitationKind::Contact, Some((inviter, _)), _) => {
            let settings = config.host(&record.host);
            let in_band = settings.is_some_and(|host| host.has(Feature::Registration));
            let ibr = if in_band { ";ibr=y" } else { "" };
            format!(
                "xmpp:{}@{host}?roster;preauth={token}{ibr}",
                escaped(inviter)
            )
        }
        (_, _, Some(name)) => format!("xmpp:{}@{host}?register;preauth={token}", escaped(name)),
        (_, _, None) => format!("xmpp:{host}?register;preauth={token}"),
    }
}

/// Percent-encodes a part of a bare JID (RFC 5122 §2.2). Form encoding differs only in spaces, which such a part cannot contain.
fn escaped(part: &str) -> String {
    form_urlencoded::byte_serialize(part.as_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use eider_storage::Timestamp;

    use super::*;

    #[test]
    fn only_tokens_have_ids() {
        assert_ne!(id_of(&generate()).unwrap(), id_of(&generate()).unwrap());
        // From `printf abcdefghijklmnopqrstuvwxyz | sha256sum`. Stored invitations depend on it.
        let id = id_of("abcdefghijklmnopqrstuvwxyz");
        assert_eq!(id.as_deref(), Some("71c480df93d6ae2f1efad1447c66c952"));
        for wrong in ["", "abc", "abcdefghijklmnopqrstuvwxy\0"] {
            assert_eq!(id_of(wrong), None);
        }
    }

    #[test]
    fn names_cannot_add_parameters_to_a_uri() {
        let record = InvitationRecord {
            terms: Default::default(),
            creator: None,
            id: String::new(),
            kind: InvitationKind::Contact,
            host: "localhost".to_owned(),
            localpart: None,
            account: None,
            inviter: Some("zoë?a;b=c@localhost".to_owned()),
            created_at: Timestamp(0),
            expires_at: Timestamp(0),
        };
        assert_eq!(
            uri(&Config::default(), &record, "t"),
            "xmpp:zo%C3%AB%3Fa%3Bb%3Dc@localhost?roster;preauth=t;ibr=y"
        );
    }
}

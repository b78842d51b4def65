//! The HT-SHA-256 mechanisms (draft-schmaus-kitten-sasl-ht-09), with which a client proves that it has a token (XEP-0484).

use aws_lc_rs::hmac;

use super::Failure;

/// The client's only message: a user name, a zero byte and an HMAC.
#[derive(Debug, PartialEq, Eq)]
pub struct TokenProof<'a> {
    /// The authentication identity.
    pub username: &'a str,
    proof: &'a [u8],
}

impl<'a> TokenProof<'a> {
    /// Parses the initial response.
    ///
    /// # Errors
    /// [`Failure::MalformedRequest`] if it has no user name in UTF-8, or no HMAC of the right length.
    pub fn parse(message: &'a [u8]) -> Result<Self, Failure> {
        let mut parts = message.splitn(2, |byte| *byte == 0);
        let username = parts.next().and_then(|name| str::from_utf8(name).ok());
        match (username, parts.next()) {
            (Some(username), Some(proof)) if !username.is_empty() && proof.len() == 32 => {
                Ok(TokenProof { username, proof })
            }
            _ => Err(Failure::MalformedRequest),
        }
    }

    /// Returns the server's own proof if the client's was made with this token and this channel binding data.
    pub fn verify(&self, token: &str, binding: &[u8]) -> Option<Vec<u8>> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, token.as_bytes());
        hmac::verify(&key, &[b"Initiator", binding].concat(), self.proof).ok()?;
        let own = hmac::sign(&key, &[b"Responder", binding].concat());
        Some(own.as_ref().to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_needs_its_token_and_its_channel() {
        let key = hmac::Key::new(hmac::HMAC_SHA256, b"token");
        let proof = hmac::sign(&key, b"Initiatorchannel");
        let message = [b"anna\0", proof.as_ref()].concat();
        let parsed = TokenProof::parse(&message).unwrap();
        assert_eq!(parsed.username, "anna");
        let answer = parsed.verify("token", b"channel").unwrap();
        assert!(hmac::verify(&key, b"Responderchannel", &answer).is_ok());
        assert_eq!(parsed.verify("other", b"channel"), None);
        assert_eq!(parsed.verify("token", b""), None);
        for bad in [&b""[..], b"anna", b"anna\0short", &message[4..]] {
            assert_eq!(TokenProof::parse(bad), Err(Failure::MalformedRequest));
        }
    }
}

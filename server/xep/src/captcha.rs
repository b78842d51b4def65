//! XEP-0158 §4: the CAPTCHA of open registration, whose image is part of the form (XEP-0221, XEP-0231).
//!
//! A challenge's id is signed, and its solution is derived from the id with the same key. Nothing is stored until it is
//! answered, so the answer can arrive on another connection or member.

mod image;

use std::net::IpAddr;
use std::sync::Arc;

use aws_lc_rs::{constant_time, digest, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use eider_base::{clock, random};
use eider_config::Feature;
use eider_core::spam::remote_strangers::PerMinute;
use eider_net::stream::CAPTCHA_TIME;
use eider_storage::{Storage, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::payload::register::{self, Captcha};
use eider_xmpp::payload::vcard::hex;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use self::image::{GLYPHS, HEIGHT, WIDTH};
use crate::{Spec, Status, storage_error};

pub const SPEC: Spec = Spec {
    number: 158,
    name: "CAPTCHA Forms",
    version: "1.0.1",
    status: Status::Partial,
    note: "only for registration, with an image in the form (XEP-0221, XEP-0231)",
    features: &[],
    switch: Some(Feature::Registration),
};

/// The database entry with the key.
const KEY_NAME: &str = "captcha_key";
/// Characters in a solution.
const LENGTH: usize = 6;
/// Challenges per minute for one IP address, and for all. Each answered challenge is stored, so this limits those rows too.
const PER_ADDRESS_MAX: u32 = 20;
const TOTAL_MAX: u32 = 2_000;

/// Issues and checks CAPTCHAs.
pub struct Captchas {
    storage: Arc<dyn Storage>,
    key: OnceCell<hmac::Key>,
    /// Counts the challenges of each IP address, and their total under `None`.
    issued: Mutex<PerMinute<Option<IpAddr>>>,
}

/// The signature of a challenge's expiry and nonce, and its solution as indexes into [`GLYPHS`].
fn derive(key: &hmac::Key, host: &str, signed: &str) -> (String, Vec<usize>) {
    let tag = hmac::sign(key, format!("{host} {signed}").as_bytes());
    // The first half of the HMAC goes into the id. The solution comes from the second half, which the client never sees.
    let (public, secret) = tag.as_ref().split_at(16);
    let solution = secret[..LENGTH]
        .iter()
        .map(|byte| usize::from(*byte) % GLYPHS.len());
    (URL_SAFE_NO_PAD.encode(public), solution.collect())
}

fn refuse(text: &str) -> StanzaError {
    StanzaError::new(StanzaCondition::NotAcceptable).text(text)
}

impl Captchas {
    /// The key is read, or generated, when it is first needed.
    pub fn new(storage: Arc<dyn Storage>) -> Self {
        Self {
            storage,
            key: OnceCell::new(),
            issued: Mutex::default(),
        }
    }

    async fn key(&self) -> Result<&hmac::Key, StanzaError> {
        let key = self.key.get_or_try_init(|| async {
            let fresh = random::bytes::<32>();
            let stored = self.storage.meta_init(KEY_NAME, &fresh).await;
            stored.map(|bytes| hmac::Key::new(hmac::HMAC_SHA256, &bytes))
        });
        key.await.map_err(|error| storage_error(&error))
    }

    /// Creates a challenge for a client at this address.
    ///
    /// # Errors
    /// If there have been too many, or the database fails.
    pub async fn issue(&self, host: &str, address: IpAddr) -> Result<Captcha, StanzaError> {
        let now = clock::timestamp();
        let admits = |who: Option<IpAddr>, max: u32| self.issued.lock().count(who, 1, max, now);
        if !admits(Some(address), PER_ADDRESS_MAX) || !admits(None, TOTAL_MAX) {
            let error = StanzaError::over("captchas").kind(ErrorType::Wait);
            return Err(error.text("too many CAPTCHAs were requested; try again in a minute"));
        }
        let expires = now.0 + CAPTCHA_TIME.as_micros() as i64;
        let signed = format!(
            "{expires}.{}",
            URL_SAFE_NO_PAD.encode(random::bytes::<12>())
        );
        let (signature, solution) = derive(self.key().await?, host, &signed);
        let png = image::draw(&solution, u64::from_ne_bytes(random::bytes()));
        let sha1 = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, &png);
        Ok(Captcha {
            id: format!("{signed}.{signature}"),
            image: STANDARD.encode(&png),
            sha1: hex(sha1.as_ref()),
            size: (WIDTH, HEIGHT),
        })
    }

    /// Checks the answer in a submitted `<query/>`, and uses up its challenge.
    ///
    /// # Errors
    /// `not-acceptable` with the cause, or the database's error.
    pub async fn check(&self, host: &str, query: &Element) -> Result<(), StanzaError> {
        let missing =
            || refuse("this host requires a CAPTCHA; request the registration form and answer it");
        let (id, answer) = register::captcha_answer(query).ok_or_else(missing)?;
        // An id has the form `EXPIRY.NONCE.SIGNATURE`, with the expiry in microseconds since 1970.
        let (signed, signature) = id.rsplit_once('.').ok_or_else(missing)?;
        let (expected, solution) = derive(self.key().await?, host, signed);
        constant_time::verify_slices_are_equal(expected.as_bytes(), signature.as_bytes())
            .map_err(|_| missing())?;
        let expires = signed.split('.').next().and_then(|time| time.parse().ok());
        let (expires, now) = (Timestamp(expires.unwrap_or_default()), clock::timestamp());
        if expires < now {
            return Err(refuse("the CAPTCHA has expired; try a new one"));
        }
        let is_first = self.storage.captcha_attempt(signed, expires).await;
        if !is_first.map_err(|error| storage_error(&error))? {
            return Err(refuse(
                "this CAPTCHA has already been answered; try a new one",
            ));
        }
        let typed = answer
            .chars()
            .filter(|c| !c.is_whitespace())
            .map(|c| c.to_ascii_uppercase());
        if typed.eq(solution.into_iter().map(|index| GLYPHS[index].0)) {
            Ok(())
        } else {
            Err(refuse("the answer to the CAPTCHA is wrong"))
        }
    }
}

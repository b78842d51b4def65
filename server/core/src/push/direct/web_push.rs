//! Web Push: delivery (RFC 8030), encryption for the browser (RFC 8291), and this server's identity (VAPID, RFC 8292).

use std::net::IpAddr;
use std::sync::Arc;

use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::agreement::{ECDH_P256, EphemeralPrivateKey, UnparsedPublicKey, agree_ephemeral};
use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use axum::http::{Request, Uri, header};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eider_base::https::Https;
use eider_base::random;
use eider_config::hooks::url_fault;
use eider_config::push_services::PushService;
use eider_storage::{Error, Storage};
use eider_xmpp::jid::Jid;
use quick_cache::sync::Cache;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::content::Content;
use super::jwt;
use super::response::{Cause, Failure, post};
use super::target::Target;
use crate::hooks::webhook::is_public_or_within;

/// The database entry with the generated key. Subscriptions are tied to it, so all members need the same one.
const VAPID_KEY: &str = "push_vapid_key";
/// A token is reused for up to this long, and is valid for twice as long.
const TOKEN_SECONDS: i64 = 6 * 3_600;
const CACHE_ENTRIES: usize = 256;
/// The most requests in flight to one domain, so that a slow vendor does not delay the others.
const VENDOR_REQUESTS_MAX: usize = 64;
/// The size that every push service accepts (RFC 8030 §7.2).
const RECORD_BYTES: u32 = 4_096;

pub(super) struct WebPush {
    key: EcdsaKeyPair,
    /// Signed tokens, by their claims.
    tokens: Cache<String, String>,
    /// The limit on the requests in flight, by the endpoint's domain.
    vendors: Cache<String, Arc<Semaphore>>,
}

/// Validates a subscription's endpoint (`target.token`) and keys. The endpoint must be public and use HTTPS, or be in the
/// configured `networks`. The addresses of a host name are checked later, for each connection.
pub(super) fn check(settings: &PushService, target: &Target) -> Result<(), &'static str> {
    let url = target.token.parse::<Uri>().unwrap_or_default();
    let is_https = url.scheme_str() == Some("https");
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_allowed = match host.parse::<IpAddr>() {
        Ok(ip) => is_public_or_within(ip, is_https, &settings.networks),
        Err(_) => is_https || !settings.networks.is_empty(),
    };
    if !is_allowed || url_fault(&target.token).is_some() {
        return Err("the endpoint must be a public HTTPS URL");
    }
    let keys = subscription_keys(target).map(drop);
    keys.ok_or("p256dh and auth must be the subscription's keys, 65 and 16 bytes in Base64url")
}

/// The domain of an endpoint.
pub(super) fn domain(target: &Target) -> Option<Jid> {
    let url = target.token.parse::<Uri>().ok()?;
    Jid::parse(url.host()?).ok()
}

/// The browser's public key and its authentication secret. Both Base64 alphabets are in use.
fn subscription_keys(target: &Target) -> Option<(Vec<u8>, Vec<u8>)> {
    let decode = |text: &str, length: usize| {
        let text = text
            .trim_end_matches('=')
            .replace('+', "-")
            .replace('/', "_");
        URL_SAFE_NO_PAD
            .decode(text)
            .ok()
            .filter(|bytes| bytes.len() == length)
    };
    decode(target.p256dh.as_deref()?, 65).zip(decode(target.auth.as_deref()?, 16))
}

impl WebPush {
    /// Returns `None` if the key is not valid.
    pub async fn open(
        settings: &PushService,
        storage: &dyn Storage,
    ) -> Result<Option<WebPush>, Error> {
        let key = if settings.key.is_some() {
            settings.p256_key()
        } else {
            let stored = storage.meta_init(VAPID_KEY, &generate_key()).await?;
            EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &stored).ok()
        };
        Ok(key.map(|key| WebPush {
            key,
            tokens: Cache::new(CACHE_ENTRIES),
            vendors: Cache::new(CACHE_ENTRIES),
        }))
    }

    pub fn public_key(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.key.public_key())
    }

    /// The limit on the requests to an endpoint's domain.
    pub fn vendor_limit(&self, target: &Target) -> Arc<Semaphore> {
        let name = domain(target)
            .map(|domain| domain.to_string())
            .unwrap_or_default();
        self.vendors.get(&name).unwrap_or_else(|| {
            let limit = Arc::new(Semaphore::new(VENDOR_REQUESTS_MAX));
            self.vendors.insert(name.clone(), limit.clone());
            limit
        })
    }

    /// Builds the `Authorization` header (RFC 8292 §3). Apple requires `sub`, and asks servers to reuse their tokens.
    fn authorization(&self, contact: &str, endpoint: &str) -> String {
        let url = endpoint.parse::<Uri>().unwrap_or_default();
        let scheme = url.scheme_str().unwrap_or_default();
        let authority = url.authority().map_or("", |authority| authority.as_str());
        let claims = json!({
            "aud": format!("{scheme}://{}", authority.trim_end_matches(":443")),
            "exp": (jwt::now() / TOKEN_SECONDS + 2) * TOKEN_SECONDS,
            "sub": contact,
        });
        let name = claims.to_string();
        let token = self.tokens.get(&name).unwrap_or_else(|| {
            let token = jwt::es256(&self.key, None, &claims);
            self.tokens.insert(name.clone(), token.clone());
            token
        });
        format!("vapid t={token}, k={}", self.public_key())
    }

    pub async fn send(
        &self,
        client: &Https,
        settings: &PushService,
        host: &str,
        target: &Target,
        content: &Content,
    ) -> Result<(), Failure> {
        let payload = Value::Object(content.data(true)).to_string();
        let body = encrypt(target, payload.into_bytes());
        let body = body.ok_or_else(|| Failure::new(Cause::Gone, "p256dh is not a valid key"))?;
        let contact = settings
            .contact
            .clone()
            .unwrap_or_else(|| format!("https://{host}"));
        let mut request = Request::post(target.token.as_str())
            .header(
                header::AUTHORIZATION,
                self.authorization(&contact, &target.token),
            )
            .header(header::CONTENT_TYPE, "application/octet-stream")
            .header(header::CONTENT_ENCODING, "aes128gcm")
            .header("ttl", content.ttl_seconds())
            .header("urgency", content.urgency());
        if let Some(topic) = content.topic() {
            request = request.header("topic", topic);
        }
        let response = post(client, request, body).await?;
        let cause = match response.status.as_u16() {
            200..=299 => return Ok(()),
            404 | 410 => Cause::Gone,
            // Microsoft's service throttles with this status.
            406 => Cause::Throttled,
            _ => Cause::Rejected,
        };
        // Apple's service explains its refusals.
        let reason = response.json["reason"].as_str().unwrap_or_default();
        Err(response.failure(cause, reason))
    }
}

fn generate_key() -> Vec<u8> {
    let key = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &SystemRandom::new());
    key.expect("the system has randomness").as_ref().to_vec()
}

/// HKDF with SHA-256 for one block of output, as RFC 8291 §3.4 spells it out.
fn derive_key(salt: &[u8], secret: &[u8], info: &[u8]) -> Vec<u8> {
    let mac = |key: &[u8], data: &[u8]| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), data);
    let block = [info, [1u8].as_slice()].concat();
    mac(mac(salt, secret).as_ref(), &block).as_ref().to_vec()
}

/// Encrypts a payload as one record (RFC 8291 §4), after the header of RFC 8188 §2.1.
fn encrypt(target: &Target, mut record: Vec<u8>) -> Option<Vec<u8>> {
    let (browser_key, auth) = subscription_keys(target)?;
    let private = EphemeralPrivateKey::generate(&ECDH_P256, &SystemRandom::new()).ok()?;
    let public = private.compute_public_key().ok()?;
    let public: &[u8] = public.as_ref();
    let info = [
        b"WebPush: info\0".as_slice(),
        browser_key.as_slice(),
        public,
    ]
    .concat();
    let peer = UnparsedPublicKey::new(&ECDH_P256, browser_key.as_slice());
    let secret = agree_ephemeral(private, peer, (), |shared| {
        Ok(derive_key(&auth, shared, &info))
    })
    .ok()?;

    let salt = random::bytes::<16>();
    let key = derive_key(&salt, &secret, b"Content-Encoding: aes128gcm\0");
    let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &key[..16]).ok()?);
    let nonce = derive_key(&salt, &secret, b"Content-Encoding: nonce\0");
    let nonce = Nonce::try_assume_unique_for_key(&nonce[..12]).ok()?;
    // The delimiter of the last record.
    record.push(2);
    key.seal_in_place_append_tag(nonce, Aad::empty(), &mut record)
        .ok()?;

    let mut body = salt.to_vec();
    body.extend_from_slice(&RECORD_BYTES.to_be_bytes());
    body.push(public.len() as u8);
    body.extend_from_slice(public);
    body.extend_from_slice(&record);
    Some(body)
}

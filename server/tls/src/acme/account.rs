//! RFC 8555 §7.3: the ACME account with a CA.
//!
//! With external account binding, the library generates the account key itself and returns it only after registration, so a
//! crash in between would waste a single-use binding. This module creates the key first, and the same key always yields the
//! same account.

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use axum::http::{Method, Request, header};
use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD as BASE64_URL};
use bytes::Bytes;
use eider_config::{Acme, Secret};
use instant_acme::{Account, BodyWrapper, BytesResponse, HttpClient as _, Problem};
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::client::{Http, Refusal};

/// The stored form of an account.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Identity {
    /// The account's private key, as PKCS#8 in base64. It is empty until one is generated.
    key: String,
    /// The account's URL, once it is registered.
    pub url: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Directory {
    new_nonce: String,
    new_account: String,
    #[serde(default)]
    meta: Meta,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Meta {
    caa_identities: Vec<String>,
}

impl Directory {
    async fn read(config: &Acme, http: &Http) -> Result<Self, Refusal> {
        let url = &config.directory_url;
        let response = send_request(http, Method::GET, url, Vec::new()).await?;
        let read = serde_json::from_slice(&body(response).await?);
        read.map_err(|_| Refusal::other(format!("{url} is not an ACME directory")))
    }
}

/// The CA's identities in CAA records.
pub async fn identities(config: &Acme, http: &Http) -> Result<Vec<String>, Refusal> {
    Ok(Directory::read(config, http).await?.meta.caa_identities)
}

impl Identity {
    /// Creates an unregistered account with a new key.
    pub fn new() -> Self {
        let key =
            EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &SystemRandom::new());
        let key = key.expect("the system has randomness");
        Identity {
            key: BASE64_STANDARD.encode(key.as_ref()),
            url: None,
        }
    }

    pub fn has_key(&self) -> bool {
        !self.key.is_empty()
    }

    fn pkcs8(&self) -> Vec<u8> {
        BASE64_STANDARD.decode(&self.key).unwrap_or_default()
    }

    /// Opens the account at this URL.
    pub async fn open(&self, url: &str, config: &Acme, http: &Http) -> Result<Account, Refusal> {
        let builder = Account::builder_with_http(Box::new(http.clone()));
        let key = PrivatePkcs8KeyDer::from(self.pkcs8());
        let account = builder.from_parts(url.to_owned(), key, config.directory_url.clone());
        account.await.map_err(|error| http.refusal(error))
    }

    /// Creates the account, or finds the key's existing one. Returns its URL.
    pub async fn register(&self, config: &Acme, http: &Http) -> Result<String, Refusal> {
        let directory = Directory::read(config, http).await?;
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &self.pkcs8());
        let key =
            key.map_err(|error| Refusal::other(format!("invalid ACME account key: {error}")))?;
        // The public key is an uncompressed point: the byte 4, and two coordinates of 32 bytes. The CA needs it as a JSON Web
        // Key.
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);
        let public = json!({
            "crv": "P-256", "kty": "EC", "x": BASE64_URL.encode(x), "y": BASE64_URL.encode(y),
        });
        let url = &directory.new_account;
        let mut registration = json!({ "termsOfServiceAgreed": true, "contact": config.contact });
        if let (Some(id), Some(secret)) = (&config.external_account, &config.external_account_key) {
            registration["externalAccountBinding"] = binding(id, secret, url, &public)?;
        }
        // Retry on `badNonce`, because a CA may reject a nonce that it has forgotten.
        for _ in 0..3 {
            let nonce = send_request(http, Method::HEAD, &directory.new_nonce, Vec::new()).await?;
            let nonce = header_value(&nonce, "replay-nonce")
                .ok_or_else(|| Refusal::other("the CA sent no nonce"))?;
            let head = json!({ "alg": "ES256", "jwk": public, "nonce": nonce, "url": url });
            let signed = signed(&head, &registration, |bytes| {
                let signature = key.sign(&SystemRandom::new(), bytes);
                signature
                    .expect("the system has randomness")
                    .as_ref()
                    .to_vec()
            });
            let answer =
                send_request(http, Method::POST, url, signed.to_string().into_bytes()).await?;
            let account_url = header_value(&answer, "location");
            if answer.parts.status.is_success() {
                return account_url.ok_or_else(|| Refusal::other("the CA sent no account URL"));
            }
            let problem: Problem =
                serde_json::from_slice(&body(answer).await?).map_err(|error| {
                    Refusal::other(format!("invalid response from the CA: {error}"))
                })?;
            if super::client::kind(&problem) != "badNonce" {
                return Err(http.refusal(problem.into()));
            }
        }
        Err(Refusal::other("the CA keeps rejecting its own nonces"))
    }
}

/// RFC 8555 §7.3.4: the external account binding. It ties the ACME account to a customer account at the CA, by signing the
/// `public` key with the secret that the CA gave the operator.
fn binding(id: &str, secret: &Secret, url: &str, public: &Value) -> Result<Value, Refusal> {
    let text = secret.reveal().trim().trim_end_matches('=');
    let key = BASE64_URL
        .decode(text)
        .map_err(|_| Refusal::other("acme.external_account_key is not base64url"))?;
    let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
    let head = json!({ "alg": "HS256", "kid": id, "url": url });
    Ok(signed(&head, public, |bytes| {
        hmac::sign(&key, bytes).as_ref().to_vec()
    }))
}

/// Builds a JSON Web Signature in the flattened serialisation (RFC 7515 §7.2.2).
fn signed(head: &Value, payload: &Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> Value {
    let encoded = |value: &Value| BASE64_URL.encode(value.to_string());
    let (head, payload) = (encoded(head), encoded(payload));
    let signature = sign(format!("{head}.{payload}").as_bytes());
    json!({ "protected": head, "payload": payload, "signature": BASE64_URL.encode(signature) })
}

async fn send_request(
    http: &Http,
    method: Method,
    url: &str,
    body: Vec<u8>,
) -> Result<BytesResponse, Refusal> {
    let request = Request::builder().method(method).uri(url);
    let request = request.header(header::CONTENT_TYPE, "application/jose+json");
    let request = request.body(BodyWrapper::from(body));
    let request = request.map_err(|error| Refusal::other(format!("{url}: {error}")))?;
    http.request(request)
        .await
        .map_err(|error| http.refusal(error))
}

async fn body(mut answer: BytesResponse) -> Result<Bytes, Refusal> {
    answer.body.into_bytes().await.map_err(Refusal::other)
}

fn header_value(answer: &BytesResponse, header: &str) -> Option<String> {
    let value = answer.parts.headers.get(header)?;
    value.to_str().ok().map(str::to_owned)
}

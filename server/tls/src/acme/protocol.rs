//! Converts between the ACME library's types and Eider's: an order's state at the CA, challenges, and certificate requests.

use std::collections::HashSet;
use std::time::{SystemTime, UNIX_EPOCH};

use eider_config::Proof;
use instant_acme::{
    AuthorizationHandle, AuthorizationStatus, ChallengeStatus, ChallengeType, OrderStatus,
};
use rcgen::{CertificateParams, DistinguishedName, KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::client::{self, Refusal};
use super::orders::{Answer, Issued, Order, OrderState, Pause, Validation};
use super::renewal_time::Window;
use crate::certificate::CertificateInfo;

/// Converts a time to Unix seconds.
pub fn seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
}

pub fn random() -> u64 {
    let mut bytes = [0; 8];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system has randomness");
    u64::from_be_bytes(bytes)
}

/// A key for a certificate, as PEM.
pub fn new_key() -> String {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256);
    key.expect("the system has randomness").serialize_pem()
}

/// Builds the certificate signing request (RFC 8555 §7.4) with the order's stored key.
pub fn request(order: &Order) -> Result<Vec<u8>, Refusal> {
    let build_csr = || {
        let mut params = CertificateParams::new(order.names.clone())?;
        params.distinguished_name = DistinguishedName::new();
        let request = params.serialize_request(&KeyPair::from_pem(&order.key)?)?;
        Ok(request.der().to_vec())
    };
    build_csr().map_err(|error: rcgen::Error| Refusal::other(error))
}

/// The leaf certificate of a chain.
pub fn leaf(issued: &Issued) -> Option<CertificateDer<'static>> {
    CertificateDer::from_pem_slice(issued.chain.as_bytes()).ok()
}

/// Parses an issued certificate, and chooses its renewal time.
pub fn issued(chain: String, key: String, now: u64) -> Result<Issued, Refusal> {
    let leaf = CertificateDer::from_pem_slice(chain.as_bytes());
    let leaf = leaf
        .map_err(|error| Refusal::other(format!("the CA sent an invalid certificate: {error}")))?;
    let info = CertificateInfo::read(&leaf).map_err(Refusal::other)?;
    let (begins, ends) = (seconds(info.not_before), seconds(info.not_after));
    Ok(Issued {
        names: info.names,
        chain,
        key,
        ends,
        renewed_at: Window::from_lifetime(begins, ends).moment(None, random()),
        // No pause, so that renewal information is requested at once.
        asked_at: Pause {
            began: now,
            seconds: 0,
        },
    })
}

fn challenge(proof: Proof) -> ChallengeType {
    match proof {
        Proof::TlsAlpn01 => ChallengeType::TlsAlpn01,
        Proof::Http01 => ChallengeType::Http01,
        Proof::Dns01 => ChallengeType::Dns01,
    }
}

/// The status of the order, and of each name if the order is pending or invalid. `ready_tokens` identifies the challenges that
/// this process has reported as ready, which the CA may still list as pending.
pub async fn ca_state(
    order: &mut instant_acme::Order,
    proof: Proof,
    ready_tokens: &HashSet<String>,
) -> Result<OrderState, instant_acme::Error> {
    let state = order.state();
    let status = state.status;
    let problem = state.error.as_ref().map(client::describe_problem);
    let mut names = Vec::new();
    if matches!(status, OrderStatus::Pending | OrderStatus::Invalid) {
        let mut authorizations = order.authorizations();
        while let Some(one) = authorizations.next().await {
            let mut one = one?;
            let name = one.identifier().to_string();
            let validation = validation(&mut one, &name, proof, ready_tokens);
            names.push((name, validation));
        }
    }
    Ok(OrderState {
        status,
        names,
        problem,
    })
}

/// The validation status of one name, read from its authorization. `proof` is the type of challenge to use.
fn validation<'a>(
    one: &'a mut AuthorizationHandle<'a>,
    name: &str,
    proof: Proof,
    ready_tokens: &HashSet<String>,
) -> Validation {
    let errors = one.challenges.iter().filter_map(|one| one.error.as_ref());
    let error = errors.map(client::describe_problem).next();
    match one.status {
        AuthorizationStatus::Valid => return Validation::Valid,
        AuthorizationStatus::Pending => {}
        _ => {
            return Validation::Invalid(
                error.unwrap_or_else(|| "the CA rejected the authorization".to_owned()),
            );
        }
    }
    let Some(challenge) = one.challenge(challenge(proof)) else {
        return Validation::Invalid(format!("the CA offers no {proof} challenge for this name"));
    };
    let token = challenge.token.clone();
    match challenge.status {
        ChallengeStatus::Invalid => Validation::Invalid(error.unwrap_or_default()),
        status => Validation::Open {
            is_ready: status != ChallengeStatus::Pending || ready_tokens.contains(&token),
            answer: Answer {
                name: name.to_owned(),
                text: challenge.key_authorization().as_str().to_owned(),
                token,
            },
        },
    }
}

/// Reports the pending challenges as ready for validation. If one report fails, the others are still sent.
pub async fn report_ready(
    order: &mut instant_acme::Order,
    proof: Proof,
) -> Result<(), instant_acme::Error> {
    let mut outcome = Ok(());
    let mut authorizations = order.authorizations();
    while let Some(one) = authorizations.next().await {
        let mut one = one?;
        if one.status == AuthorizationStatus::Pending
            && let Some(mut challenge) = one.challenge(challenge(proof))
            && challenge.status == ChallengeStatus::Pending
        {
            outcome = outcome.and(challenge.set_ready().await);
        }
    }
    outcome
}

//! RFC 8737: responds to the `tls-alpn-01` challenge, with which a CA validates that a name points to this server.

use std::io;
use std::sync::Arc;

use ::aws_lc_rs::digest;
use rcgen::{CertificateParams, CustomExtension, KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::ClientHello;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::io::AsyncWriteExt as _;
use tokio_rustls::StartHandshake;

use super::{HandshakeError, refuse};
use crate::acme::{ALPN_PROTOCOL, Answer};
use crate::{ClientSocket, Error, TlsContext};

/// Whether the peer is a validating CA, which offers only this ALPN protocol (§3).
pub fn is_challenge(hello: &ClientHello<'_>) -> bool {
    let protocols = hello.alpn().map(Iterator::collect::<Vec<_>>);
    protocols.is_some_and(|all| all == [ALPN_PROTOCOL])
}

/// Presents the challenge certificate and closes. This never results in a usable connection.
pub async fn respond(
    context: &TlsContext,
    start: StartHandshake<ClientSocket>,
    name: Option<String>,
) -> HandshakeError {
    let answer = match (context.published.get(), &name) {
        (Some(published), Some(name)) => published.answer(|one| one.name == *name).await,
        _ => None,
    };
    let config = match answer.map(|answer| config(&answer)) {
        Some(Ok(config)) => config,
        Some(Err(error)) => return io::Error::other(error).into(),
        None => return refuse(start, name).await,
    };
    let handshake = async {
        let mut stream = start.into_stream(Arc::new(config)).await?;
        stream.shutdown().await
    };
    match handshake.await {
        Ok(()) => HandshakeError::ChallengeAnswered(name.unwrap_or_default()),
        Err(error) => error.into(),
    }
}

/// Builds a configuration that presents a self-signed certificate with the digest of the challenge response (§3).
fn config(answer: &Answer) -> Result<ServerConfig, Error> {
    let proof = digest::digest(&digest::SHA256, answer.text.as_bytes());
    let mut params = CertificateParams::new([answer.name.clone()])?;
    let extension = CustomExtension::new_acme_identifier(proof.as_ref());
    params.custom_extensions = vec![extension];
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let certificate = params.self_signed(&key)?;
    let key = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
    // Built directly, because the usual rustls constructor rejects the challenge's critical extension.
    let certified_key = CertifiedKey::new(
        vec![certificate.der().clone()],
        aws_lc_rs::sign::any_supported_type(&key)?,
    );
    let provider = Arc::new(aws_lc_rs::default_provider());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified_key)));
    config.alpn_protocols = vec![ALPN_PROTOCOL.to_vec()];
    Ok(config)
}

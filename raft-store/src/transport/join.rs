//! The protocol for requesting a certificate, either to join with the join secret or to renew one.
//!
//! A message is a two-byte length and a body of at most 4 KiB. A joiner sends a *proof* for each of its one or two secrets: an
//! HMAC over the connection's TLS exporter value. The member answers with its own proof or a refusal. Neither trusts the other
//! before that. A renewal skips the proofs. Next comes a request (PKCS #10). Its answer is the byte 0, the CA's certificate and
//! the new certificate, or else the byte 1 and a reason.
//!
//! The request must be for the key that opened the TLS connection, and the registry permanently binds each member id to one key. A
//! joiner therefore cannot get a certificate for another member's id.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::authority;
use super::certificate::{self, Authority, CERTIFICATE_BYTES, CertificateInfo};
use super::credentials::Granted;
use super::registry::{Bound, Registry};
use super::secret::{JoinSecret, PROOF_BYTES, Side};
use crate::codec::{self, Reader, Writer};
use crate::ids::MemberId;
use crate::random::Random;

/// The maximum size of a message body.
const MESSAGE_BYTES: usize = 4096;
/// Maximum number of secrets that are valid at once.
pub const MAX_SECRETS: usize = 2;
const FORMAT: u8 = 1;
/// Label of the TLS exporter value that the proofs cover.
pub(crate) const EXPORTER: &[u8] = b"EXPORTER-raft-store-join";

/// Why a certificate request was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the join secret does not match")]
    Secret,
    /// Trusted only after the sender has proved that it knows the secret.
    #[error("the contacted member has no cluster yet")]
    NoCluster,
    #[error("the contacted member cannot sign certificates at the moment")]
    NotNow,
    #[error("this member's id is registered with another key")]
    OtherKey,
    #[error("this member was removed")]
    Removed,
    #[error("the request was not understood")]
    Request,
}

impl Refusal {
    /// A refusal's position here is its byte in the protocol, so the order must not change.
    const ALL: [Refusal; 6] = [
        Refusal::Secret,
        Refusal::NoCluster,
        Refusal::NotNow,
        Refusal::OtherKey,
        Refusal::Removed,
        Refusal::Request,
    ];

    fn byte(self) -> u8 {
        // The six values fit in a byte.
        Self::ALL.iter().position(|it| *it == self).unwrap_or(0) as u8
    }
}

/// Why a certificate request failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("{0}")]
    Codec(#[from] codec::Error),
    #[error("a message of {0} bytes")]
    Length(usize),
    /// A refusal was sent or received.
    #[error("refused: {0}")]
    Refused(#[from] Refusal),
    /// The contacted member does not know the secret.
    #[error("the contacted member did not prove that it knows the join secret")]
    Unproven,
    #[error("{0}")]
    Certificate(#[from] certificate::Error),
}

pub(crate) trait JoinStream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> JoinStream for T {}

async fn send(stream: &mut impl JoinStream, body: &[u8]) -> Result<(), Error> {
    if body.len() > MESSAGE_BYTES {
        return Err(Error::Length(body.len()));
    }
    let mut message = (body.len() as u16).to_be_bytes().to_vec();
    message.extend(body);
    stream.write_all(&message).await?;
    Ok(stream.flush().await?)
}

pub(crate) async fn receive(stream: &mut impl JoinStream) -> Result<Vec<u8>, Error> {
    let length = usize::from(stream.read_u16().await?);
    if length > MESSAGE_BYTES {
        return Err(Error::Length(length));
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    Ok(body)
}

/// Sends a refusal and returns it as the error.
pub(crate) async fn refuse(stream: &mut impl JoinStream, reason: Refusal) -> Result<(), Error> {
    send(stream, &[1, reason.byte()]).await?;
    Err(reason.into())
}

/// Returns the body of an answer, or its refusal as an error.
fn read_answer(body: &[u8]) -> Result<Reader<'_>, Error> {
    let mut from = Reader::new(body);
    if from.u8("answer")? == 0 {
        return Ok(from);
    }
    let reason = usize::from(from.u8("reason")?);
    Err(Refusal::ALL
        .get(reason)
        .copied()
        .unwrap_or(Refusal::NotNow)
        .into())
}

/// Proves to the contacted member that this joiner knows a join secret, and verifies the member's proof.
pub(crate) async fn prove(
    stream: &mut impl JoinStream,
    exporter: &[u8; 32],
    secrets: &[JoinSecret],
) -> Result<(), Error> {
    let secrets = &secrets[..secrets.len().min(MAX_SECRETS)];
    let mut to = Writer::new(MESSAGE_BYTES);
    to.u8(FORMAT);
    to.u8(secrets.len() as u8);
    for secret in secrets {
        to.raw(&secret.prove(Side::Joiner, exporter));
    }
    send(stream, &to.finish("proofs")?).await?;
    let body = receive(stream).await?;
    let mut from = read_answer(&body)?;
    let proof: [u8; PROOF_BYTES] = from.array("proof")?;
    from.finish("proof")?;
    let verifies = |secret: &JoinSecret| secret.is_proof(Side::Member, exporter, &proof);
    // Check every secret to avoid a timing leak.
    let matching = secrets.iter().filter(|secret| verifies(secret)).count();
    if matching == 0 {
        return Err(Error::Unproven);
    }
    Ok(())
}

/// Parses a joiner's first message.
pub(crate) fn read_proofs(body: &[u8]) -> Result<Vec<[u8; PROOF_BYTES]>, Error> {
    let mut from = Reader::new(body);
    let format = from.u8("format")?;
    let count = usize::from(from.u8("count")?);
    if format != FORMAT || count > MAX_SECRETS {
        return Err(Refusal::Request.into());
    }
    let proofs = (0..count).map(|_| from.array("proof"));
    let proofs = proofs.collect::<Result<_, _>>()?;
    from.finish("proofs")?;
    Ok(proofs)
}

/// Verifies that a joiner knows a join secret, and replies with this member's proof.
pub(crate) async fn check_proofs(
    stream: &mut impl JoinStream,
    exporter: &[u8; 32],
    secrets: &[JoinSecret],
) -> Result<(), Error> {
    let proofs = read_proofs(&receive(stream).await?)?;
    let mut known = None;
    for secret in secrets.iter().take(MAX_SECRETS) {
        for proof in &proofs {
            if secret.is_proof(Side::Joiner, exporter, proof) {
                known = Some(secret);
            }
        }
    }
    let Some(secret) = known else {
        return refuse(stream, Refusal::Secret).await;
    };
    let proof = secret.prove(Side::Member, exporter);
    send(stream, &[&[0], &proof[..]].concat()).await
}

/// Sends a certificate request, and checks that the issued certificate names the id and key in `owner`.
pub(crate) async fn ask(
    stream: &mut impl JoinStream,
    request: &[u8],
    owner: (MemberId, [u8; 32]),
) -> Result<Granted, Error> {
    send(stream, request).await?;
    let body = receive(stream).await?;
    let mut from = read_answer(&body)?;
    let authority = Authority::parse(from.bytes(CERTIFICATE_BYTES, "authority")?)?;
    let certificate = from.bytes(CERTIFICATE_BYTES, "certificate")?;
    let granted = Granted::new(authority, certificate, owner)?;
    from.finish("certificate")?;
    Ok(granted)
}

/// The dependencies for issuing certificates.
pub(crate) struct CertificateIssuer<'a> {
    /// `None`: this member has no cluster yet.
    pub(crate) registry: Option<&'a dyn Registry>,
    pub(crate) secrets: &'a [JoinSecret],
    pub(crate) now: i64,
    pub(crate) random: &'a dyn Random,
}

impl CertificateIssuer<'_> {
    /// Issues a certificate. The key and name in `request` must match the certificate presented on the connection.
    pub(crate) async fn grant(
        &self,
        request: &[u8],
        presented: &CertificateInfo,
    ) -> Result<Granted, Refusal> {
        let registry = self.registry.ok_or(Refusal::NoCluster)?;
        let requested = certificate::read_request(request).map_err(|_| Refusal::Request)?;
        let owner = (requested.member, requested.key);
        if owner != (presented.member, presented.key) {
            return Err(Refusal::Request);
        }
        let not_now = |_| Refusal::NotNow;
        let sealed = registry.authority().map_err(not_now)?;
        // The store holds the CA and its private key sealed with a join secret.
        let (sealed, _) = sealed.ok_or(Refusal::NotNow)?;
        let opened = authority::open(&sealed, self.secrets).map_err(|error| {
            tracing::warn!(%error, "this member cannot sign certificates");
            Refusal::NotNow
        })?;
        let bound = registry.bind(requested.member, requested.key).await;
        match bound.map_err(not_now)? {
            Bound::Yes => {}
            Bound::OtherKey => return Err(Refusal::OtherKey),
            Bound::Removed => return Err(Refusal::Removed),
        }
        let signer = opened.signer;
        let (authority, key) = (&signer.authority, &signer.key);
        let issued = certificate::issue(authority, key, &requested, self.now, self.random);
        issued
            .and_then(|issued| Granted::new(signer.authority.clone(), &issued, owner))
            .map_err(|error| {
                tracing::error!(%error, "a certificate could not be signed");
                Refusal::NotNow
            })
    }
}

/// Sends the issued certificate with its CA, or sends the refusal and returns it as the error.
pub(crate) async fn answer(
    stream: &mut impl JoinStream,
    granted: Result<Granted, Refusal>,
) -> Result<(), Error> {
    let granted = match granted {
        Ok(granted) => granted,
        Err(reason) => return refuse(stream, reason).await,
    };
    let mut to = Writer::new(MESSAGE_BYTES);
    to.u8(0);
    to.bytes(&granted.authority.der);
    to.bytes(&granted.certificate);
    send(stream, &to.finish("certificate")?).await
}

#[cfg(test)]
pub(super) mod tests;

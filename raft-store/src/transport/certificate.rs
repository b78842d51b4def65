//! Creates, requests and verifies member certificates. Only one form is accepted: X.509 v3 with an Ed25519 key, signed directly
//! by the cluster CA, and named by a single URI that contains the member's id.
//!
//! Validity dates are enforced only if they are off by 30 days or more, because a wrong clock is more likely than a key stolen
//! months ago.

use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName,
    DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose, PKCS_ED25519, PublicKeyData, SanType,
    SerialNumber,
};
use rustls::pki_types::{CertificateDer, CertificateSigningRequestDer};
use time::OffsetDateTime;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::oid_registry::OID_SIG_ED25519;
use x509_parser::prelude::FromDer;

use crate::ids::MemberId;
use crate::random::Random;

pub(crate) const DAY_SECONDS: i64 = 24 * 60 * 60;
/// How long a member's certificate is valid.
pub(crate) const VALID_SECONDS: i64 = 90 * DAY_SECONDS;
/// Certificates are backdated by this much to allow for clock skew.
const BACKDATE_SECONDS: i64 = DAY_SECONDS;
/// Validity dates that are off by less than this are accepted, and logged.
pub(crate) const TOLERATED_SECONDS: i64 = 30 * DAY_SECONDS;
/// The CA's dates are never checked: replacing the CA would mean replacing the cluster.
const AUTHORITY_SECONDS: i64 = 100 * 365 * DAY_SECONDS;
/// Maximum size of a certificate or request. Ours have about 400 bytes.
pub(crate) const CERTIFICATE_BYTES: usize = 2048;
const NAME_PREFIX: &str = "raft-store:member:";

/// Why a certificate was rejected or could not be created.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the certificate cannot be parsed")]
    Unreadable,
    #[error("the certificate was issued by another CA")]
    Foreign,
    #[error("the certificate does not name a member")]
    Name,
    /// The certificate's dates, or the clock of either member, are wrong by 30 days or more.
    #[error(
        "the certificate's validity dates are off by {days} days; check the clocks of both members"
    )]
    ClockOrCertificate { days: i64 },
    #[error("the certificate request is for another key, or its signature is invalid")]
    Request,
    #[error("cannot create the certificate: {0}")]
    Made(String),
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Made(error.to_string())
}

/// The relevant fields of a member certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CertificateInfo {
    pub(crate) member: MemberId,
    pub(crate) key: [u8; 32],
    /// Seconds since 1970.
    pub(crate) begins: i64,
    pub(crate) ends: i64,
}

impl CertificateInfo {
    /// How many seconds `now` is outside the validity period.
    pub(crate) fn wrong_by(&self, now: i64) -> i64 {
        let early = self.begins.saturating_sub(now);
        early.max(now.saturating_sub(self.ends)).max(0)
    }

    /// Fails if `now` is at least [`TOLERATED_SECONDS`] outside the validity period.
    pub(crate) fn check_dates(&self, now: i64) -> Result<(), Error> {
        let wrong = self.wrong_by(now);
        if wrong < TOLERATED_SECONDS {
            return Ok(());
        }
        let days = wrong / DAY_SECONDS;
        Err(Error::ClockOrCertificate { days })
    }

    /// Whether to renew it: a third of its lifetime has passed, or it is not valid yet.
    pub(crate) fn needs_renewal(&self, now: i64) -> bool {
        now < self.begins || now - self.begins >= VALID_SECONDS / 3
    }
}

/// The CA certificate. It is trusted only because it came from a peer that knew the join secret.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Authority {
    pub(crate) der: CertificateDer<'static>,
    key: [u8; 32],
    /// DER-encoded.
    subject: Vec<u8>,
}

impl Authority {
    pub(crate) fn parse(der: &[u8]) -> Result<Self, Error> {
        let certificate = parse(der)?;
        let key = ed25519_key(&certificate)?;
        let is_authority = certificate
            .basic_constraints()
            .map_err(|_| Error::Unreadable)?
            .is_some_and(|constraints| constraints.value.ca);
        if !is_authority || !is_signed_by(&certificate, &key) {
            return Err(Error::Unreadable);
        }
        Ok(Self {
            der: CertificateDer::from(der.to_vec()),
            key,
            subject: certificate.subject().as_raw().to_vec(),
        })
    }

    /// Parses a certificate and verifies that this CA signed it. Does not check dates.
    pub(crate) fn check(&self, der: &[u8]) -> Result<CertificateInfo, Error> {
        let certificate = parse(der)?;
        let ours = certificate.issuer().as_raw() == self.subject;
        if !ours || !is_signed_by(&certificate, &self.key) {
            return Err(Error::Foreign);
        }
        read_info(&certificate)
    }
}

/// Parses and verifies the self-signed certificate of a joining member.
pub(crate) fn check_self_signed(der: &[u8]) -> Result<CertificateInfo, Error> {
    let certificate = parse(der)?;
    let info = read_info(&certificate)?;
    if !is_signed_by(&certificate, &info.key) {
        return Err(Error::Foreign);
    }
    Ok(info)
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, Error> {
    if der.len() > CERTIFICATE_BYTES {
        return Err(Error::Unreadable);
    }
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(Error::Unreadable),
    }
}

fn ed25519_key(certificate: &X509Certificate<'_>) -> Result<[u8; 32], Error> {
    let key = certificate.public_key();
    if key.algorithm.algorithm != OID_SIG_ED25519 || key.subject_public_key.unused_bits != 0 {
        return Err(Error::Unreadable);
    }
    let bytes: &[u8] = &key.subject_public_key.data;
    bytes.try_into().map_err(|_| Error::Unreadable)
}

fn is_signed_by(certificate: &X509Certificate<'_>, key: &[u8; 32]) -> bool {
    let signed = certificate.tbs_certificate.as_ref();
    let algorithms = [
        &certificate.signature_algorithm,
        &certificate.tbs_certificate.signature,
    ];
    algorithms.iter().all(|it| it.algorithm == OID_SIG_ED25519)
        && UnparsedPublicKey::new(&ED25519, key)
            .verify(signed, &certificate.signature_value.data)
            .is_ok()
}

fn read_info(certificate: &X509Certificate<'_>) -> Result<CertificateInfo, Error> {
    let mut member = None;
    for extension in certificate.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::SubjectAlternativeName(names) => {
                member = member_of(&names.general_names);
            }
            ParsedExtension::BasicConstraints(constraints) if constraints.ca => {
                return Err(Error::Name);
            }
            ParsedExtension::BasicConstraints(_) | ParsedExtension::KeyUsage(_) => {}
            _ if extension.critical => return Err(Error::Unreadable),
            _ => {}
        }
    }
    Ok(CertificateInfo {
        member: member.ok_or(Error::Name)?,
        key: ed25519_key(certificate)?,
        begins: certificate.validity().not_before.timestamp(),
        ends: certificate.validity().not_after.timestamp(),
    })
}

fn member_of(names: &[GeneralName<'_>]) -> Option<MemberId> {
    match names {
        [GeneralName::URI(name)] => parse_name(name),
        _ => None,
    }
}

/// Accepts only the canonical spelling.
fn parse_name(name: &str) -> Option<MemberId> {
    let digits = name.strip_prefix(NAME_PREFIX)?;
    let member = MemberId(u64::from_str_radix(digits, 16).ok()?);
    (member.to_string() == digits).then_some(member)
}

fn name_of(member: MemberId) -> Result<Vec<SanType>, Error> {
    let name = format!("{NAME_PREFIX}{member}")
        .try_into()
        .map_err(failed)?;
    Ok(vec![SanType::URI(name)])
}

/// A random, positive 16-byte serial number.
fn serial(random: &dyn Random) -> SerialNumber {
    let mut bytes = [0; 16];
    random.fill(&mut bytes);
    // A clear top bit makes it positive, and setting the next one keeps its DER encoding at 16 bytes.
    bytes[0] = (bytes[0] & 0x7f) | 0x40;
    SerialNumber::from_slice(&bytes)
}

fn date(unix_seconds: i64) -> Result<OffsetDateTime, Error> {
    OffsetDateTime::from_unix_timestamp(unix_seconds).map_err(failed)
}

fn params(
    common_name: String,
    serial: SerialNumber,
    begins: i64,
    ends: i64,
) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.serial_number = Some(serial);
    params.not_before = date(begins)?;
    params.not_after = date(ends)?;
    Ok(params)
}

fn member_params(
    member: MemberId,
    now: i64,
    random: &dyn Random,
) -> Result<CertificateParams, Error> {
    let (begins, ends) = (
        now.saturating_sub(BACKDATE_SECONDS),
        now.saturating_add(VALID_SECONDS),
    );
    let mut params = params(member.to_string(), serial(random), begins, ends)?;
    params.subject_alt_names = name_of(member)?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    Ok(params)
}

pub(crate) fn new_key() -> Result<KeyPair, Error> {
    KeyPair::generate_for(&PKCS_ED25519).map_err(failed)
}

/// Reads a key that [`KeyPair::serialized_der`] wrote.
pub(crate) fn read_key(pkcs8: &[u8]) -> Result<KeyPair, Error> {
    let key = rustls::pki_types::PrivatePkcs8KeyDer::from(pkcs8);
    KeyPair::from_pkcs8_der_and_sign_algo(&key, &PKCS_ED25519).map_err(|_| Error::Unreadable)
}

/// The 32 bytes of a public key.
pub(crate) fn public_key(key: &KeyPair) -> [u8; 32] {
    key.public_key_raw()
        .try_into()
        .expect("every key here is Ed25519")
}

/// Creates a CA certificate.
pub(crate) fn new_authority(
    key: &KeyPair,
    now: i64,
    random: &dyn Random,
) -> Result<Authority, Error> {
    let name = format!("raft-store authority {:08x}", random.u64() >> 32);
    let ends = now.saturating_add(AUTHORITY_SECONDS);
    let mut params = params(name, serial(random), now, ends)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let certificate = params.self_signed(key).map_err(failed)?;
    Authority::parse(certificate.der())
}

/// Creates the certificate that a member presents until the CA has issued one.
pub(crate) fn self_signed(
    member: MemberId,
    key: &KeyPair,
    now: i64,
    random: &dyn Random,
) -> Result<CertificateDer<'static>, Error> {
    let params = member_params(member, now, random)?;
    Ok(params.self_signed(key).map_err(failed)?.der().clone())
}

/// Creates a certificate signing request.
pub(crate) fn request(member: MemberId, key: &KeyPair) -> Result<Vec<u8>, Error> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.subject_alt_names = name_of(member)?;
    let request = params.serialize_request(key).map_err(failed)?;
    Ok(request.der().to_vec())
}

/// The member and key of a verified signing request.
pub(crate) struct Requested {
    pub(crate) member: MemberId,
    pub(crate) key: [u8; 32],
    public: rcgen::PublicKey,
}

/// Reads a request and checks its signature.
pub(crate) fn read_request(der: &[u8]) -> Result<Requested, Error> {
    if der.len() > CERTIFICATE_BYTES {
        return Err(Error::Unreadable);
    }
    let request =
        CertificateSigningRequestParams::from_der(&CertificateSigningRequestDer::from(der))
            .map_err(|_| Error::Request)?;
    let public = request.public_key;
    if public.algorithm() != &PKCS_ED25519 {
        return Err(Error::Request);
    }
    let key = public.der_bytes().try_into().map_err(|_| Error::Request)?;
    match &request.params.subject_alt_names[..] {
        [SanType::URI(name)] => {
            let member = parse_name(name.as_str()).ok_or(Error::Name)?;
            Ok(Requested {
                member,
                key,
                public,
            })
        }
        _ => Err(Error::Name),
    }
}

/// Issues a certificate signed by the CA. Only the member id and the key are taken from the request.
pub(crate) fn issue(
    authority: &Authority,
    authority_key: &KeyPair,
    requested: &Requested,
    now: i64,
    random: &dyn Random,
) -> Result<CertificateDer<'static>, Error> {
    let issuer = Issuer::from_ca_cert_der(&authority.der, authority_key).map_err(failed)?;
    let params = member_params(requested.member, now, random)?;
    let certificate = params
        .signed_by(&requested.public, &issuer)
        .map_err(failed)?;
    // Never issue a certificate that this member would reject.
    let info = authority.check(certificate.der())?;
    if (info.member, info.key) != (requested.member, requested.key) {
        return Err(Error::Request);
    }
    Ok(certificate.der().clone())
}

#[cfg(test)]
mod tests;

//! Valid and invalid server certificates, and the CA that issues them.

use anyhow::{Context, Result};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};

/// The kind of certificate that a host presents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Certificate {
    /// Valid for server and client authentication, as public certificates were until 2026.
    Both,
    /// Valid only for server authentication, as public CAs now issue them.
    Server,
    /// Valid only for client authentication.
    Client,
    /// Past its expiry date.
    Expired,
    /// Valid for another domain.
    OtherName,
    /// Has the domain only in its common name, without a subject alternative name.
    CommonName,
    /// A wildcard that is one level too high to match.
    Wildcard,
    /// Valid for a homograph of the domain.
    LookAlike,
    /// Not signed by the CA.
    SelfSigned,
}

impl Certificate {
    const ALL: [Self; 9] = [
        Self::Both,
        Self::Server,
        Self::Client,
        Self::Expired,
        Self::OtherName,
        Self::CommonName,
        Self::Wildcard,
        Self::LookAlike,
        Self::SelfSigned,
    ];

    /// Its name in domains and in protocol scripts.
    pub fn name(self) -> &'static str {
        match self {
            Self::Both => "both",
            Self::Server => "server",
            Self::Client => "client",
            Self::Expired => "expired",
            Self::OtherName => "other-name",
            Self::CommonName => "common-name",
            Self::Wildcard => "wildcard",
            Self::LookAlike => "look-alike",
            Self::SelfSigned => "self-signed",
        }
    }

    /// The inverse of [`Self::name`].
    pub fn named(name: &str) -> Result<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|one| one.name() == name)
            .context("no such certificate")
    }

    /// The subject alternative names.
    fn names(self, host: &[String]) -> Vec<String> {
        match self {
            Self::OtherName => vec!["somebody-else.example".to_owned()],
            Self::CommonName => Vec::new(),
            Self::Wildcard => {
                let above = host.iter().filter_map(|name| name.split_once('.'));
                let above = above.filter_map(|(_, rest)| rest.split_once('.'));
                above.map(|(_, rest)| format!("*.{rest}")).collect()
            }
            // Substitute a Cyrillic a, and encode the name as Punycode.
            Self::LookAlike => {
                let alike = host.iter().map(|name| name.replacen('a', "\u{430}", 1));
                alike
                    .filter_map(|name| idna::domain_to_ascii(&name).ok())
                    .collect()
            }
            _ => host.to_vec(),
        }
    }
}

/// The CA that all test servers trust.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// Its own certificate.
    pub pem: String,
}

fn params(names: Vec<String>, common_name: &str) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(names)?;
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    // ejabberd rejects rcgen's default validity period.
    (params.not_before, params.not_after) = (date_time_ymd(2024, 1, 1), date_time_ymd(2049, 1, 1));
    Ok(params)
}

impl Authority {
    /// Generates a CA.
    pub fn new() -> Result<Self> {
        let mut params = params(Vec::new(), "Authority of the tests")?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        let pem = params.self_signed(&key)?.pem();
        let issuer = Issuer::new(params, key);
        Ok(Self { issuer, pem })
    }

    /// A certificate for these names, and its key.
    pub fn certify(
        &self,
        names: &[String],
        kind: Certificate,
    ) -> Result<(rcgen::Certificate, KeyPair)> {
        let mut params = params(kind.names(names), &names[0])?;
        let (server, client) = (
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        );
        params.extended_key_usages = match kind {
            Certificate::Both => vec![server, client],
            Certificate::Client => vec![client],
            _ => vec![server],
        };
        // RFC 5280 requires it, and Python checks that.
        params.use_authority_key_identifier_extension = true;
        if kind == Certificate::Expired {
            params.not_after = date_time_ymd(2025, 1, 1);
        }
        let key = KeyPair::generate()?;
        let made = match kind {
            Certificate::SelfSigned => params.self_signed(&key)?,
            _ => params.signed_by(&key, &self.issuer)?,
        };
        Ok((made, key))
    }
}

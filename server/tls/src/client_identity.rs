//! RFC 6120 §13.7.1, XEP-0178: extracts the XMPP addresses and service names from a certificate.

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer as _;

use crate::certificate::alternative_names;

/// id-on-xmppAddr.
const XMPP_ADDR: &str = "1.3.6.1.5.5.7.8.5";
/// id-on-dnsSRV (RFC 4985).
const SRV_NAME: &str = "1.3.6.1.5.5.7.8.7";
/// The maximum number of names of one kind that are read from a certificate.
const MAX_NAMES: usize = 32;

/// The `xmppAddr` entries of the subjectAltName, as written. Empty if there are none or the certificate cannot be parsed.
pub fn xmpp_addresses(certificate: &[u8]) -> Vec<String> {
    let Ok((_, certificate)) = X509Certificate::from_der(certificate) else {
        return Vec::new();
    };
    other_names(&certificate, XMPP_ADDR, UTF8_STRING)
}

/// The certificate's `notBefore` in Unix seconds, which is all that it tells of when it was issued.
pub fn valid_from(certificate: &[u8]) -> Option<i64> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    Some(certificate.validity().not_before.timestamp())
}

/// The `SRVName` entries, as `_xmpp-server.example.org`, in lower case.
pub(crate) fn service_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let mut names = other_names(certificate, SRV_NAME, IA5_STRING);
    names
        .iter_mut()
        .for_each(|name| name.make_ascii_lowercase());
    names
}

const UTF8_STRING: u8 = 0x0c;
const IA5_STRING: u8 = 0x16;

fn other_names(certificate: &X509Certificate<'_>, wanted_oid: &str, string_tag: u8) -> Vec<String> {
    let names = alternative_names(certificate).iter();
    let names = names.filter_map(|name| match name {
        GeneralName::OtherName(oid, value) if oid.to_id_string() == wanted_oid => {
            text(value, string_tag).map(str::to_owned)
        }
        _ => None,
    });
    names.take(MAX_NAMES).collect()
}

/// Decodes a DER string with this tag, which may be wrapped in `[0] EXPLICIT`.
fn text(der: &[u8], string_tag: u8) -> Option<&str> {
    const EXPLICIT_0: u8 = 0xa0;
    let der = match der.first()? {
        &EXPLICIT_0 => content(der)?,
        _ => der,
    };
    if *der.first()? != string_tag {
        return None;
    }
    std::str::from_utf8(content(der)?).ok()
}

/// The content of one DER element that fills its input.
fn content(der: &[u8]) -> Option<&[u8]> {
    let (header, len) = match *der.get(1)? {
        len @ 0..=0x7f => (2, usize::from(len)),
        0x81 => (3, usize::from(*der.get(2)?)),
        0x82 => (
            4,
            usize::from(*der.get(2)?) << 8 | usize::from(*der.get(3)?),
        ),
        _ => return None,
    };
    (der.len() == header + len).then(|| &der[header..])
}

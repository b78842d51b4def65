//! RFC 7468: reads certificates and keys from a file in the forms found in practice: concatenated, with a byte order mark, or
//! in DER.

use eider_base::text;
use rustls::pki_types::pem::{PemObject as _, SectionKind};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer as _;

/// The certificates and keys in a file.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub certificates: Vec<CertificateDer<'static>>,
    pub keys: Vec<PrivateKeyDer<'static>>,
    /// The label of a block of any other type, such as `ENCRYPTED PRIVATE KEY`.
    pub other: Option<String>,
}

/// Reads PEM, or a single certificate or key in DER.
///
/// # Errors
/// If the file is corrupt, or is PEM with a zero byte, as in UTF-16.
pub(crate) fn read(bytes: &[u8]) -> Result<Contents, String> {
    if let [0x30, 0x80..=0xff, ..] = bytes {
        return der(bytes);
    }
    // The comments around the blocks may be in any code page, but zeros mean that the blocks are unreadable too.
    if bytes.contains(&0) {
        text::decode(bytes.to_vec())?;
    }
    let pem = lines(bytes);
    let mut contents = Contents {
        other: other_label(&pem),
        ..Contents::default()
    };
    for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(&pem) {
        match section {
            Ok((SectionKind::Certificate, der)) => contents.certificates.push(der.into()),
            Ok((kind, der)) => contents.keys.extend(PrivateKeyDer::from_pem(kind, der)),
            // The parser rejects the headers of a key in OpenSSL's older encrypted format as invalid base64.
            Err(_) if contents.is_encrypted() => {}
            Err(error) => return Err(format!("it is corrupt: {error}")),
        }
    }
    Ok(contents)
}

impl Contents {
    /// Whether a key in it needs a passphrase.
    pub fn is_encrypted(&self) -> bool {
        self.other
            .as_deref()
            .is_some_and(|label| label.contains("ENCRYPTED"))
    }

    pub fn is_empty(&self) -> bool {
        self.certificates.is_empty() && self.keys.is_empty()
    }
}

/// Normalises PEM text: removes byte-order marks and indentation, and starts a new line at each `-----BEGIN`, in case files were
/// concatenated without a newline.
fn lines(bytes: &[u8]) -> Vec<u8> {
    let mut pem = Vec::with_capacity(bytes.len() + 1);
    for line in bytes.split(|byte| matches!(byte, b'\n' | b'\r')) {
        let mut rest = line.trim_ascii();
        while let [first, after @ ..] = rest {
            if let Some(after) = rest.strip_prefix(b"\xef\xbb\xbf") {
                rest = after;
                continue;
            }
            if rest.starts_with(b"-----BEGIN ") && !pem.is_empty() {
                pem.push(b'\n');
            }
            pem.push(*first);
            rest = after;
        }
        pem.push(b'\n');
    }
    pem
}

/// The label of a block that is neither a certificate nor a usable key. An encrypted key's label is preferred.
fn other_label(pem: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(pem);
    if text.contains("Proc-Type: 4,ENCRYPTED") {
        return Some("ENCRYPTED PRIVATE KEY".to_owned());
    }
    let labels = text.lines().filter_map(|line| {
        let label = line.strip_prefix("-----BEGIN ")?.strip_suffix("-----")?;
        let known = label == "CERTIFICATE"
            || label.ends_with("PRIVATE KEY") && !label.contains("ENCRYPTED");
        (!known).then(|| label.to_owned())
    });
    labels.max_by_key(|label| label.contains("ENCRYPTED"))
}

/// Reads a single certificate or key in binary (DER) form.
fn der(bytes: &[u8]) -> Result<Contents, String> {
    let mut contents = Contents::default();
    if let Ok((&[], _)) = X509Certificate::from_der(bytes) {
        contents.certificates.push(bytes.to_vec().into());
        return Ok(contents);
    }
    // Look at the version that follows the outer length: PKCS#12 has version 3 (RFC 7292 §4), and keys have 0 or 1.
    let inner = bytes
        .get(2 + usize::from(bytes[1] & 0x7f)..)
        .unwrap_or_default();
    if inner.starts_with(&[2, 1, 3]) {
        contents.other = Some("PKCS12".to_owned());
        return Ok(contents);
    }
    match PrivateKeyDer::try_from(bytes.to_vec()) {
        Ok(key) => contents.keys.push(key),
        Err(_) => contents.other = Some("binary data".to_owned()),
    }
    Ok(contents)
}

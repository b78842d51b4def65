//! Decides how a connection to PostgreSQL is protected: as libpq would protect it, more strictly, or with a refusal.
//!
//! sqlx always trusts the public CAs in addition to `sslrootcert`, and anybody can get a certificate from those for some name.
//! Its `verify-ca` therefore proves nothing, and each setting that verifies the certificate becomes `verify-full`.

use std::io;
use std::io::ErrorKind::{NotFound, PermissionDenied};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::Path;

use sqlx::postgres::PgConnectOptions;
use sqlx::postgres::PgSslMode::{self, Allow, Disable, Prefer, Require, VerifyCa, VerifyFull};

use super::{Environment, Parameter};
use crate::networks::is_allowed;

/// The settings of libpq that demand a protection which sqlx lacks, and what Eider therefore cannot do.
const UNSUPPORTED: [(&str, &str); 8] = [
    ("channel_binding", "use channel binding"),
    ("gssencmode", "use GSSAPI encryption"),
    ("require_auth", "restrict the authentication method"),
    ("requirepeer", "check who runs the server"),
    ("service", "read a service file"),
    ("sslcrl", "check revocation lists"),
    ("sslcrldir", "check revocation lists"),
    ("ssl_min_protocol_version", "refuse TLS 1.2"),
];

/// The values with which those settings demand nothing, in lower case.
const HARMLESS: [&str; 6] = ["", "disable", "prefer", "tlsv1", "tlsv1.1", "tlsv1.2"];

/// The TLS parameters of libpq that do not affect how the server is verified, so that ignoring them is safe.
const IGNORABLE: [&str; 8] = [
    "gsslib",
    "ssl_max_protocol_version",
    "sslcertmode",
    "sslcompression",
    "sslkeylogfile",
    "sslnegotiation",
    "sslpassword",
    "sslsni",
];

/// An unknown parameter with one of these in its name is probably a misspelt security setting, or one of another driver.
const SECURITY_WORDS: [&str; 6] = ["ssl", "tls", "cert", "binding", "require", "verify"];

/// Parts of the errors of rustls and sqlx, and what the operator can do about each.
const ADVICE: [(&str, &str); 5] = [
    (
        "UnsupportedCertVersion",
        "Eider cannot use an X.509 version 1 certificate, even without verifying it. Issue the server's certificate again \
         with a subjectAltName, or set sslmode=disable on a trusted network",
    ),
    (
        "CaUsedAsEndEntity",
        "the server's certificate is marked as a CA, which Eider cannot verify. Issue it again with basicConstraints=CA:FALSE \
         and a subjectAltName",
    ),
    (
        "UnknownIssuer",
        "set sslrootcert to a PEM file with the CA that issued the server's certificate",
    ),
    (
        "not valid for name",
        "Eider checks the host name whenever it verifies a certificate. Connect by a name in the certificate's subjectAltName, \
         or issue it again with this name",
    ),
    (
        "server does not support TLS",
        "sslmode, sslrootcert or the server's public address asks for TLS. Set ssl = on in postgresql.conf, or set \
         sslmode=disable on a trusted network",
    ),
];

/// The TLS settings for sqlx.
pub(super) struct Tls {
    mode: PgSslMode,
    /// The path of the CA file or, as sqlx allows in `PGSSLROOTCERT`, its content.
    root: Option<String>,
    /// Whether nothing has chosen the mode.
    is_default: bool,
}

/// A value from the URL or the environment.
struct Setting {
    value: String,
    /// The start of a message about it.
    origin: String,
}

struct Settings<'a> {
    parameters: &'a [Parameter],
    environment: Environment<'a>,
}

impl Settings<'_> {
    /// Each value of a parameter or, if the URL has none, the value of its environment variable.
    fn all(&self, name: &str) -> Vec<Setting> {
        let given = self.parameters.iter().filter(|p| p.name == name);
        let mut all = Vec::from_iter(given.map(|parameter| Setting {
            value: parameter.value.clone(),
            origin: format!("has the parameter {name}"),
        }));
        if all.is_empty() {
            let variable = format!("PG{}", name.replace('_', "").to_ascii_uppercase());
            let value = (self.environment)(&variable).filter(|value| !value.is_empty());
            all.extend(value.map(|value| Setting {
                value,
                origin: format!("gets {name} from the environment variable {variable}"),
            }));
        }
        all
    }

    /// The value that counts, unless it is empty.
    fn last(&self, name: &str) -> Option<Setting> {
        let last = self.all(name).pop();
        last.filter(|setting| !setting.value.is_empty())
    }

    fn refuse_unsupported(&self) -> Result<(), String> {
        for (name, protection) in UNSUPPORTED {
            for Setting { value, origin } in self.all(name) {
                if !HARMLESS.contains(&value.to_ascii_lowercase().as_str()) {
                    return Err(format!(
                        "{origin}, but Eider cannot {protection}: remove it, and verify a remote server with sslmode=verify-full"
                    ));
                }
            }
        }
        match self.parameters.iter().find(|p| is_misspelt(p)) {
            Some(Parameter { label, .. }) => Err(format!(
                "has {label}, which looks like a misspelt TLS setting: correct or remove it. Eider supports sslmode, \
                 sslrootcert, sslcert and sslkey, separated by &"
            )),
            None => Ok(()),
        }
    }

    /// The `sslmode` that is asked for, if any.
    fn mode(&self) -> Result<Option<PgSslMode>, String> {
        let mut requested: Option<PgSslMode> = None;
        for Setting { value, origin } in self.all("sslmode") {
            let Ok(mode) = value.parse::<PgSslMode>() else {
                return Err(format!(
                    "{origin}, but its value is invalid: use disable, allow, prefer, require, verify-ca or verify-full"
                ));
            };
            if requested.is_some_and(|earlier| strictness(mode) < strictness(earlier)) {
                return Err(format!(
                    "{origin} twice, and the second is weaker: remove one"
                ));
            }
            requested = Some(mode);
        }
        // The older spellings of `sslmode=require`.
        let is_in_url = self.parameters.iter().any(|parameter| {
            matches!(parameter.name.as_str(), "ssl" | "requiressl")
                && !matches!(parameter.value.as_str(), "0" | "false")
        });
        let variable = (self.environment)("PGREQUIRESSL").unwrap_or_default();
        if is_in_url || (requested.is_none() && variable.starts_with('1')) {
            requested = Some(stricter(requested.unwrap_or(Require), Require));
        }
        Ok(requested)
    }

    /// libpq's default for `sslrootcert`, if that file exists.
    fn default_root(&self) -> Option<String> {
        let path = format!("{}/.postgresql/root.crt", (self.environment)("HOME")?);
        Path::new(&path).exists().then_some(path)
    }
}

impl Tls {
    pub(super) fn read(
        parameters: &[Parameter],
        environment: Environment<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Tls, String> {
        let settings = Settings {
            parameters,
            environment,
        };
        settings.refuse_unsupported()?;
        let mut requested = settings.mode()?;
        let root = match settings.last("sslrootcert") {
            Some(Setting { value, origin }) if value == "system" => {
                if !matches!(requested, None | Some(VerifyFull)) {
                    return Err(format!(
                        "{origin} with the value system, which needs sslmode=verify-full"
                    ));
                }
                requested = Some(VerifyFull);
                None
            }
            Some(file) => Some(file.value),
            None if matches!(requested, Some(Require | VerifyCa | VerifyFull)) => {
                settings.default_root()
            }
            None => None,
        };
        // With a CA file, libpq verifies the certificate in `prefer` and `require` too. `disable` and `allow` stay as they are.
        let mode = match requested.unwrap_or(Prefer) {
            VerifyFull => VerifyFull,
            mode @ (Disable | Allow) => mode,
            mode @ (Prefer | Require) if root.is_none() => mode,
            Prefer | Require | VerifyCa => {
                let text = "has a CA file or sslmode=verify-ca, which Eider treats as sslmode=verify-full: the server must use \
                            TLS, and its certificate must contain the host name";
                warnings.push(text.to_owned());
                VerifyFull
            }
        };
        if matches!(mode, VerifyFull)
            && let Some(Setting { origin, .. }) = settings.last("hostaddr")
        {
            return Err(format!(
                "{origin}, but Eider can verify only the host that it connects to: remove it, and use DNS or /etc/hosts"
            ));
        }
        let is_default = requested.is_none() && root.is_none();
        Ok(Tls {
            mode,
            root,
            is_default,
        })
    }

    /// Whether a server is not verified only because `sslmode` was left out, and may be on another machine.
    pub(super) fn is_unchosen_for(&self, server: &PgConnectOptions) -> bool {
        let host = server.get_host();
        let is_local = is_socket(server)
            || host == "localhost"
            || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
        self.is_default && !is_local
    }

    /// The mode for the next connection. By default, clear text never crosses the internet. A name that also has a private
    /// address counts as private, because a private network's IPv6 addresses are often global.
    pub(super) async fn mode_for(
        &self,
        server: &PgConnectOptions,
        is_nearby: fn(SocketAddr) -> bool,
    ) -> io::Result<PgSslMode> {
        if !self.is_unchosen_for(server) {
            return Ok(server.get_ssl_mode());
        }
        let mut addresses = tokio::net::lookup_host((server.get_host(), server.get_port())).await?;
        let is_public = addresses.all(|one| is_allowed(one.ip(), &[]) && !is_nearby(one));
        Ok(if is_public { Require } else { Prefer })
    }

    /// Replaces the settings that sqlx has read from the environment.
    pub(super) fn apply(&self, options: PgConnectOptions) -> PgConnectOptions {
        // libpq never uses TLS on a Unix socket.
        let mode = if is_socket(&options) {
            Disable
        } else {
            self.mode
        };
        let options = options.ssl_mode(mode);
        match &self.root {
            Some(path) if !path.contains("-----BEGIN") => options.ssl_root_cert(path),
            // Without a CA, the empty PEM replaces any that sqlx has read from the environment.
            pem => options.ssl_root_cert_from_pem(pem.clone().unwrap_or_default().into_bytes()),
        }
    }
}

/// Whether this module honours or refuses a parameter.
pub(super) fn reads(name: &str) -> bool {
    matches!(name, "sslmode" | "sslrootcert" | "ssl" | "requiressl")
        || UNSUPPORTED.iter().any(|(known, _)| *known == name)
}

/// Whether ignoring a parameter could lose a protection that its author meant to ask for.
fn is_misspelt(parameter: &Parameter) -> bool {
    let Parameter { name, value, .. } = parameter;
    // A wrong separator puts a setting into the value of the one before it.
    if value.contains("sslmode=") || value.contains("sslrootcert=") {
        return true;
    }
    if name == "ssl" || name == "requiressl" {
        return !matches!(value.as_str(), "0" | "false" | "1" | "true" | "require");
    }
    if parameter.is_for_sqlx() || reads(name) || IGNORABLE.contains(&name.as_str()) {
        return false;
    }
    let name = name.to_ascii_lowercase();
    SECURITY_WORDS.iter().any(|word| name.contains(word))
        || matches!(
            value.parse::<PgSslMode>(),
            Ok(Require | VerifyCa | VerifyFull)
        )
}

fn is_socket(server: &PgConnectOptions) -> bool {
    server.get_socket().is_some() || server.get_host().starts_with('/')
}

/// Whether an address is this machine's, or in its IPv6 subnet.
pub(super) fn is_nearby(server: SocketAddr) -> bool {
    let any: IpAddr = match server {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // Connecting a UDP socket sends nothing. It only chooses the route, and so the source address.
    let source = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect(server)?;
        socket.local_addr()
    });
    source.is_ok_and(|source| match (source.ip(), server.ip()) {
        (IpAddr::V6(own), IpAddr::V6(other)) => own.segments()[..4] == other.segments()[..4],
        (own, other) => own == other,
    })
}

fn strictness(mode: PgSslMode) -> u8 {
    match mode {
        Disable => 0,
        Allow => 1,
        Prefer => 2,
        Require => 3,
        VerifyCa => 4,
        VerifyFull => 5,
    }
}

pub(crate) fn stricter(one: PgSslMode, other: PgSslMode) -> PgSslMode {
    std::cmp::max_by_key(one, other, |mode| strictness(*mode))
}

/// The cause of a failed login and the way out, if the URL or a certificate has to change.
pub(crate) fn explain_login_failure(
    server: &PgConnectOptions,
    failure: &sqlx::Error,
) -> Option<String> {
    let text = failure.to_string();
    let advice = match failure {
        // This error would quote a character of the password.
        sqlx::Error::Configuration(_) if text.contains("saslprep password") => {
            let text = "the database password has a character that SASLprep (RFC 4013) forbids, for example an emoji: \
                        choose another password";
            return Some(text.to_owned());
        }
        sqlx::Error::Io(e) if [NotFound, PermissionDenied].contains(&e.kind()) => {
            let advice = "check that Eider can read the files in sslrootcert, sslcert and sslkey";
            (!is_socket(server)).then_some(advice)?
        }
        _ => ADVICE.iter().find(|(part, _)| text.contains(part))?.1,
    };
    Some(format!("{text}: {advice}"))
}

#[cfg(test)]
mod tests {
    use crate::Dsn;

    /// The mode that sqlx gets and the number of warnings, or the error. `variable` is empty or `NAME=VALUE`.
    fn outcome(query: &str, variable: &str) -> String {
        let environment = |name: &str| {
            let value = variable.strip_prefix(name)?.strip_prefix('=')?;
            Some(value.to_owned())
        };
        match Dsn::parse_in(&format!("postgres://u:hunter2@a/db?{query}"), &environment) {
            Ok(dsn) => {
                let mode = dsn.servers().unwrap()[0].get_ssl_mode();
                format!("{mode:?} {}", dsn.warnings().len())
            }
            Err(error) => error,
        }
    }

    #[test]
    fn the_mode_is_at_least_as_strict_as_in_libpq() {
        for (query, variable, expected) in [
            ("", "", "Prefer 0"),
            ("sslmode=require", "", "Require 0"),
            ("sslmode=require&sslrootcert=/ca", "", "VerifyFull 1"),
            ("ssl-mode=require&ssl-ca=/ca", "", "VerifyFull 1"),
            ("sslrootcert=/ca", "", "VerifyFull 1"),
            ("sslmode=disable&sslrootcert=/ca", "", "Disable 0"),
            ("sslmode=verify-ca", "", "VerifyFull 1"),
            ("sslrootcert=system", "", "VerifyFull 0"),
            ("sslmode=require&sslmode=verify-full", "", "VerifyFull 0"),
            ("password=a#b&%73slmode=verify-full", "", "VerifyFull 0"),
            ("ssl=true", "", "Require 0"),
            ("sslmode=verify-full&requiressl=1", "", "VerifyFull 0"),
            ("channel_binding=prefer&sslsni=1", "", "Prefer 1"),
            ("gsslib=gssapi", "", "Prefer 1"),
            ("", "PGSSLMODE=verify-full", "VerifyFull 0"),
            ("sslmode=disable", "PGSSLMODE=verify-full", "Disable 0"),
            ("host=/run", "PGSSLMODE=verify-full", "Disable 0"),
            ("sslmode=require", "PGSSLROOTCERT=/ca", "VerifyFull 1"),
            ("", "PGREQUIRESSL=1", "Require 0"),
        ] {
            assert_eq!(outcome(query, variable), expected, "{query} {variable}");
        }
    }

    /// It opens no socket and resolves no name.
    #[tokio::test]
    async fn without_sslmode_a_public_address_needs_tls() {
        for (url, expected, is_reported) in [
            ("postgres://11.1.2.3/db", "Require", true),
            ("postgres://11.1.2.3/db?sslmode=prefer", "Prefer", false),
            ("postgres://11.1.2.3/db?sslmode=disable", "Disable", false),
            ("postgres://10.1.2.3/db", "Prefer", true),
            ("postgres://[fd00::1]/db", "Prefer", true),
            ("postgres://localhost/db", "Prefer", false),
            ("postgres:///db?host=/run", "Disable", false),
        ] {
            let dsn = Dsn::parse_in(url, &|_| None).unwrap();
            let servers = dsn.servers().unwrap();
            let mode = dsn.tls.mode_for(&servers[0], |_| false).await.unwrap();
            assert_eq!(format!("{mode:?}"), expected, "{url}");
            assert_eq!(dsn.lacks_sslmode(), is_reported, "{url}");
        }
    }

    #[test]
    fn a_socket_in_a_host_list_does_not_weaken_the_other_hosts() {
        let url = "postgres:///db?host=/run,b&sslmode=verify-full";
        let servers = Dsn::parse_in(url, &|_| None).unwrap().servers().unwrap();
        let modes = Vec::from_iter(servers.iter().map(|one| one.get_ssl_mode()));
        assert_eq!(format!("{modes:?}"), "[Disable, VerifyFull]");
        assert!(servers[0].get_socket().is_some() && servers[1].get_socket().is_none());
    }

    #[test]
    fn a_protection_that_would_be_lost_is_refused() {
        for (query, variable, cause) in [
            ("sslmod=verify-full", "", "sslmod, which looks like"),
            ("slmode=require", "", "slmode, which looks like"),
            ("SSLRootCert=/ca", "", "SSLRootCert, which looks like"),
            ("ssl=verify-full", "", "ssl, which looks like"),
            ("user=u?sslmode=require", "", "user, which looks like"),
            ("sslmode=hunter2", "", "its value is invalid"),
            ("", "PGSSLMODE=verify_full", "variable PGSSLMODE"),
            ("sslmode=verify-full&ssl-mode=require", "", "twice"),
            ("sslmode=require&sslrootcert=system", "", "needs sslmode"),
            ("sslmode=verify-full&hostaddr=192.0.2.1", "", "hostaddr"),
            ("channel_binding=require", "", "channel binding"),
            ("", "PGCHANNELBINDING=require", "channel binding"),
            ("sslcrl=/crl", "", "revocation"),
            ("ssl_min_protocol_version=TLSv1.3", "", "TLS 1.2"),
        ] {
            let error = outcome(query, variable);
            assert!(error.contains(cause), "{query} {variable}: {error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}

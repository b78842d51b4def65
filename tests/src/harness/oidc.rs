//! npm's `oidc-provider` on a loopback port, run by `tests/oidc/provider.js`.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{START_TIMEOUT, external, free_port, log_tail, repository, temporary_directory};
use crate::load::process::listens;

/// It has characters that must be encoded in Basic authentication.
const CLIENT_SECRET: &str = "a+b:%41-secret";
const AUDIENCE: &str = "xmpp:localhost";

/// A running provider. It is killed when this value is dropped.
///
/// Everybody can log in. A subject is a user name, with a suffix such as `#2` for another person of that name.
pub struct OidcProvider {
    port: u16,
    control_port: u16,
    directory: PathBuf,
    child: Child,
}

impl OidcProvider {
    /// Starts it, and waits until it accepts connections.
    pub fn start() -> Result<Self> {
        let (port, control_port, directory) = (free_port()?, free_port()?, temporary_directory()?);
        let log = directory.join("log");
        // Node finds the imports of a script on its standard input in the working directory.
        let child = external("node")
            .arg("--input-type=module")
            .current_dir(repository().join("target/tools/oidc-provider"))
            .env("PORT", port.to_string())
            .env("CONTROL_PORT", control_port.to_string())
            .env("CLIENT_SECRET", CLIENT_SECRET)
            .env("AUDIENCE", AUDIENCE)
            .stdin(File::open(repository().join("tests/oidc/provider.js"))?)
            .stdout(Stdio::null())
            .stderr(File::create(&log)?)
            .spawn()
            .context("cannot start oidc-provider; run `tests/install nodejs oidc-provider`")?;
        let mut provider = Self {
            port,
            control_port,
            directory,
            child,
        };
        let began = Instant::now();
        while !listens(provider.child.id(), control_port) {
            let is_starting =
                provider.child.try_wait()?.is_none() && began.elapsed() < START_TIMEOUT;
            ensure!(
                is_starting,
                "oidc-provider is not ready: {}",
                log_tail(&log)
            );
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(provider)
    }

    /// The lines of `[hosts.source]` for this provider, and its subsection.
    pub fn source(&self) -> String {
        format!(
            "kind = 'oidc'\n[hosts.source.oidc]\nissuer = 'http://localhost:{}'\nclient_id = 'eider'\n\
             client_secret = '{CLIENT_SECRET}'\naudience = '{AUDIENCE}'\n",
            self.port
        )
    }

    pub fn issuer(&self) -> String {
        format!("http://localhost:{}", self.port)
    }

    /// Runs one of the script's `commands`, and returns its result.
    pub fn command(&self, name: &str, argument: Value) -> Result<String> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.control_port))?;
        let (body, mut response) = (argument.to_string(), String::new());
        let length = body.len();
        let request = format!("POST /{name} HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}");
        stream.write_all(request.as_bytes())?;
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").context("no response")?;
        ensure!(head.starts_with("HTTP/1.1 200"), "{name}: {body}");
        Ok(body.to_owned())
    }

    /// Issues an access token that is valid for `seconds`.
    pub fn token(&self, subject: &str, seconds: u32) -> Result<String> {
        self.command("token", json!({ "subject": subject, "seconds": seconds }))
    }

    /// How often it has served its `keys`, `refreshed` a token, or `failed` to answer.
    pub fn count(&self, name: &str) -> Result<u32> {
        Ok(self.command("count", json!(name))?.parse()?)
    }
}

impl Drop for OidcProvider {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

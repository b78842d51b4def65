//! A bucket for uploads, served by versitygw, which is S3-compatible and verifies signatures.
//!
//! With `EIDER_BUCKET=garage`, it is served by Garage instead. [`Bucket::files`] is then empty, and there is no CORS rule.

use std::path::PathBuf;
use std::process::{Child, Command};

use anyhow::{Context, Result};

use super::authority::{await_port, certificate, spawn, tool};
use super::{external, free_port, repository, temporary_directory};

const NAME: &str = "files";
const ACCESS_KEY: &str = "eider";
const SECRET_KEY: &str = "the key of a bucket that is gone in a minute";
/// Garage accepts only keys of this form.
const GARAGE_KEYS: (&str, &str) = (
    "GK000000000000000000000001",
    "0000000000000000000000000000000000000000000000000000000000000001",
);

fn is_garage() -> bool {
    std::env::var_os("EIDER_BUCKET").is_some_and(|name| name == "garage")
}

/// A running server with one bucket. Dropping it kills the process and removes its files.
pub struct Bucket {
    pub endpoint: String,
    /// The certificate to trust for the endpoint, as PEM.
    pub trusted: PathBuf,
    port: u16,
    /// The origin that CORS allows.
    origin: String,
    secret_key: &'static str,
    directory: PathBuf,
    gateway: Option<Child>,
}

impl Bucket {
    /// Starts a bucket that allows this CORS origin: `*` for any, or empty for none.
    pub fn start(origin: &str) -> Result<Bucket> {
        let (directory, port) = (temporary_directory()?, free_port()?);
        let mut bucket = Bucket {
            endpoint: format!("https://localhost:{port}"),
            trusted: certificate(&directory)?,
            port,
            origin: origin.to_owned(),
            secret_key: SECRET_KEY,
            directory,
            gateway: None,
        };
        std::fs::create_dir_all(bucket.files())?;
        bucket.run()?;
        Ok(bucket)
    }

    fn garage(&self) -> Result<Command> {
        let mut command = external(repository().join("tests/common/garage"));
        command.arg(&self.directory);
        command.args([self.port, free_port()?, free_port()?].map(|port| port.to_string()));
        command.args([NAME, GARAGE_KEYS.0, GARAGE_KEYS.1]);
        Ok(command)
    }

    fn versitygw(&self) -> Result<Command> {
        let mut command = tool("versitygw")?;
        command.args(["--port", &format!("127.0.0.1:{}", self.port)]);
        command.args(["--cors-allow-origin", &self.origin]);
        command.arg("--cert").arg(&self.trusted);
        command.arg("--key").arg(self.directory.join("key.pem"));
        command.arg("posix").arg(self.directory.join("buckets"));
        command.env("ROOT_ACCESS_KEY", ACCESS_KEY);
        command.env("ROOT_SECRET_KEY", self.secret_key);
        Ok(command)
    }

    /// Starts it again.
    pub fn run(&mut self) -> Result<()> {
        let command = if is_garage() {
            self.garage()?
        } else {
            self.versitygw()?
        };
        let log = self.directory.join("log");
        let mut gateway = spawn(command, &log)?;
        let listening = await_port(&mut gateway, self.port);
        self.gateway = Some(gateway);
        listening.with_context(|| std::fs::read_to_string(log).unwrap_or_default())
    }

    /// Kills the server, so that connections to it fail.
    pub fn stop(&mut self) {
        if let Some(mut gateway) = self.gateway.take() {
            // These fail only if the process has already exited.
            let _ = gateway.kill();
            let _ = gateway.wait();
        }
    }

    /// Restarts the server with another secret key, which [`Bucket::config`] then has. Garage keeps its key.
    pub fn replace_key(&mut self, secret_key: &'static str) -> Result<()> {
        self.stop();
        self.secret_key = secret_key;
        self.run()
    }

    /// Where the files of the bucket are.
    pub fn files(&self) -> PathBuf {
        self.directory.join("buckets").join(NAME)
    }

    /// The configuration that makes a server use this bucket.
    pub fn config(&self) -> String {
        let (access_key, secret_key) = if is_garage() {
            GARAGE_KEYS
        } else {
            (ACCESS_KEY, self.secret_key)
        };
        format!(
            "[uploads.bucket]\nname = '{NAME}'\nendpoint = '{}'\naccess_key = '{access_key}'\nsecret_key = '{secret_key}'\n",
            self.endpoint
        )
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        self.stop();
        if std::env::var_os("EIDER_TESTS_KEEP").is_none() {
            let _ = std::fs::remove_dir_all(&self.directory);
        }
    }
}

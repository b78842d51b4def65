//! nginx as the baseline for uploads and downloads.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::harness::free_port;
use crate::load::process::{self, Guard};
use crate::load::server::Site;

/// Debian's configuration, without a log. If this program runs as root, so do the workers, so that they can write to the
/// directory.
fn configuration(site: &Site, directory: &str, port: u16) -> String {
    let certificate = site.certificate.certificate.display();
    let key = site.certificate.key.display();
    let user = match rustix::process::geteuid().is_root() {
        true => "user root root;",
        false => "",
    };
    format!(
        "{user} daemon off; worker_processes auto; pid {directory}/pid; error_log {directory}/error.log;\n\
         events {{ worker_connections 4096; }}\n\
         http {{\n\
         access_log off; sendfile on; tcp_nopush on; types_hash_max_size 2048;\n\
         client_body_temp_path {directory}/body; proxy_temp_path {directory}/proxy;\n\
         fastcgi_temp_path {directory}/fastcgi; uwsgi_temp_path {directory}/uwsgi; scgi_temp_path {directory}/scgi;\n\
         server {{\n\
         listen 127.0.0.1:{port} ssl; ssl_protocols TLSv1.2 TLSv1.3;\n\
         ssl_certificate {certificate}; ssl_certificate_key {key};\n\
         root {directory}/files; dav_methods PUT; client_max_body_size 0;\n\
         }}\n}}\n"
    )
}

/// Its processes.
pub struct Nginx {
    guard: Guard,
    /// Where it serves HTTPS.
    pub port: u16,
    directory: PathBuf,
}

impl Nginx {
    /// Starts it and waits until it listens.
    pub async fn start(site: &Site) -> Result<Self> {
        let directory = site.directory.join("nginx");
        std::fs::create_dir_all(directory.join("files"))?;
        let (port, config) = (free_port()?, directory.join("nginx.conf"));
        let at = directory.to_str().context("the directory is not UTF-8")?;
        std::fs::write(&config, configuration(site, at, port))?;
        // Debian keeps it where only root looks for commands.
        let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin";
        let mut command = Command::new("nginx");
        command.env("PATH", path).arg("-p").arg(at).arg("-c");
        let mut guard = Guard::spawn("nginx", command.arg(config))?;
        let begun = Instant::now();
        while !process::listens(guard.pid(), port) {
            guard.check()?;
            ensure!(
                begun.elapsed() < Duration::from_secs(10),
                "nginx does not listen"
            );
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(Self {
            guard,
            port,
            directory,
        })
    }

    /// The id of the master process.
    pub fn pid(&self) -> u32 {
        self.guard.pid()
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        self.guard.stop(Duration::from_secs(5));
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

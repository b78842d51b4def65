//! Requests to Eider's internal listener, as a browser with an open console or a Prometheus sends them.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use axum::body::{Body, Bytes, to_bytes};
use axum::http::{Request, Response, StatusCode, header, request};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use super::server::{Server, Site};
use crate::harness;

/// A client of the internal listener. Each request has its own connection.
#[derive(Debug, Clone)]
pub struct Browser {
    port: u16,
    cookie: String,
}

impl Browser {
    /// A client without a console session.
    pub fn anonymous(server: &Server) -> Self {
        Self {
            port: server.ports.http,
            cookie: String::new(),
        }
    }

    /// Logs in with a link from `eider console`.
    pub async fn log_in(site: &Site, server: &Server) -> Result<Self> {
        let mut command = harness::isolated(&site.eider);
        command
            .arg("--config")
            .arg(server.directory().join("eider.toml"));
        let output = command.args(["--json", "console"]).output()?;
        let problem = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "eider console: {problem}");
        let link: serde_json::Value = serde_json::from_slice(&output.stdout)?;
        let link = link["path"].as_str().and_then(|path| path.split_once('?'));
        let (path, form) = link.context("eider console printed no link")?;

        let mut browser = Self::anonymous(server);
        let request =
            Request::post(path).header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        let (response, _) = browser.send(request, form.to_owned().into()).await?;
        let cookie = response.headers().get(header::SET_COOKIE);
        let cookie = cookie.with_context(|| format!("the login failed: {}", response.status()))?;
        browser.cookie = cookie
            .to_str()?
            .split(';')
            .next()
            .unwrap_or_default()
            .to_owned();
        Ok(browser)
    }

    /// A page, and the time from the request until its last byte.
    pub async fn get(&self, path: &str) -> Result<(Bytes, Duration)> {
        let request = Request::get(path).header(header::COOKIE, &self.cookie);
        let (response, took) = self.send(request, Body::empty()).await?;
        ensure!(
            response.status() == StatusCode::OK,
            "{path}: {}",
            response.status()
        );
        Ok((response.into_body(), took))
    }

    async fn send(
        &self,
        request: request::Builder,
        body: Body,
    ) -> Result<(Response<Bytes>, Duration)> {
        let tcp = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).await?;
        tcp.set_nodelay(true)?;
        let (mut requests, connection) = handshake(TokioIo::new(tcp)).await?;
        // It ends with the request, whose result has any error.
        tokio::spawn(connection);
        let request = request.header(header::HOST, format!("127.0.0.1:{}", self.port));
        let began = Instant::now();
        let (head, body) = requests
            .send_request(request.body(body)?)
            .await?
            .into_parts();
        let body = to_bytes(Body::new(body), usize::MAX).await?;
        Ok((Response::from_parts(head, body), began.elapsed()))
    }
}

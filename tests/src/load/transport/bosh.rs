//! XEP-0124, XEP-0206: numbered requests for what is written, and one that waits at the server for what there is to read.

use std::fmt::Write as _;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use anyhow::{Context as _, Result, ensure};
use axum::body::Body;
use axum::http::Request;
use bytes::{Buf as _, BytesMut};
use futures_util::future::{BoxFuture, FutureExt as _};
use futures_util::stream::{FuturesOrdered, StreamExt as _, TryStreamExt as _};
use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::BOSH_PATH;
use crate::load::connection::Endpoint;
use crate::load::http::Http;
use crate::load::wire::{Event, Scanner, attribute, tag_end};
use crate::scripts::websocket::alone;

const NS: &str = "http://jabber.org/protocol/httpbind";

/// A connection that can be used again, and the answer that came by it.
type Answer = BoxFuture<'static, Result<(Http, Vec<u8>)>>;

/// A client's BOSH session.
pub struct Bosh {
    tls: Arc<ClientConfig>,
    port: u16,
    host: String,
    /// Connections without a request: there are two, for one that waits and one with something new. Both are there from
    /// the beginning, since ejabberd lets requests wait that overtake each other.
    idle: Vec<Http>,
    answers: FuturesOrdered<Answer>,
    session: Option<String>,
    /// The number of the next request.
    next: u64,
    /// Elements that wait for a request.
    written: String,
    /// From the server, not read yet.
    read: BytesMut,
    has_ended: bool,
}

impl Bosh {
    /// Connects. The first stream header creates the session.
    pub async fn connect(endpoint: &Endpoint) -> Result<Self> {
        let (tls, port) = (endpoint.tls.clone(), endpoint.address.port());
        let idle = vec![
            Http::connect(&tls, port).await?,
            Http::connect(&tls, port).await?,
        ];
        Ok(Self {
            tls,
            port,
            host: endpoint.host.clone(),
            idle,
            answers: FuturesOrdered::new(),
            session: None,
            next: 1_000_000,
            written: String::new(),
            read: BytesMut::new(),
            has_ended: false,
        })
    }

    fn ask(&mut self, attributes: &str, elements: &str) -> Result<()> {
        let mut body = format!("<body xmlns='{NS}' rid='{}'{attributes}", self.next);
        self.next += 1;
        if let Some(session) = &self.session {
            write!(body, " sid='{session}'")?;
        }
        write!(body, ">{elements}</body>")?;
        let request = Request::post(BOSH_PATH)
            .header("Content-Type", "text/xml; charset=utf-8")
            .body(Body::from(body))?;
        let idle = self.idle.pop().filter(|http| !http.has_ended());
        let (tls, port) = (self.tls.clone(), self.port);
        let answer = async move {
            let mut http = match idle {
                Some(http) => http,
                None => Http::connect(&tls, port).await?,
            };
            let mut answer = Vec::new();
            let mut body = http.ask(request).await?;
            while let Some(piece) = body.try_next().await? {
                answer.extend_from_slice(&piece);
            }
            anyhow::Ok((http, answer))
        };
        self.answers.push_back(answer.boxed());
        Ok(())
    }

    /// Sends what was written and takes what has come.
    fn progress(&mut self, context: &mut Context<'_>) -> Result<()> {
        loop {
            if self.session.is_some() && !self.written.is_empty() && !self.idle.is_empty() {
                let elements = std::mem::take(&mut self.written);
                self.ask("", &elements)?;
            }
            match self.answers.poll_next_unpin(context) {
                Poll::Ready(Some(answer)) => {
                    let (http, answer) = answer?;
                    self.idle.push(http);
                    self.take(&answer)?;
                }
                _ => return Ok(()),
            }
        }
    }

    /// Unwraps the elements of a response.
    fn take(&mut self, answer: &[u8]) -> Result<()> {
        let shown = || String::from_utf8_lossy(answer).into_owned();
        let start = memchr::memmem::find(answer, b"<body").with_context(shown)?;
        let content = tag_end(answer, start).with_context(shown)? + 1;
        let tag = &answer[start..content];
        if let Some(session) = attribute(tag, "sid") {
            self.session = Some(session.to_owned());
        }
        if !tag.ends_with(b"/>") {
            let end = memchr::memmem::rfind(answer, b"</body").with_context(shown)?;
            self.read.extend_from_slice(&answer[content..end]);
        }
        if attribute(tag, "type") == Some("terminate") {
            ensure!(attribute(tag, "condition").is_none(), "{}", shown());
            self.read.extend_from_slice(b"</stream:stream>");
            self.has_ended = true;
        }
        Ok(())
    }

    /// Consumes the first element or header in `bytes`, and returns its length.
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        let mut scanner = Scanner::default();
        match scanner.next(bytes).context("half an element")? {
            Event::Open => {
                let how = match self.session {
                    None => {
                        "content='text/xml; charset=utf-8' ver='1.6' wait='50' hold='1' xmpp:version='1.0'"
                    }
                    Some(_) => "xmpp:restart='true'",
                };
                let host = self.host.clone();
                self.ask(
                    &format!(" to='{host}' xml:lang='en' xmlns:xmpp='urn:xmpp:xbosh' {how}"),
                    "",
                )?;
            }
            Event::Element(range) => self.written += &alone(std::str::from_utf8(&bytes[range])?),
            Event::Close => {
                let elements = std::mem::take(&mut self.written);
                self.ask(" type='terminate'", &elements)?;
            }
        }
        Ok(scanner.done())
    }
}

impl AsyncRead for Bosh {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.progress(context).map_err(io::Error::other)?;
        // Whoever reads this may have an answer to it, which then goes with the next request.
        while self.read.is_empty() && !self.has_ended {
            if self.session.is_none() || !self.answers.is_empty() {
                return Poll::Pending;
            }
            self.ask("", "").map_err(io::Error::other)?;
            self.progress(context).map_err(io::Error::other)?;
        }
        let length = self.read.len().min(buffer.remaining());
        buffer.put_slice(&self.read[..length]);
        self.read.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Bosh {
    /// Takes one element at a time.
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(self.write(bytes).map_err(io::Error::other))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.progress(context).map_err(io::Error::other))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

//! XEP-0363: uploads and downloads compared with nginx, and the memory of many slow uploads.
//!
//! Both servers run at the same time and get their files in turn: what else the machine does hits both.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use axum::body::Body;
use axum::http::{Method, Request, Uri, header};
use bytes::Bytes;
use futures_util::{Stream, TryStreamExt as _, stream};
use tokio::task::JoinSet;

use super::{Run, failed};
use crate::load::baseline::nginx::Nginx;
use crate::load::client::Wishes;
use crate::load::http::Http;
use crate::load::process;
use crate::load::report::Row;
use crate::load::server::{HOST, Kind, Plan, Server};
use crate::load::stats::{Latencies, per_op_us};
use crate::load::wire::attribute;

const FILE_BYTES: usize = 100_000_000;
/// Files up, and then down.
const FILES: usize = 20;
/// The number of concurrent slow uploads.
const SLOW_FILES: usize = 1_000;
const SLOW_FILE_BYTES: usize = 1_000_000;
/// The bytes that a slow upload sends immediately.
const FIRST_BYTES: usize = 100_000;
/// The bytes that it then sends each second.
const NEXT_BYTES: usize = 8_000;
/// How long the slow uploads run before memory is read.
const SLOW_TIME: Duration = Duration::from_secs(20);

/// Where files go.
struct Place {
    server: &'static str,
    pid: u32,
    port: u16,
    /// The paths of files.
    large: Vec<String>,
    small: Vec<String>,
}

/// Eider, and nginx where it is installed.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let server = Server::start(Kind::Eider, run.site, &Plan::accounts(1)).await?;
    let nginx = Nginx::start(run.site).await;
    let mut places = vec![Place {
        server: "eider",
        pid: server.pid().context("it does not run")?,
        port: server.ports.web,
        large: slots(&server, FILES, FILE_BYTES).await?,
        small: slots(&server, SLOW_FILES, SLOW_FILE_BYTES).await?,
    }];
    match &nginx {
        Ok(nginx) => places.push(Place {
            server: "nginx",
            pid: nginx.pid(),
            port: nginx.port,
            large: (0..FILES).map(|n| format!("/large-{n}.jpg")).collect(),
            small: (0..SLOW_FILES).map(|n| format!("/small-{n}.jpg")).collect(),
        }),
        Err(error) => failed("files", "nginx", error),
    }
    for (what, method) in [("upload", Method::PUT), ("download", Method::GET)] {
        for row in in_turn(run, &places, what, &method).await? {
            run.report.add(row);
        }
    }
    for place in &places {
        let row = slow(run, place).await?;
        run.report.add(row);
    }
    Ok(())
}

/// Requests upload slots from Eider, and returns their paths.
async fn slots(server: &Server, count: usize, size: usize) -> Result<Vec<String>> {
    let mut client = server.clients().login(0, Wishes::LOGIN).await?;
    let mut paths = Vec::new();
    for number in 0..count {
        client.push_stanza(&format!(
            "<iq type='get' id='s' to='upload.{HOST}'><request xmlns='urn:xmpp:http:upload:0' \
             filename='{number}.jpg' size='{size}' content-type='image/jpeg'/></iq>"
        ));
        let answer = client.answer().await?;
        let address = attribute(&answer, "url");
        let address = address.with_context(|| String::from_utf8_lossy(&answer).into_owned())?;
        paths.push(address.parse::<Uri>()?.path().to_owned());
    }
    client.close().await?;
    Ok(paths)
}

/// Transfers the files one at a time, alternating between the servers.
async fn in_turn(run: &Run<'_>, places: &[Place], what: &str, method: &Method) -> Result<Vec<Row>> {
    let mut connections = Vec::new();
    for place in places {
        connections.push(Http::connect(&run.site.tls, place.port).await?);
    }
    let content = Bytes::from(vec![b'x'; FILE_BYTES]);
    let cpu = || -> Vec<Duration> { places.iter().map(|place| process::cpu(place.pid)).collect() };
    let (before, mut latencies) = (cpu(), vec![Latencies::default(); places.len()]);
    for number in 0..FILES {
        let all = places.iter().zip(&mut connections).zip(&mut latencies);
        for ((place, http), latencies) in all {
            let begun = Instant::now();
            let body = match *method {
                Method::PUT => content.clone(),
                _ => Bytes::new(),
            };
            let request = Request::builder().method(method).uri(&place.large[number]);
            let sent = carry(http, request.body(Body::from(body))?).await;
            let came = sent.with_context(|| format!("{what}: {}", place.server))?;
            ensure!(*method == Method::PUT || came == FILE_BYTES, "{came} bytes");
            latencies.add(u64::try_from(begun.elapsed().as_nanos())?);
        }
    }
    let used = cpu()
        .into_iter()
        .zip(before)
        .map(|(after, before)| after - before);
    let rows = places.iter().zip(used).zip(latencies);
    let rows = rows.map(|((place, used), mut latencies)| Row {
        server_us: Some(per_op_us(used, FILES as u64)),
        p50_ms: latencies.percentile_ms(50.0),
        ..Row::new(format!("{what} of 100 MB"), place.server).note(format!("{FILES} files in turn"))
    });
    Ok(rows.collect())
}

/// Sends a request, and returns the length of the response body.
async fn carry(http: &mut Http, request: Request<Body>) -> Result<usize> {
    let (mut body, mut bytes) = (http.ask(request).await?, 0);
    while let Some(piece) = body.try_next().await? {
        bytes += piece.len();
    }
    Ok(bytes)
}

/// Memory while many files come at once.
async fn slow(run: &Run<'_>, place: &Place) -> Result<Row> {
    let before = process::resident_kib(place.pid);
    let (begun, mut uploads) = (Arc::<AtomicUsize>::default(), JoinSet::new());
    for path in &place.small {
        let request = Request::put(path).header(header::CONTENT_LENGTH, SLOW_FILE_BYTES);
        let request = request.body(Body::from_stream(slowly(begun.clone())))?;
        let mut http = Http::connect(&run.site.tls, place.port).await?;
        uploads.spawn(async move { carry(&mut http, request).await });
    }
    let outcome = tokio::select! {
        Some(ended) = uploads.join_next() => ended?,
        () = tokio::time::sleep(SLOW_TIME) => Ok(0),
    };
    outcome.with_context(|| format!("slow upload: {}", place.server))?;
    let under_way = begun.load(Ordering::Relaxed);
    ensure!(under_way == SLOW_FILES, "only {under_way} have begun");
    let memory = process::resident_kib(place.pid).saturating_sub(before) as f64;
    let row = Row::new("memory of a slow upload", place.server);
    let whole = format!("{SLOW_FILES} at once, {:.0} MiB in all", memory / 1024.0);
    Ok(row.value(memory / SLOW_FILES as f64, "KiB").note(whole))
}

/// The body of a slow upload. It increments `begun` once its first part is sent.
fn slowly(begun: Arc<AtomicUsize>) -> impl Stream<Item = Result<Bytes, Infallible>> + Send {
    stream::unfold(0, move |sent| {
        let begun = begun.clone();
        async move {
            let length = match sent {
                0 => FIRST_BYTES,
                _ => NEXT_BYTES.min(SLOW_FILE_BYTES - sent),
            };
            if sent == FIRST_BYTES {
                begun.fetch_add(1, Ordering::Relaxed);
            }
            if sent > 0 {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            let piece = Bytes::from(vec![b'x'; length]);
            (length > 0).then(|| (Ok(piece), sent + length))
        }
    })
}

//! Measures chat between two servers, and a thousand remote servers that reconnect at once or stay
//! idle.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::sync::oneshot;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

use super::chat::{self, Chat, Pace};
use super::{Run, failed, idle};
use crate::federation::certificates::{Authority, Certificate};
use crate::harness::free_port;
use crate::load::client::Features;
use crate::load::measure::Subject;
use crate::load::report::Row;
use crate::load::server::{Archive, Engine, HOST, Kind, Plan, Server};
use crate::load::transport::TransportKind;
use crate::scripts::client::Client;
use crate::scripts::elsewhere;

/// Hosts of two servers. They are addresses, so that no server needs a DNS to find the other.
const HOSTS: [&str; 2] = ["127.0.1.1", "127.0.2.1"];
const LOGIN_TIMEOUT: Duration = Duration::from_secs(120);
/// The parent domain of the remote servers that reconnect.
const REMOTE_PARENT: &str = "many.example";

/// The names of the rows.
const IDLE_STREAM_ROW: &str = "memory per idle stream with another server";
const RECONNECTS_ROW: &str = "local chat while other servers come back";
/// The names of the baselines in these rows.
const LOCAL: &str = "eider, one server";
const CLIENT: &str = "eider, a client";

/// The row of chat between two servers that archive in this engine, or not at all.
fn chat_row_name(engine: Option<Engine>) -> String {
    match engine {
        Some(engine) => format!("chat between servers, archived, {}", engine.name()),
        None => "chat between servers".to_owned(),
    }
}

/// Measures each chosen server with a peer of the same kind, and then Eider with many peers.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let engines = run.options.engine.iter().copied().map(Some);
    for engine in std::iter::once(None).chain(engines) {
        let plan = Plan {
            archive: engine.map_or(Archive::Off, |_| Archive::On),
            engine: engine.unwrap_or(Engine::Sqlite),
            ..Plan::accounts(2 * run.options.pairs)
        };
        let (scenario, pace) = (chat_row_name(engine), Pace::Closed(run.options.window));
        for kind in run.options.kinds() {
            if kind.is_rival() && engine == Some(Engine::Sqlite) {
                continue;
            }
            match chat_between_servers(run, kind, &plan, Row::new(&scenario, kind.name())).await {
                Ok(row) => run.report.add(row.note(match kind.is_rival() {
                    true => "both servers together",
                    false => "both servers together, with the outbox's commits",
                })),
                Err(error) => failed(&scenario, kind.name(), &error),
            }
            if kind == Kind::Eider && engine.is_some() {
                let row = Row::new(&scenario, LOCAL);
                let row = chat::chat_row(run, kind, &plan, pace, row).await?;
                run.report.add(row);
            }
        }
    }
    if run.options.kinds().contains(&Kind::Eider) {
        if let Err(error) = chat_during_reconnects(run).await {
            failed(RECONNECTS_ROW, "eider", &error);
        }
        if let Err(error) = idle_streams(run).await {
            failed(IDLE_STREAM_ROW, "eider", &error);
        }
    }
    Ok(())
}

/// Senders are on one server, and recipients on the other.
async fn chat_between_servers(run: &Run<'_>, kind: Kind, plan: &Plan, row: Row) -> Result<Row> {
    let [one, other] = HOSTS.map(|host| Plan { host, ..*plan });
    let mut one = Server::start(kind, run.site, &one).await?;
    let mut other = Server::start(kind, run.site, &other).await?;
    let mut connections = Vec::new();
    for account in 0..plan.accounts {
        let server = if account % 2 == 0 { &one } else { &other };
        connections.push(server.clients().login(account, Features::ALL).await?);
    }
    let pace = Pace::Closed(run.options.window);
    let chat = Chat::begin(&other.clients(), 0, connections, pace)?;
    let mut subject = Subject::Two([&mut one, &mut other]);
    chat.row(&mut subject, run.options.timing(), row).await
}

/// A message is queued for each domain. All reconnect at once, receive it, and then stay idle.
async fn chat_during_reconnects(run: &mut Run<'_>) -> Result<()> {
    let (count, pairs) = (run.options.domains, run.options.pairs);
    let authority = Arc::new(Authority::new()?);
    let (mut server, s2s) = start_trusting(run, &authority).await?;
    let clients = server.clients();
    let connections = clients.login_all(0..2 * pairs, 8, Features::ALL, LOGIN_TIMEOUT);
    let pace = Pace::Rate(*run.options.rate.first().context("no rate")?);
    let mut chat = Chat::begin(&clients, 0, connections.await?, pace)?;
    let mut writer = clients.login(2 * pairs, Features::ALL).await?;
    sleep(run.options.warm_up_time()).await;
    for number in 0..count {
        let to = format!("a@d{number}.{REMOTE_PARENT}");
        writer.push_stanza(&format!(
            "<message to='{to}' type='chat'><body>hello</body></message>"
        ));
    }
    writer.flush().await?;
    let mut idling = JoinSet::new();
    idling.spawn(idle::pump(writer));
    sleep(run.options.warm_up_time()).await;
    let (time, mut subject) = (run.options.timing().1, Subject::Server(&mut server));
    let quiet = chat
        .measure_for(
            &mut subject,
            time,
            Row::new(RECONNECTS_ROW, "the quiet before"),
        )
        .await?;
    let (measured, is_measured) = oneshot::channel();
    let tasks = spawn_blocking(move || reconnect_remotes(&authority, s2s, count, is_measured));
    let disturbed = chat
        .measure_for(&mut subject, time, Row::new(RECONNECTS_ROW, "eider"))
        .await?;
    let _ = measured.send(());
    tasks.await??;
    drop(chat);
    let (after, before) = disturbed
        .p99_ms
        .zip(quiet.p99_ms)
        .context("nothing arrived")?;
    run.report.add(quiet);
    let disturbed = disturbed.value(after / before, "times its p99");
    run.report.add(disturbed.note(format!("{count} domains")));
    Ok(())
}

/// Compares the memory of idle bidirectional server streams with that of as many clients, each on a
/// fresh server.
async fn idle_streams(run: &mut Run<'_>) -> Result<()> {
    let (count, authority) = (run.options.domains, Arc::new(Authority::new()?));
    let (server, s2s) = start_trusting(run, &authority).await?;
    // The first stream causes one-time allocations.
    drop(connect_remote(authority.clone(), s2s, 0).await?);
    sleep(Duration::from_secs(1)).await;
    let before_kib = server.resident_kib();
    let tasks: JoinSet<_> = (1..=count)
        .map(|number| connect_remote(authority.clone(), s2s, number))
        .collect();
    let _streams: Vec<Client> = tasks.join_all().await.into_iter().collect::<Result<_>>()?;
    let mut idling = JoinSet::new();
    let filled = idle::fill(
        run,
        Kind::Eider,
        TransportKind::StartTls,
        count,
        &mut idling,
    );
    let (of_clients, clients_before_kib) = filled.await?;
    sleep(Duration::from_secs(run.options.idle_seconds.into())).await;
    for (name, server, before) in [
        ("eider", &server, before_kib),
        (CLIENT, &of_clients, clients_before_kib),
    ] {
        let kib = server.resident_kib().saturating_sub(before) as f64 / f64::from(count);
        run.report
            .add(Row::new(IDLE_STREAM_ROW, name).value(kib, "KiB"));
    }
    Ok(())
}

/// Starts a server that trusts this CA and cannot connect to the remote domains. Also returns its federation address.
async fn start_trusting(run: &Run<'_>, authority: &Authority) -> Result<(Server, SocketAddr)> {
    let plan = Plan::accounts(2 * run.options.pairs + 1);
    let mut server = Server::start(Kind::Eider, run.site, &plan).await?;
    let file = server.directory().join("authority.pem");
    std::fs::write(&file, &authority.pem)?;
    let config = format!(
        "[federation]\nauthorities = '{}'\npause_seconds = 300\n\
         domains = [{{ name = '{REMOTE_PARENT}', address = '127.0.0.1', port = {} }}]\n",
        file.display(),
        free_port()?
    );
    let s2s = (Ipv4Addr::LOCALHOST, server.federate(&config).await?).into();
    Ok((server, s2s))
}

/// Each remote server receives and acknowledges its queued message, and stays until the chat is measured. They run on a
/// low-priority thread, so that their handshakes do not delay the clients that time the chat.
fn reconnect_remotes(
    authority: &Arc<Authority>,
    s2s: SocketAddr,
    count: u32,
    is_measured: oneshot::Receiver<()>,
) -> Result<()> {
    let receive_queued = |number| {
        let connecting = connect_remote(authority.clone(), s2s, number);
        async move {
            let mut stream = connecting.await?;
            stream.until(|node| node.name == "message").await?;
            stream.until(|node| node.name == "r").await?;
            anyhow::Ok(stream)
        }
    };
    let all = async {
        let tasks: JoinSet<_> = (0..count).map(receive_queued).collect();
        let _streams: Vec<Client> = tasks.join_all().await.into_iter().collect::<Result<_>>()?;
        let _ = is_measured.await;
        Ok(())
    };
    let at_low_priority = || -> Result<()> {
        rustix::process::setpriority_process(Some(rustix::thread::gettid()), 19)?;
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build()?.block_on(all)
    };
    // A thread of its own: its priority cannot be raised again.
    let ended = std::thread::scope(|scope| scope.spawn(at_low_priority).join());
    ended.ok().context("the other servers have panicked")?
}

/// Retries until the connection is accepted.
async fn connect_remote(authority: Arc<Authority>, s2s: SocketAddr, number: u32) -> Result<Client> {
    let domain = format!("d{number}.{REMOTE_PARENT}");
    // The listener limits the connection rate.
    sleep(Duration::from_millis(u64::from(number) * 10)).await;
    let mut attempts = 0;
    loop {
        let certificate = elsewhere::issue_certificate(&authority, &domain, Certificate::Server)?;
        match elsewhere::connect_bidirectional(s2s, certificate, (&domain, HOST)).await {
            Ok(stream) => return Ok(stream),
            Err(error) => ensure!(attempts < 30, "{domain} is not let in: {error:#}"),
        }
        attempts += 1;
        sleep(Duration::from_secs(1)).await;
    }
}

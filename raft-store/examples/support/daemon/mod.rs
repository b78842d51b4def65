//! The daemon behind `kvd`: a member of the store that serves clients with a line protocol. Tests also run it.

mod clocks;
pub mod requests;
pub mod settings;

use std::io::Write as _;
use std::time::Duration;

use raft_store::{Fatal, FatalWatch, Store};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Handle, Runtime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout};

use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use settings::{Arguments, USAGE};

/// This is long, because a joining member waits for the others.
const READY_TIMEOUT: Duration = Duration::from_secs(300);
/// The timeout for transferring leadership at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_LINE_BYTES: u64 = 128 << 10;

/// The exit code after losing the lease. The supervisor should restart the daemon.
pub const LEASE_LOST: u8 = 4;

/// The exit code of a removed member. Its directory is no longer usable, so it must not be restarted.
pub const REMOVED: u8 = 5;
/// The delay before exiting, in which a `leave` request gets its answer, or a failing store reports its reason.
const EXIT_GRACE: Duration = Duration::from_millis(200);
/// How long a leaving member waits for its removal after losing its lease. The leader first lets all its grants expire.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
#[error("the lease is lost: this member was cut off, stopped, or without a majority for too long")]
struct LeaseLost;

#[derive(Debug, thiserror::Error)]
#[error("this member was removed from the cluster")]
struct Removed;

/// Holds `None` until the store is open.
type StoreWatch = tokio::sync::watch::Receiver<Option<Store>>;

/// Runs the daemon with these command line arguments, and returns its exit code.
pub fn main(arguments: &[String]) -> u8 {
    let arguments = match Arguments::read(arguments) {
        Ok(arguments) => arguments,
        Err(error) => {
            eprintln!("kvd: {error}\n{USAGE}");
            return 2;
        }
    };
    let level = std::env::var("KVD_LOG")
        .ok()
        .and_then(|level| level.parse().ok());
    let targets = Targets::new().with_target("raft_store", level.unwrap_or(Level::INFO));
    let stderr_layer = tracing_subscriber::fmt::layer()
        .with_writer(std::io::stderr)
        // Otherwise it panics when stderr is no longer writable.
        .log_internal_errors(false)
        .with_ansi(false);
    tracing_subscriber::registry()
        .with(targets)
        .with(stderr_layer)
        .init();
    // The store has its own runtime, so that client requests cannot delay heartbeats.
    let [members, clients] = ["members", "clients"].map(runtime);
    let result = members.block_on(serve(&arguments, clients.handle()));
    // Do not wait for remaining tasks: a failed daemon must exit.
    clients.shutdown_background();
    members.shutdown_background();
    match result {
        Ok(()) => 0,
        Err(error) => {
            print_error(&*error);
            match () {
                () if error.is::<LeaseLost>() => LEASE_LOST,
                () if error.is::<Removed>() => REMOVED,
                () => 1,
            }
        }
    }
}

fn runtime(name: &str) -> Runtime {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.thread_name(name).enable_all().build();
    runtime.expect("a runtime")
}

/// Unlike `eprintln!`, this does not panic if stderr is no longer writable.
fn print_error(error: &dyn std::error::Error) {
    let _ = writeln!(std::io::stderr(), "kvd: {error}");
}

async fn serve(arguments: &Arguments, clients: &Handle) -> Result<(), Box<dyn std::error::Error>> {
    // Listen first. While the store opens, `status` says so, and other requests wait.
    let (store_sender, store_watch) = tokio::sync::watch::channel(None);
    let client = arguments.client;
    let listener = clients.spawn(TcpListener::bind(client)).await?;
    let listener = listener.map_err(|error| format!("--client {client}: {error}"))?;
    println!("listening {}", listener.local_addr()?);
    clients.spawn(listen(listener, store_watch, arguments.deadline));
    let (settings, parts) = arguments.parts().await?;
    let (store, mut fatal) = raft_store::open(settings, parts).await?;
    store_sender.send_replace(Some(store.clone()));
    let lease = store.lease();
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        biased;
        // The process must not keep running with a failed store.
        failed = fatal.wait() => exit_result(&store, failed).await,
        // Other members may now take over the keys that this process owns.
        () = lease.lost() => handle_lost_lease(&store, &mut fatal).await,
        error = permanent_error(&store) => match error {
            raft_store::Error::Removed => Err(Removed.into()),
            // The store has failed. Wait for the reason, because a removed member has its own exit code.
            raft_store::Error::Closed => match timeout(DRAIN_TIMEOUT, fatal.wait()).await {
                Ok(failed) => exit_result(&store, failed).await,
                Err(_) => Err(raft_store::Error::Closed.into()),
            },
            other => Err(other.into()),
        },
        _ = terminate.recv() => {
            // If the transfer fails, the others hold an election, which takes longer.
            if let Err(error) = store.drain(Instant::now() + DRAIN_TIMEOUT).await {
                print_error(&error);
            }
            store.shutdown().await;
            Ok(())
        }
    }
}

/// A store that fails or leaves also loses its lease, so this waits briefly for such a reason.
async fn handle_lost_lease(
    store: &Store,
    fatal: &mut FatalWatch,
) -> Result<(), Box<dyn std::error::Error>> {
    let grace = match store.is_leaving() {
        true => LEAVE_TIMEOUT,
        false => EXIT_GRACE,
    };
    match timeout(grace, fatal.wait()).await {
        Ok(failed) => exit_result(store, failed).await,
        Err(_) => Err(LeaseLost.into()),
    }
}

/// The daemon's result after the store has stopped. `failed` is `None` after a requested shutdown.
async fn exit_result(
    store: &Store,
    failed: Option<Fatal>,
) -> Result<(), Box<dyn std::error::Error>> {
    if store.is_removed() {
        tokio::time::sleep(EXIT_GRACE).await;
        return Err(Removed.into());
    }
    failed.map_or(Ok(()), |failed| Err(failed.into()))
}

async fn listen(listener: TcpListener, open: StoreWatch, deadline: Duration) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve_client(stream, open.clone(), deadline))),
            // Probably out of file descriptors. Wait for a client to disconnect.
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

/// Waits for an error that means that this member will never be ready, such as its removal or an unsupported format.
async fn permanent_error(store: &Store) -> raft_store::Error {
    loop {
        match store.ready(Instant::now() + READY_TIMEOUT).await {
            Ok(_) => return std::future::pending().await,
            // Keep waiting. If the founding record names another cluster, an operator must resolve that.
            Err(raft_store::Error::NoQuorum | raft_store::Error::OtherCluster(_)) => {}
            Err(error) => return error,
        }
    }
}

/// Discards anything that the client still sends.
async fn wait_for_disconnect(read: &mut (impl AsyncReadExt + Unpin)) {
    let mut discarded = [0; 1024];
    while matches!(read.read(&mut discarded).await, Ok(1..)) {}
}

/// The store, once it is ready for requests.
async fn ready(open: &mut StoreWatch) -> Option<Store> {
    let store = open.wait_for(Option::is_some).await.ok()?.clone()?;
    store.ready(Instant::now() + READY_TIMEOUT).await.ok()?;
    Some(store)
}

/// Serves one connection until it closes. An error affects only this connection.
async fn serve_client(
    mut stream: TcpStream,
    mut open: StoreWatch,
    deadline: Duration,
) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let (read, mut write) = stream.split();
    let mut read = BufReader::new(read);
    loop {
        let mut line = String::new();
        let length = (&mut read)
            .take(MAX_LINE_BYTES)
            .read_line(&mut line)
            .await?;
        if length == 0 {
            return Ok(());
        }
        if !line.ends_with('\n') {
            // Never run a partial request: the client has disconnected, or the line is too long.
            return write
                .write_all(b"error usage a line that does not end\n")
                .await;
        }
        let words: Vec<&str> = line.split_whitespace().collect();
        let deadline = Instant::now() + deadline;
        if words[..] == ["status"] {
            let answer = requests::status(open.borrow().as_ref());
            write.write_all(format!("{answer}\n").as_bytes()).await?;
            continue;
        }
        let Ok(Some(store)) = tokio::time::timeout_at(deadline, ready(&mut open)).await else {
            write
                .write_all(b"error not-ready the store is not open yet\n")
                .await?;
            continue;
        };
        if let ["watch", prefix] = words[..] {
            // The watch must end when the client disconnects, even if no event occurs.
            return tokio::select! {
                biased;
                result = requests::watch(&mut write, &store, prefix) => result,
                () = wait_for_disconnect(&mut read) => Ok(()),
            };
        }
        let answer = requests::answer(&store, &words, deadline).await;
        write.write_all(format!("{answer}\n").as_bytes()).await?;
    }
}

//! A proxy that reads PostgreSQL's protocol, and can hold the statements that clients have caused.
//!
//! Those are the statements that contain a *marker*, such as an account's id, and the rest of their transactions. Everything else
//! passes at once, because it depends on timers or on the connection that a pool has chosen: background work, the setup and the
//! checks of connections, and the preparation of statements.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::Result;
use memchr::memmem;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// The beginnings of statements that are background work although they name accounts: the periodic write of watermarks, and the
/// reads of origin-ids and heads. `first_messages.rs` checks that no message waits for those reads.
const BACKGROUND: [&str; 3] = [
    "WITH o AS (UPDATE archive_owner",
    "WITH recent AS",
    "WITH h AS",
];
/// Part of a join, although it names no account.
const NICKNAME_CHECK: &str = "name_key = ANY";

const PARSE: u8 = b'P';
const BIND: u8 = b'B';
const SYNC: u8 = b'S';
const QUERY: u8 = b'Q';
const READY: u8 = b'Z';
/// The status in [`READY`] outside a transaction.
const IDLE: u8 = b'I';

/// The state of one connection.
#[derive(Default)]
struct Backend {
    /// The texts of the prepared statements, by name.
    prepared: HashMap<String, String>,
    unanswered: usize,
    /// Whether a statement of the current transaction had a marker.
    is_marked: bool,
    /// The statements of the current transaction before that one.
    unmarked: Vec<String>,
}

#[derive(Default)]
struct State {
    markers: Vec<Vec<u8>>,
    backends: HashMap<usize, Backend>,
    messages: u64,
    is_holding: bool,
    /// Dropping a sender releases its statement.
    held: Vec<(String, oneshot::Sender<()>)>,
    background: Vec<String>,
}

impl State {
    fn backend(&mut self, id: usize) -> &mut Backend {
        self.backends.entry(id).or_default()
    }

    /// Notes a message to the database. Returns the statements that now turn out to be a client's.
    fn note_request(&mut self, id: usize, kind: u8, body: &[u8]) -> Vec<String> {
        self.messages += 1;
        let backend = self.backends.entry(id).or_default();

        let mut strings = body.split(|byte| *byte == 0).map(String::from_utf8_lossy);
        let first = strings.next().unwrap_or_default().into_owned();
        let second = strings.next().unwrap_or_default().into_owned();
        let text = match kind {
            QUERY => first,
            BIND => backend.prepared.get(&second).cloned().unwrap_or_default(),
            PARSE => {
                backend.prepared.insert(first, second);
                return Vec::new();
            }
            _ => return Vec::new(),
        };

        let has_marker = self
            .markers
            .iter()
            .any(|marker| memmem::find(body, marker).is_some());
        let is_background = BACKGROUND.iter().any(|start| text.starts_with(start));
        backend.is_marked |= (has_marker || text.contains(NICKNAME_CHECK)) && !is_background;
        backend.unmarked.push(text);

        if backend.is_marked {
            std::mem::take(&mut backend.unmarked)
        } else {
            Vec::new()
        }
    }

    fn note_response(&mut self, id: usize, kind: u8, body: &[u8]) {
        self.messages += 1;
        if kind != READY {
            return;
        }

        let backend = self.backends.entry(id).or_default();
        backend.unanswered = backend.unanswered.saturating_sub(1);
        if body.first() == Some(&IDLE) {
            backend.is_marked = false;
            self.background.append(&mut backend.unmarked);
        }
    }

    /// The result is ready when the statement may pass.
    fn hold(&mut self, text: String) -> oneshot::Receiver<()> {
        let (release, released) = oneshot::channel();
        if self.is_holding {
            self.held.push((text, release));
        }

        released
    }
}

/// It does not speak TLS, and stops when dropped.
pub struct Proxy {
    pub port: u16,
    state: Arc<Mutex<State>>,
    _task: JoinSet<()>,
}

impl Proxy {
    pub async fn start(database_port: u16, markers: Vec<Vec<u8>>) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let port = listener.local_addr()?.port();
        let state = Arc::new(Mutex::new(State {
            markers,
            ..State::default()
        }));

        let shared = state.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((server, _)) = listener.accept().await {
                let id = connections.len();
                connections.spawn(forward(server, database_port, id, shared.clone()));
            }
        });

        Ok(Self {
            port,
            state,
            _task: task,
        })
    }

    pub fn start_holding(&self) {
        let mut state = self.state.lock();
        state.is_holding = true;
        state.background.clear();
    }

    /// Returns the texts of the statements that have passed without being held.
    pub fn stop_holding(&self) -> Vec<String> {
        let mut state = self.state.lock();
        state.is_holding = false;
        std::mem::take(&mut state.background)
    }

    /// Lets the held statements pass, and returns their texts.
    pub fn release(&self) -> Vec<String> {
        let held = std::mem::take(&mut self.state.lock().held);
        held.into_iter().map(|(text, _)| text).collect()
    }

    /// The number of messages so far, in both directions.
    pub fn messages(&self) -> u64 {
        self.state.lock().messages
    }

    pub fn awaits_database(&self) -> bool {
        let state = self.state.lock();
        state.backends.values().any(|one| one.unanswered > 0)
    }
}

async fn forward(
    server: TcpStream,
    database_port: u16,
    id: usize,
    state: Arc<Mutex<State>>,
) -> Result<()> {
    let database = TcpStream::connect((Ipv4Addr::LOCALHOST, database_port)).await?;
    server.set_nodelay(true)?;
    database.set_nodelay(true)?;

    let (from_server, to_server) = server.into_split();
    let (from_database, to_database) = database.into_split();
    let ended = tokio::select! {
        ended = requests(BufReader::new(from_server), to_database, id, &state) => ended,
        ended = responses(BufReader::new(from_database), to_server, id, &state) => ended,
    };

    state.lock().backends.remove(&id);
    ended
}

async fn requests(
    mut from: BufReader<OwnedReadHalf>,
    mut to: OwnedWriteHalf,
    id: usize,
    state: &Mutex<State>,
) -> Result<()> {
    // The startup message has no type.
    let startup = read_body(&mut from).await?;
    state.lock().backend(id).unanswered += 1;
    to.write_all(&message(&[], &startup)).await?;

    loop {
        let kind = from.read_u8().await?;
        let body = read_body(&mut from).await?;

        // A statement also waits once for each earlier one of its transaction that has passed, such as BEGIN.
        let statements = state.lock().note_request(id, kind, &body);
        for text in statements {
            let released = state.lock().hold(text);
            let _ = released.await;
        }

        if kind == SYNC || kind == QUERY {
            state.lock().backend(id).unanswered += 1;
        }
        to.write_all(&message(&[kind], &body)).await?;
    }
}

async fn responses(
    mut from: BufReader<OwnedReadHalf>,
    mut to: OwnedWriteHalf,
    id: usize,
    state: &Mutex<State>,
) -> Result<()> {
    loop {
        let kind = from.read_u8().await?;
        let body = read_body(&mut from).await?;

        state.lock().note_response(id, kind, &body);
        to.write_all(&message(&[kind], &body)).await?;
    }
}

/// Reads a length, which includes its own four bytes, and the body behind it.
async fn read_body(from: &mut BufReader<OwnedReadHalf>) -> Result<Vec<u8>> {
    let length = from.read_u32().await?;
    let mut body = vec![0_u8; length.saturating_sub(4) as usize];
    from.read_exact(&mut body).await?;

    Ok(body)
}

fn message(kind: &[u8], body: &[u8]) -> Vec<u8> {
    let length = (body.len() as u32 + 4).to_be_bytes();
    [kind, length.as_slice(), body].concat()
}

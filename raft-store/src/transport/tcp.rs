//! The production transport: one TCP port with mutual TLS 1.3, using certificates from the cluster's own CA.
//!
//! The founder creates the CA. A member without a certificate uses the join secret to request one from the first address that
//! it connects to. Unauthenticated connections are limited in number, and to 5 s and 16 KiB each. Authenticated streams are
//! passed to the layer above.
//!
//! In the code, the CA is the *authority*. The *registry* is the transport's access to the replicated store.

mod dial;
mod listen;
mod maintenance;
mod socket;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::RwLock;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{Mutex, Semaphore, mpsc};
use tokio::task::AbortHandle;

use super::authority::{self, Signer};
use super::credentials::{self, Credentials, Granted};
use super::registry::Registry;
use super::tls::{CertificateChecker, Setup, Stats};
use super::unauthenticated::Unauthenticated;
use super::{BoxFuture, Connected, JoinSecret, Transport, certificate};
use crate::clock::{Clock, WallClock};
use crate::disk::Disk;
use crate::identity::Identity;
use crate::ids::MemberId;
use crate::limits::JOINERS;
use crate::random::Random;
use crate::tasks::Tasks;

/// Maximum number of authenticated streams waiting for [`Transport::accept`].
const ACCEPTED: usize = 64;
/// The `listen` backlog.
const BACKLOG: u32 = 1024;

/// Settings of one member's port.
#[derive(Debug, Clone)]
pub struct TcpSettings {
    /// The address to listen on. With port 0, the system chooses a port.
    pub listen: SocketAddr,
    /// The member's directory, the same as [`crate::Settings::dir`].
    pub dir: PathBuf,
    /// The join secret, or two during a rotation. This member encrypts the CA with the first.
    pub secrets: Vec<JoinSecret>,
}

/// The transport's dependencies.
#[derive(Clone)]
pub struct TcpParts {
    pub disk: Arc<dyn Disk>,
    pub random: Arc<dyn Random>,
    pub clock: Arc<dyn Clock>,
    pub wall: Arc<dyn WallClock>,
    pub tasks: Tasks,
}

/// Why a port did not open, or a cluster could not be founded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Identity(#[from] crate::error::OpenError),
    #[error(transparent)]
    Credentials(#[from] credentials::Error),
    #[error("a certificate: {0}")]
    Certificate(#[from] certificate::Error),
    #[error(transparent)]
    Authority(#[from] authority::Error),
    #[error("TLS: {0}")]
    Tls(#[from] rustls::Error),
}

impl Error {
    /// Whether the member's identity or credentials are damaged; see [`crate::OpenError::is_damage`].
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Identity(error) => error.is_damage(),
            Self::Credentials(error) => matches!(
                error,
                credentials::Error::Damaged | credentials::Error::OtherMember
            ),
            _ => false,
        }
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Io(error) | Error::Credentials(credentials::Error::Io(error)) => error,
            // The certificate is unusable: a clock is wrong, or it belongs to another cluster.
            Error::Certificate(error) => io::Error::new(io::ErrorKind::PermissionDenied, error),
            error => io::Error::other(error),
        }
    }
}

/// Connection counters since startup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Connections that failed to authenticate, including the refusals counted below.
    pub failed: u64,
    /// Unauthenticated connections that were closed to make room for newer ones.
    pub displaced: u64,
    /// Certificates not issued by this cluster.
    pub foreign: u64,
    /// Certificates that were accepted although their dates were off, by less than 30 days.
    pub dates_tolerated: u64,
    /// Certificates that were refused because their dates were off by 30 days or more.
    pub dates_refused: u64,
    /// Joiners that did not know the secret.
    pub wrong_secret: u64,
}

/// Connects members over TCP with mutual TLS. Dropping it closes the port, but not the streams that it has returned.
pub struct TcpTransport {
    shared: Arc<Shared>,
    accepted: Mutex<mpsc::Receiver<Connected>>,
    address: SocketAddr,
    listening: AbortHandle,
    maintenance_task: OnceLock<AbortHandle>,
}

/// The state shared by the transport's tasks.
struct Shared {
    parts: TcpParts,
    dir: PathBuf,
    member: MemberId,
    checker: Arc<CertificateChecker>,
    stats: Arc<Stats>,
    secrets: RwLock<Vec<JoinSecret>>,
    /// Held while the credentials change, including the disk write.
    credentials: Mutex<Credentials>,
    setup: RwLock<Arc<Setup>>,
    registry: OnceLock<Arc<dyn Registry>>,
    /// Stored here so that the port can be closed at once, without waiting for the accept task.
    listener: parking_lot::Mutex<Option<TcpListener>>,
    unauthenticated: Unauthenticated,
    /// Limits the certificates that are being issued at once, for joins and renewals together.
    joiners: Semaphore,
    accepted: mpsc::Sender<Connected>,
    /// Wakes the maintenance task.
    wake_maintenance: tokio::sync::Notify,
    /// Set at startup and when the secrets change, because the CA may need re-encrypting.
    new_secrets: std::sync::atomic::AtomicBool,
}

impl TcpTransport {
    /// Opens the port, and generates the member's id and key if its directory has none. Blocks the thread on file I/O.
    pub fn bind(settings: TcpSettings, parts: TcpParts) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            let (disk, dir) = (&*parts.disk, &settings.dir);
            let member = Identity::open(disk, dir, &*parts.random)?.member;
            let credentials = Credentials::open(disk, dir, member)?;
            let stats = Arc::new(Stats::default());
            let checker = Arc::new(CertificateChecker {
                wall: parts.wall.clone(),
                clock: parts.clock.clone(),
                stats: stats.clone(),
            });
            let setup = Setup::new(&credentials, &checker, &*parts.random)?;
            let socket = match settings.listen {
                SocketAddr::V4(_) => TcpSocket::new_v4()?,
                SocketAddr::V6(_) => TcpSocket::new_v6()?,
            };
            // A restarted member gets its port back at once.
            socket.set_reuseaddr(true)?;
            socket.bind(settings.listen)?;
            let listener = socket.listen(BACKLOG)?;
            let address = listener.local_addr()?;
            let (sender, accepted) = mpsc::channel(ACCEPTED);
            let tasks = parts.tasks.clone();
            let shared = Arc::new(Shared {
                parts,
                dir: settings.dir,
                member,
                checker,
                stats,
                secrets: RwLock::new(settings.secrets),
                credentials: Mutex::new(credentials),
                setup: RwLock::new(Arc::new(setup)),
                registry: OnceLock::new(),
                listener: parking_lot::Mutex::new(Some(listener)),
                unauthenticated: Unauthenticated::default(),
                joiners: Semaphore::new(JOINERS),
                accepted: sender,
                wake_maintenance: tokio::sync::Notify::new(),
                new_secrets: std::sync::atomic::AtomicBool::new(true),
            });
            let listening = tasks.spawn(listen::run(shared.clone()));
            Ok(Self {
                shared,
                accepted: Mutex::new(accepted),
                address,
                listening: listening.abort_handle(),
                maintenance_task: OnceLock::new(),
            })
        })
    }

    pub fn local_address(&self) -> SocketAddr {
        self.address
    }

    /// The member id stored in the directory.
    pub fn member(&self) -> MemberId {
        self.shared.member
    }

    pub fn has_certificate(&self) -> bool {
        self.shared.setup().info.is_some()
    }

    /// When this member's certificate expires, in seconds since 1970.
    pub fn certificate_ends(&self) -> Option<i64> {
        Some(self.shared.setup().info?.ends)
    }

    /// Replaces [`TcpSettings::secrets`]. A rotation has three steps, each on all members: old and new secret; new and old
    /// secret, which re-encrypts the CA; the new secret alone.
    pub fn set_secrets(&self, secrets: Vec<JoinSecret>) {
        *self.shared.secrets.write() = secrets;
        let new = &self.shared.new_secrets;
        new.store(true, std::sync::atomic::Ordering::SeqCst);
        self.shared.wake_maintenance.notify_one();
    }

    /// Replaces [`TcpSettings::secrets`], but leaves the CA encrypted as it is, also at the start if this is called before the
    /// store is opened. For a caller that decides by itself when to call [`TcpTransport::set_secrets`].
    pub fn accept_secrets(&self, secrets: Vec<JoinSecret>) {
        let new = &self.shared.new_secrets;
        new.store(false, std::sync::atomic::Ordering::SeqCst);
        *self.shared.secrets.write() = secrets;
    }

    /// The position in `secrets` of the one that decrypts this member's copy of the CA. Until a founder has stored its CA, that
    /// is the one that comes first in the port's own list.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub fn authority_secret(&self, secrets: &[JoinSecret]) -> io::Result<Option<usize>> {
        let registry = self.shared.registry.get();
        let registry = registry.ok_or_else(|| io::Error::other("the store is not open"))?;
        let Some((sealed, _)) = registry.authority()? else {
            let own = self.shared.secrets();
            return Ok(secrets.iter().position(|one| Some(one) == own.first()));
        };
        let opens = |secret| authority::open(&sealed, std::slice::from_ref(secret)).is_ok();
        Ok(secrets.iter().position(opens))
    }

    /// Connection counters since startup.
    pub fn counters(&self) -> Counters {
        let read = |counter: &std::sync::atomic::AtomicU64| {
            counter.load(std::sync::atomic::Ordering::Relaxed)
        };
        let stats = &self.shared.stats;
        Counters {
            failed: read(&stats.failed),
            displaced: read(&stats.displaced),
            foreign: read(&stats.foreign),
            dates_tolerated: read(&stats.dates_tolerated),
            dates_refused: read(&stats.dates_refused),
            wrong_secret: read(&stats.wrong_secret),
        }
    }
}

impl Drop for TcpTransport {
    fn drop(&mut self) {
        self.shared.listener.lock().take();
        self.listening.abort();
        self.shared.unauthenticated.close();
        if let Some(maintenance_task) = self.maintenance_task.get() {
            maintenance_task.abort();
        }
    }
}

impl Transport for TcpTransport {
    fn connect_timeout(&self) -> Duration {
        Duration::from_millis(crate::limits::DIAL_MS)
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Connected>> {
        Box::pin(self.shared.connect(address))
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<Connected>> {
        Box::pin(async {
            let next = self.accepted.lock().await.recv().await;
            next.ok_or_else(|| io::Error::other("the port is closed"))
        })
    }

    fn found(&self, resuming: bool) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move { Ok(self.shared.found(resuming).await?) })
    }

    fn attach(&self, registry: Arc<dyn Registry>) {
        if self.shared.registry.set(registry).is_ok() {
            let run = maintenance::run(self.shared.clone());
            let task = self.shared.parts.tasks.spawn(run);
            let _ = self.maintenance_task.set(task.abort_handle());
        }
    }
}

impl Shared {
    fn setup(&self) -> Arc<Setup> {
        self.setup.read().clone()
    }

    fn secrets(&self) -> Vec<JoinSecret> {
        self.secrets.read().clone()
    }

    fn now(&self) -> i64 {
        self.parts.wall.unix_seconds()
    }

    /// The time to sleep for a timeout or pause. It differs from `milliseconds` only with a simulated clock that drifts.
    fn limit(&self, milliseconds: u64) -> Duration {
        self.parts.clock.wait(Duration::from_millis(milliseconds))
    }

    /// Saves and activates changed credentials.
    fn save_credentials(&self, credentials: &Credentials) -> Result<(), Error> {
        credentials.write(&*self.parts.disk, &self.dir)?;
        let setup = Setup::new(credentials, &self.checker, &*self.parts.random)?;
        *self.setup.write() = Arc::new(setup);
        Ok(())
    }

    /// Saves a new certificate and uses it for future connections.
    fn install_certificate(
        &self,
        credentials: &mut Credentials,
        granted: Granted,
    ) -> Result<(), Error> {
        let before = credentials.granted.replace(granted);
        self.save_credentials(credentials)
            .inspect_err(|_| credentials.granted = before)
    }

    /// Creates the CA and this member's certificate. The CA is added to the store once that is open. `resuming` means that
    /// consensus started in an earlier run, so that an existing certificate belongs to this cluster.
    async fn found(&self, resuming: bool) -> Result<(), Error> {
        let mut credentials = self.credentials.lock().await;
        // Unless resuming, only the sealed CA shows that this has been done: a certificate may come from an unfinished join of
        // another cluster, whose CA key this member lacks.
        let already_created = if resuming {
            credentials.granted.is_some()
        } else {
            credentials.sealed.is_some()
        };
        if already_created {
            return Ok(());
        }
        let secrets = self.secrets();
        let secret = secrets.first().ok_or(authority::Error::NoSecret)?;
        let (now, random) = (self.now(), &*self.parts.random);
        let signer = Signer::new(now, random)?;
        let request = certificate::request(self.member, &credentials.key)?;
        let requested = certificate::read_request(&request)?;
        let issued = certificate::issue(&signer.authority, &signer.key, &requested, now, random)?;
        let owner = (self.member, credentials.public_key());
        let granted = Granted::new(signer.authority.clone(), &issued, owner)?;
        credentials.sealed = Some(signer.seal(secret, random)?);
        let taken = self.install_certificate(&mut credentials, granted);
        taken.inspect_err(|_| credentials.sealed = None)?;
        self.wake_maintenance.notify_one();
        Ok(())
    }
}

#[cfg(test)]
mod tests;

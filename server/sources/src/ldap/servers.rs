//! Connections to the servers of a directory: the service account's bind, reuse and failover.

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use eider_base::tasks;
use eider_config::Secret;
use eider_config::sources::LdapSettings;
use futures_util::FutureExt as _;
use ldap3::{Ldap, LdapConnAsync, LdapError};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::tls::Tls;
use crate::{Fault, Steps};

/// An idle connection is not reused after this time, because firewalls drop such connections silently.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// A connection to one LDAP server, which is closed when dropped.
struct Connection {
    ldap: Ldap,
    /// The server's index in `settings.urls`.
    server: usize,
    last_used: Instant,
    /// The library's task that reads and writes the socket.
    _driver: AbortOnDropHandle<()>,
}

pub(super) struct Servers {
    settings: LdapSettings,
    tls: Tls,
    /// The index of the server that answered last, which the next query tries first.
    current: AtomicUsize,
    /// The pool of idle connections. The limit on concurrent queries also limits its size.
    idle: Mutex<Vec<Connection>>,
}

impl From<LdapError> for Fault {
    fn from(error: LdapError) -> Fault {
        match error {
            LdapError::Io { source } => Fault::new(source),
            LdapError::LdapResult { result } => Fault(describe(&result)),
            LdapError::OpSend { .. } | LdapError::ResultRecv { .. } | LdapError::EndOfStream => {
                Fault::new("the connection was closed")
            }
            other => Fault::new(other),
        }
    }
}

/// The code of a result with its name, and the server's message.
pub(super) fn describe(result: &ldap3::LdapResult) -> String {
    // The library formats a result as `rc=49 (invalidCredentials), dn: ...`.
    let whole = result.to_string();
    let code = whole.split(',').next().unwrap_or_default();
    let text = result.text.chars().filter(|c| !c.is_control()).take(200);
    let described = format!("{code} {}", String::from_iter(text));
    described.trim_end().to_owned()
}

impl Servers {
    pub(super) fn new(settings: &LdapSettings) -> Result<Servers, Fault> {
        Ok(Servers {
            settings: settings.clone(),
            tls: Tls::new(settings)?,
            current: AtomicUsize::new(0),
            idle: Mutex::default(),
        })
    }

    /// Runs a query as the service account on the first server that answers. The servers share `time` equally.
    pub(super) async fn ask<T, F: Future<Output = Result<T, Fault>>>(
        &self,
        time: Duration,
        steps: &Steps,
        query: impl Fn(Ldap) -> F + Copy,
    ) -> Result<T, Fault> {
        let urls = &self.settings.urls;
        // Time out a little before the caller does, so that the error can name the server.
        let time_per_server = time.mul_f64(0.95 / urls.len().max(1) as f64);
        let (first, mut faults) = (self.current.load(Ordering::Relaxed), Vec::new());
        for server in (first..urls.len()).chain(0..first) {
            // The library panics on a malformed reply.
            let attempt = AssertUnwindSafe(self.attempt(server, steps, query)).catch_unwind();
            // From the outside in, the three results are: the timeout, a panic, and the query.
            let fault = match timeout(time_per_server, attempt).await {
                Ok(Ok(Ok(answer))) => {
                    self.current.store(server, Ordering::Relaxed);
                    return Ok(answer);
                }
                Ok(Ok(Err(fault))) => fault,
                Ok(Err(_)) => Fault::new("the reply is not valid LDAP"),
                Err(_) => {
                    self.idle.lock().retain(|idle| idle.server != server);
                    Fault(format!(
                        "no answer within {} ms",
                        time_per_server.as_millis()
                    ))
                }
            };
            steps.note(|| format!("failed: {fault}"));
            faults.push(format!("{}: {fault}", urls[server]));
        }
        Err(Fault(faults.join("; ")))
    }

    async fn attempt<T, F: Future<Output = Result<T, Fault>>>(
        &self,
        server: usize,
        steps: &Steps,
        query: impl Fn(Ldap) -> F + Copy,
    ) -> Result<T, Fault> {
        let mut connection = self.connection(server, steps).await?;
        let answer = query(connection.ldap.clone()).await?;
        connection.last_used = Instant::now();
        self.idle.lock().push(connection);
        Ok(answer)
    }

    async fn connection(&self, server: usize, steps: &Steps) -> Result<Connection, Fault> {
        let idle = {
            let mut idle = self.idle.lock();
            idle.retain(|one| one.server == server && one.last_used.elapsed() < IDLE_MAX);
            idle.pop()
        };
        // Bind an idle connection again, because it may still be bound as a user. The bind also shows whether it is alive.
        if let Some(mut idle) = idle
            && self.bind(&mut idle.ldap).await.is_ok()
        {
            return Ok(idle);
        }
        let (url, starttls) = (self.settings.urls[server].as_str(), self.settings.starttls);
        steps.note(|| match (url.starts_with("ldaps:"), starttls) {
            (true, _) => format!("connect to {url}"),
            (false, true) => format!("connect to {url} with StartTLS"),
            (false, false) => format!("connect to {url} without encryption"),
        });
        let (options, url) = self.tls.prepare(url).await?;
        let connected = LdapConnAsync::with_settings(options.set_starttls(starttls), &url).await;
        // StartTLS is the only request that has been sent so far.
        if let Err(LdapError::LdapResult { result }) = &connected {
            return Err(Fault(format!(
                "the server refused StartTLS: {}; enable TLS there, or set `starttls = false`",
                describe(result)
            )));
        }
        let (driver, ldap) = connected?;
        // The driver's result can be ignored, because requests report the errors of their connection.
        let driver = tasks::spawn(async move { drop(driver.drive().await) });
        let mut connection = Connection {
            ldap,
            server,
            last_used: Instant::now(),
            _driver: AbortOnDropHandle::new(driver),
        };
        let certificate = self
            .settings
            .client_key
            .as_ref()
            .map(|_| "the subject of the client certificate");
        let dn = self.settings.bind_dn.as_deref().or(certificate);
        steps.note(|| format!("bind as {}", dn.unwrap_or("an anonymous user")));
        self.bind(&mut connection.ldap).await?;
        Ok(connection)
    }

    async fn bind(&self, ldap: &mut Ldap) -> Result<(), Fault> {
        let dn = self.settings.bind_dn.as_deref().unwrap_or_default();
        let password = self.settings.bind_password.as_ref();
        let password = password.map(Secret::reveal).unwrap_or_default();
        let (result, credentials) = if dn.is_empty() && self.settings.client_key.is_some() {
            (ldap.sasl_external_bind().await?, "the client certificate")
        } else {
            (
                ldap.simple_bind(dn, password).await?,
                "bind_dn and bind_password",
            )
        };
        match result.rc {
            0 => Ok(()),
            _ => Err(Fault(format!(
                "the bind with {credentials} failed: {}",
                describe(&result)
            ))),
        }
    }
}

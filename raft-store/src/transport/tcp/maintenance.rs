//! Periodic maintenance: stores the founder's CA, re-encrypts it after a secret rotation, renews the certificate, deletes the
//! keys of removed members, and refreshes the list of member addresses.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::timeout;

use super::{Error, Shared};
use crate::limits::DIAL_MS;
use crate::transport::credentials::Granted;
use crate::transport::join::CertificateIssuer;
use crate::transport::registry::{Bound, Registry};
use crate::transport::{authority, certificate};

/// How often the certificates are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(3_600);
/// Initial and maximum retry delay. It doubles after each failure.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(200);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);

/// Runs maintenance every hour and when woken, and retries failures with backoff.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut retry_delay = MIN_RETRY_DELAY;
    loop {
        let wait = match shared.maintain().await {
            Ok(()) => {
                retry_delay = MIN_RETRY_DELAY;
                CHECK_INTERVAL
            }
            Err(error) => {
                tracing::debug!(%error, "the certificates are to be looked after once more");
                retry_delay = (retry_delay * 2).min(MAX_RETRY_DELAY);
                retry_delay / 2
            }
        };
        let _ = timeout(
            shared.parts.clock.wait(wait),
            shared.wake_maintenance.notified(),
        )
        .await;
    }
}

fn would_block(what: &'static str) -> Error {
    io::Error::new(io::ErrorKind::WouldBlock, what).into()
}

impl Shared {
    async fn maintain(&self) -> Result<(), Error> {
        let Some(registry) = self.registry.get().cloned() else {
            return Ok(());
        };
        // After a restart no peer has authenticated yet, but a flood must not lock members out. Members listed by host name are
        // recognised only once they authenticate.
        for address in registry.addresses() {
            if let Ok(address) = address.parse::<SocketAddr>() {
                self.unauthenticated.add_member_address(address.ip());
            }
        }
        self.store_authority(&*registry).await?;
        self.reseal(&*registry).await?;
        self.renew_if_due(&*registry).await?;
        Ok(registry.forget_removed().await?)
    }

    /// On the founder, moves the CA into the store and binds the founder's id to its key.
    async fn store_authority(&self, registry: &dyn Registry) -> Result<(), Error> {
        let mut credentials = self.credentials.lock().await;
        let Some(sealed) = credentials.sealed.clone() else {
            return Ok(());
        };
        if registry.authority()?.is_none() {
            registry.put_authority(sealed.clone(), None).await?;
        }
        let bound = registry.bind(self.member, credentials.public_key()).await?;
        if bound != Bound::Yes {
            return Err(would_block(
                "the founder's id is registered with another key",
            ));
        }
        // Keep the local copy until the CA is visible in the store.
        if registry.authority()?.is_none() {
            return Err(would_block("the cluster CA is not in the store yet"));
        }
        credentials.sealed = None;
        let written = self.save_credentials(&credentials);
        written.inspect_err(|_| credentials.sealed = Some(sealed))
    }

    /// Re-encrypts the CA after a rotation. The first member to prefer the new secret does it. Members with older settings do
    /// not undo it.
    async fn reseal(&self, registry: &dyn Registry) -> Result<(), Error> {
        if registry.authority()?.is_none() {
            return Ok(());
        }
        let secrets_changed = self.new_secrets.swap(false, Ordering::SeqCst);
        let sealed = self.seal_under_first(registry, secrets_changed).await;
        if sealed.is_err() && secrets_changed {
            self.new_secrets.store(true, Ordering::SeqCst);
        }
        sealed
    }

    /// Re-encrypts the stored CA with the first secret if another one decrypts it, but only if `secrets_changed`. Otherwise
    /// members whose secrets are in different orders would keep re-encrypting it in turn.
    async fn seal_under_first(
        &self,
        registry: &dyn Registry,
        secrets_changed: bool,
    ) -> Result<(), Error> {
        let secrets = self.secrets();
        let (Some((sealed, revision)), Some(first)) = (registry.authority()?, secrets.first())
        else {
            return Ok(());
        };
        match authority::open(&sealed, &secrets) {
            Ok(opened) if !opened.used_first_secret && secrets_changed => {
                let sealed = opened.signer.seal(first, &*self.parts.random)?;
                if !registry.put_authority(sealed, Some(revision)).await? {
                    return Err(would_block(
                        "another member has re-encrypted the cluster CA",
                    ));
                }
                tracing::info!("the cluster CA is now encrypted with the new join secret");
                Ok(())
            }
            Ok(_) => Ok(()),
            Err(error) => {
                tracing::warn!(%error, "this member cannot sign certificates");
                Ok(())
            }
        }
    }

    /// Renews the certificate after a third of its lifetime. Another member signs it, using its own clock, unless this member
    /// is alone.
    async fn renew_if_due(&self, registry: &dyn Registry) -> Result<(), Error> {
        let due = |shared: &Self| {
            let info = shared.setup().info;
            info.is_some_and(|info| info.needs_renewal(shared.now()))
        };
        if !due(self) {
            return Ok(());
        }
        let addresses = registry.addresses();
        if addresses.is_empty() {
            return self.renew_alone(registry).await;
        }
        for address in addresses {
            match timeout(self.limit(DIAL_MS), self.renew(&address)).await {
                Ok(Ok(())) => {
                    tracing::info!(address, "the certificate was renewed");
                    return Ok(());
                }
                Ok(Err(error)) => {
                    tracing::info!(address, %error, "the member at this address did not renew the certificate");
                }
                Err(_) => tracing::info!(address, "the certificate renewal timed out"),
            }
        }
        Err(would_block("no member has renewed the certificate"))
    }

    async fn renew_alone(&self, registry: &dyn Registry) -> Result<(), Error> {
        let mut credentials = self.credentials.lock().await;
        let Some(info) = self.setup().info else {
            return Ok(());
        };
        let secrets = self.secrets();
        let issuer = CertificateIssuer {
            registry: Some(registry),
            secrets: &secrets,
            now: self.now(),
            random: &*self.parts.random,
        };
        let request = certificate::request(self.member, &credentials.key)?;
        let granted: Granted = issuer
            .grant(&request, &info)
            .await
            .map_err(crate::transport::join::Error::from)?;
        self.install_certificate(&mut credentials, granted)
    }
}

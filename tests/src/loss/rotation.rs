//! The members rotate the join secret, and a new one then joins with only the new secret. Every TLS handshake must get the ACME
//! certificate, and nobody may be logged out.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use tokio::task::block_in_place;
use tokio::time::sleep;
use tokio_rustls::TlsConnector;

use super::crowd::Crowd;
use super::{deletion, members};
use crate::harness::postgres::Postgres;
use crate::harness::{
    Authority, ChallengePorts, Cluster, JOIN_SECRET as OLD, NEW_JOIN_SECRET as NEW, SavedLogin,
    Server, trusting,
};

const HANDSHAKE_INTERVAL: Duration = Duration::from_millis(50);

/// Starts `members` members, and prepares the one that joins later.
pub fn begin(members: u8, extra: &str) -> Result<Cluster> {
    let database = Postgres::start(&["fsync=off", "max_connections=300"])?;
    let cluster = Cluster::plan(Arc::new(database), members + 1, extra)?;
    cluster.run(&Vec::from_iter(0..members.into()))?;
    cluster.await_keeper()?;
    cluster.await_balanced()?;
    Ok(cluster)
}

/// Returns the number of rotations.
pub async fn rotate(cluster: &Cluster, crowd: &Crowd) -> Result<u32> {
    let ca = block_in_place(|| Authority::start(ChallengePorts::default(), json!({})))?;
    let original = deletion::order_certificate(cluster, &ca).await?;
    let connector = TlsConnector::from(trusting(vec![ca.root().await?])?);
    let trusted = Arc::new(AtomicU32::new(0));
    let watcher = tokio::spawn(shake_hands(
        cluster.members.clone(),
        connector,
        trusted.clone(),
    ));
    let rotated = follow_the_manual(cluster, crowd).await;
    watcher.abort();
    if let Ok(Err(untrusted)) = watcher.await {
        return Err(untrusted);
    }
    rotated?;

    let trusted = trusted.load(Ordering::Relaxed);
    println!("    {trusted} handshakes got a trusted certificate, and none an untrusted one");
    ensure!(trusted > 0, "no handshake was completed");
    for member in &cluster.members {
        let presented = deletion::certificate(member, &ca).await?;
        ensure!(presented == original, "the certificate has changed");
    }
    ensure!(ca.orders() == 1, "the CA got {} orders", ca.orders());
    deletion::renew_with_the_same_account(cluster, &ca).await?;
    Ok(1)
}

/// Connects to each member in turn, until one presents an untrusted certificate. A member that is not running is skipped.
async fn shake_hands(
    members: Vec<Arc<Server>>,
    connector: TlsConnector,
    trusted: Arc<AtomicU32>,
) -> Result<Infallible> {
    loop {
        for member in &members {
            sleep(HANDSHAKE_INTERVAL).await;
            let address = (member.address, member.direct_port);
            let Ok(socket) = tokio::net::TcpStream::connect(address).await else {
                continue;
            };
            match connector
                .connect(member.domain.clone().try_into()?, socket)
                .await
            {
                Ok(_) => _ = trusted.fetch_add(1, Ordering::Relaxed),
                Err(error) => {
                    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
                    let is_untrusted = matches!(cause, Some(rustls::Error::InvalidCertificate(_)));
                    ensure!(
                        !is_untrusted,
                        "{} presented an untrusted certificate: {error}",
                        member.address
                    );
                }
            }
        }
    }
}

async fn follow_the_manual(cluster: &Cluster, crowd: &Crowd) -> Result<()> {
    let (first, original) = (&cluster.members[0], cluster.running());
    SavedLogin::add_account(first).await?;
    let mut logins = Logins {
        device: SavedLogin::new(first, 1).await?,
        cookie: first.console_cookie("").await?,
    };
    for member in &original {
        give(cluster, crowd, *member, &[NEW, OLD]).await?;
        logins.check(cluster).await?;
    }
    block_in_place(|| first.await_join_secret_finding("join-secret-old-in-use"))?;
    logins.check(cluster).await?;

    // An operator would now wait until the console's old sessions have expired.
    logins.cookie = first.console_cookie("").await?;
    for member in &original {
        give(cluster, crowd, *member, &[NEW]).await?;
        logins.check(cluster).await?;
    }
    crowd.note_event("a new member joins");
    cluster.members[original.len()].list_join_secrets(&[NEW])?;
    block_in_place(|| {
        cluster.run(&[original.len()])?;
        cluster.await_balanced()
    })?;
    logins.check(cluster).await?;
    let findings = block_in_place(|| first.join_secret_findings())?;
    ensure!(findings.is_empty(), "{findings}");
    Ok(())
}

/// Gives a member these secrets: the second member by a restart, and the others by a reload.
async fn give(cluster: &Cluster, crowd: &Crowd, member: usize, secrets: &[&str]) -> Result<()> {
    crowd.note_event(&format!("member {member} gets {} secrets", secrets.len()));
    if member == 1 {
        cluster.members[member].list_join_secrets(secrets)?;
        block_in_place(|| members::restart(cluster, member))?;
    } else {
        cluster.members[member].reload_join_secrets(secrets).await?;
    }
    crowd.wait_for_answers().await
}

/// A login token and a console session.
struct Logins {
    device: SavedLogin,
    cookie: String,
}

impl Logins {
    async fn check(&mut self, cluster: &Cluster) -> Result<()> {
        for number in cluster.running() {
            let member = &cluster.members[number];
            let login = self.device.log_in(member).await;
            login.with_context(|| format!("member {number} refuses the login token"))?;
            ensure!(
                member.accepts_cookie(&self.cookie).await?,
                "member {number} refuses the console session"
            );
        }
        Ok(())
    }
}

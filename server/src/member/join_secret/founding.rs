//! Continues a rotation in a cluster that is created while two secrets are listed, as after a recovery or a restore.
//!
//! Until the database is encrypted with the new secret, every member has the old one, and some may have no other. The founder then
//! encrypts the CA with the old secret. It does not know the members of the lost cluster, so it gives them time to join.

use std::convert::Infallible;

use eider_admin::grant::later;
use eider_base::clock;
use eider_cluster::Joined;
use eider_config::{Cluster, ConfigWatch};
use eider_storage::{Error, Members};
use raft_store::Role;
use raft_store::transport::{JoinSecret, TcpTransport};

use super::{name, reseal};

/// How long a founder delays the switch to the new secret. The finding `join-secret-rotating` names this time.
const JOIN_SECONDS: u32 = 600;

/// Chooses the secret with which this member encrypts the CA if it creates the cluster.
pub(in crate::member) struct FoundingSecret {
    last_finished: Option<String>,
}

impl FoundingSecret {
    pub async fn read(members: &Members) -> Result<FoundingSecret, Error> {
        let last_finished = reseal::last_finished(members).await?;
        Ok(FoundingSecret { last_finished })
    }

    /// The secrets for the cluster port, beginning with the chosen one.
    pub fn first_of(&self, cluster: &Cluster) -> Result<Vec<JoinSecret>, String> {
        let listed: Vec<_> = cluster.secrets().map(name).collect();
        let finished = self.last_finished.as_ref();
        let chosen = finished
            .filter(|one| listed.contains(one))
            .or(listed.last());
        with_first(cluster, chosen.map(String::as_str))
    }

    /// Lets a reload correct the secret of a member that is waiting to join.
    pub async fn offer_reloaded(&self, mut config: ConfigWatch, port: &TcpTransport) -> Infallible {
        loop {
            if let Ok(secrets) = self.first_of(&config.borrow_and_update().cluster) {
                port.accept_secrets(secrets);
            }
            if config.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

/// The listed secrets, beginning with the one of this name.
pub(super) fn with_first(
    cluster: &Cluster,
    first: Option<&str>,
) -> Result<Vec<JoinSecret>, String> {
    let mut secrets = cluster.parsed_secrets()?;
    let is_first = |secret: &str| Some(name(secret).as_str()) == first;
    secrets.rotate_left(cluster.secrets().position(is_first).unwrap_or(0));
    Ok(secrets)
}

/// When a new member may switch to the new secret, in Unix microseconds. `None` unless it has created the cluster.
pub(super) async fn switch_at(members: &Members, joined: &Joined) -> Result<Option<i64>, Error> {
    let own = (joined.run.cluster, joined.port.member().0);
    let is_founder = members.founding().await? == Some(own);
    // `eider cluster recover` records no founder.
    let is_alone = joined.store.status().is_ok_and(|status| {
        let members = status.members.iter();
        members.filter(|one| one.role != Role::Removed).count() == 1
    });
    Ok((is_founder || is_alone).then(|| later(clock::timestamp(), JOIN_SECONDS).0))
}

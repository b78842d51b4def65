//! Keeps a new server from contacting the members until it has seen one of them use its database.
//!
//! A copy of the database lists the original's members, and they admit whoever knows the join secret. A check after joining comes
//! too late, because the server is then a member, and can get a vote.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use eider_storage::{Error, Members, Timestamp};
use futures_util::future::{BoxFuture, join_all};
use raft_store::discovery::{Discovery, DiscoveryError};
use tokio::time::Instant;

use crate::store::{ANNOUNCE_INTERVAL, accepts_connections};

pub(crate) struct JoinGate {
    members: Arc<Members>,
    /// The announcements of the cluster's members when this server started.
    announced: Vec<(String, Timestamp)>,
    since: Instant,
    is_open: AtomicBool,
}

impl JoinGate {
    pub async fn new(members: Arc<Members>, is_new_server: bool) -> Result<Arc<Self>, Error> {
        let announced = members.announced().await?;
        let is_founded = members.founding().await?.is_some();
        Ok(Arc::new(Self {
            is_open: AtomicBool::new(!is_new_server || !is_founded),
            members,
            announced,
            since: Instant::now(),
        }))
    }

    /// A member that serves holds a lock, and one that waits for a majority still announces itself. Neither reaches a copy.
    async fn is_open(&self) -> Result<bool, Error> {
        let is_open = self.is_open.load(Ordering::Relaxed)
            || !self.members.connected().await?.is_empty()
            || self.members.announced().await? != self.announced;
        self.is_open.fetch_or(is_open, Ordering::Relaxed);
        Ok(is_open)
    }

    /// The addresses of the members that are running, if all have failed to use this database for too long.
    pub async fn members_elsewhere(&self) -> Result<Vec<String>, Error> {
        let too_long = ANNOUNCE_INTERVAL * 3 / 2;
        if self.since.elapsed() < too_long || self.is_open().await? {
            return Ok(Vec::new());
        }

        let silent = self.members.silent_addresses(too_long).await?;
        let if_running =
            |address: String| async { accepts_connections(&address).await.then_some(address) };
        Ok(join_all(silent.into_iter().map(if_running))
            .await
            .into_iter()
            .flatten()
            .collect())
    }

    /// Makes a discovery find nobody until the gate opens.
    pub fn guard(self: &Arc<Self>, discovery: Box<dyn Discovery>) -> Box<dyn Discovery> {
        Box::new(Guarded {
            gate: self.clone(),
            discovery,
        })
    }
}

struct Guarded {
    gate: Arc<JoinGate>,
    discovery: Box<dyn Discovery>,
}

impl Discovery for Guarded {
    fn name(&self) -> &str {
        self.discovery.name()
    }

    fn find(&self) -> BoxFuture<'_, Result<Vec<String>, DiscoveryError>> {
        Box::pin(async {
            match self.gate.is_open().await {
                Ok(true) => self.discovery.find().await,
                Ok(false) => Ok(Vec::new()),
                Err(error) => Err(DiscoveryError(error.to_string())),
            }
        })
    }

    fn holds(&self) -> Duration {
        self.discovery.holds()
    }
}

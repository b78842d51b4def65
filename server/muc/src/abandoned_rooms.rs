//! Periodically destroys temporary rooms that have no occupants. Such a room remains if the server was killed, or if the database
//! was unavailable when the last occupant left.

use std::sync::Arc;
use std::time::Duration;

use eider_config::Host;
use eider_core::spec::Component;
use eider_storage::RoomsListed;
use eider_xmpp::jid::BareJid;
use tokio::sync::oneshot;

use crate::room::Event;
use crate::service::Shared;
use crate::task::{Job, Work};

/// Leaves clients time to rejoin after a crash.
const FIRST_SWEEP_DELAY: Duration = Duration::from_secs(5 * 60);
const SWEEP_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// Rooms per query.
const PAGE_ROOMS: u32 = 100;

/// Sweeps periodically until the server stops.
pub async fn run(shared: Arc<Shared>) {
    let mut pause = FIRST_SWEEP_DELAY;
    loop {
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = shared.closing.cancelled() => return,
        }
        pause = SWEEP_INTERVAL;
        let swept = shared.closing.run_until_cancelled(sweep(&shared)).await;
        if let Some(Err(error)) = swept {
            tracing::warn!(%error, "cannot check for abandoned rooms; retrying in an hour");
        }
    }
}

/// Sends a tick to every temporary room, which destroys the empty ones.
pub async fn sweep(shared: &Arc<Shared>) -> Result<(), eider_storage::Error> {
    let config = shared.config.borrow().clone();
    let hosts = config.hosts.iter();
    let hosts = hosts.filter(|host| Component::Rooms.is_served(&config, host));
    for service in hosts.map(Host::rooms_domain) {
        let mut after: Option<String> = None;
        loop {
            let storage = &shared.storage;
            let page = storage.room_list(
                &service,
                RoomsListed::Temporary,
                after.as_deref(),
                PAGE_ROOMS,
            );
            let page = page.await?;
            let Some(last) = page.last() else { break };
            after = Some(last.name.clone());
            let rooms = page.iter();
            for room in rooms.filter_map(|room| BareJid::new(Some(&room.name), &service).ok()) {
                let (done, swept) = oneshot::channel();
                let job = Job {
                    work: Work::Event(Event::Tick),
                    done: Some(done),
                };
                shared.enqueue(&room, job).await;
                let _ = swept.await;
            }
        }
    }
    Ok(())
}

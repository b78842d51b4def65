//! Periodically destroys temporary rooms that have no occupants. Such a room remains if the server was killed, or if the database
//! was unavailable when the last occupant left.

use std::sync::Arc;
use std::time::Duration;

use eider_storage::RoomsListed;
use eider_xmpp::jid::BareJid;
use tokio::sync::oneshot;

use super::room::Event;
use super::service::Shared;
use super::task::{Job, What};
use crate::config::Host;
use crate::spec::Component;

/// Within this time clients of a server that was killed enter again.
const FIRST_PAUSE: Duration = Duration::from_secs(5 * 60);
/// Between two looks.
const PAUSE: Duration = Duration::from_secs(60 * 60);
/// Rooms read in one step.
const PAGE: u32 = 100;

/// Looks at temporary rooms now and then, until the server stops.
pub async fn run(shared: Arc<Shared>) {
    let mut pause = FIRST_PAUSE;
    loop {
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = shared.closing.cancelled() => return,
        }
        pause = PAUSE;
        let looked = shared.closing.run_until_cancelled(look(&shared)).await;
        if let Some(Err(error)) = looked {
            tracing::warn!(%error, "deserted rooms are looked for again in an hour");
        }
    }
}

/// Has every temporary room look whether anybody is inside: else it ends.
pub async fn look(shared: &Arc<Shared>) -> Result<(), eider_storage::Error> {
    let config = shared.config.borrow().clone();
    let hosts = config.hosts.iter();
    let hosts = hosts.filter(|host| Component::Rooms.is_served(&config, host));
    for service in hosts.map(Host::rooms_domain) {
        let mut after: Option<String> = None;
        loop {
            let storage = &shared.storage;
            let page = storage.room_list(&service, RoomsListed::Temporary, after.as_deref(), PAGE);
            let page = page.await?;
            let Some(last) = page.last() else { break };
            after = Some(last.name.clone());
            let rooms = page.iter();
            for room in rooms.filter_map(|room| BareJid::new(Some(&room.name), &service).ok()) {
                let (done, looked) = oneshot::channel();
                let job = Job {
                    what: What::Event(Event::Tick),
                    done: Some(done),
                };
                shared.tell(&room, job).await;
                let _ = looked.await;
            }
        }
    }
    Ok(())
}

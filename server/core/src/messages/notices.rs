//! Announcements, the message of the day and the welcome message (XEP-0133 §4.23 to §4.28). They are headlines from a host to its
//! available sessions, and are neither archived nor stored for offline users.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_base::{retry, tasks};
use eider_storage::{Error, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::presence::PresenceWatcher;
use crate::sessions::mailbox::Delivery;
use crate::sessions::{SessionHandle, Sessions};

/// The database entry with the texts of all hosts, as JSON.
const KEY: &str = "notices";
/// A login reloads the texts if they are older than this, because a cluster member can miss the message about a change.
const MAX_AGE: Duration = Duration::from_secs(60);

/// The stored texts of one host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Texts {
    /// The message of the day, which each new session gets.
    pub motd: Option<String>,
    /// The welcome message, which an account gets at its first login.
    pub welcome: Option<String>,
}

/// Keeps the texts in memory, so that a login needs no query for them.
pub struct Notices {
    storage: Arc<dyn Storage>,
    sessions: Arc<Sessions>,
    texts: Mutex<BTreeMap<String, Texts>>,
    refreshed: Mutex<Instant>,
    /// Held during a read or a change, so that an older state cannot replace a newer one.
    access: tokio::sync::Mutex<()>,
}

async fn read(storage: &dyn Storage) -> Result<BTreeMap<String, Texts>, Error> {
    let Some(bytes) = storage.meta_get(KEY).await? else {
        return Ok(BTreeMap::new());
    };
    Ok(serde_json::from_slice(&bytes).unwrap_or_else(|error| {
        tracing::error!(%error, "cannot parse the stored messages of the day and welcome messages; set them again");
        BTreeMap::new()
    }))
}

/// Sends a text to a session as a headline from its host. Returns false if the session's mailbox is full or closed.
fn send(session: &SessionHandle, text: &str) -> bool {
    let message = Element::new("message", ns::CLIENT)
        .with_attr("type", "headline")
        .with_attr("from", session.bare.domain())
        .with_attr("to", session.full.as_str())
        .with_child(Element::new("body", ns::CLIENT).with_text(text));
    let delivery = Delivery::copy(Stanza::from_element(&message));
    session.mailbox.push(delivery).is_ok()
}

impl Notices {
    /// Reads the stored texts.
    ///
    /// # Errors
    /// If the query fails.
    pub async fn load(storage: Arc<dyn Storage>, sessions: Arc<Sessions>) -> Result<Self, Error> {
        let texts = read(&*storage).await?;
        Ok(Self {
            storage,
            sessions,
            texts: Mutex::new(texts),
            refreshed: Mutex::new(Instant::now()),
            access: tokio::sync::Mutex::new(()),
        })
    }

    /// Reads the texts again, after another member may have changed them.
    pub async fn refresh(&self) {
        let _access = self.access.lock().await;
        match read(&*self.storage).await {
            Ok(texts) => *self.texts.lock() = texts,
            Err(error) => tracing::warn!(%error, "cannot read the messages of the day"),
        }
    }

    /// The texts of a host.
    pub fn of(&self, host: &str) -> Texts {
        self.texts.lock().get(host).cloned().unwrap_or_default()
    }

    /// Changes the texts of a host. In a cluster, only the keeper may call this, because all hosts share one entry.
    ///
    /// # Errors
    /// If a query fails.
    pub async fn change(
        &self,
        host: &str,
        change: impl FnOnce(&mut Texts) + Send,
    ) -> Result<(), Error> {
        let _access = self.access.lock().await;
        let mut all = read(&*self.storage).await?;
        change(all.entry(host.to_owned()).or_default());
        all.retain(|_, texts| *texts != Texts::default());
        let bytes = serde_json::to_vec(&all).expect("a map of strings");
        self.storage.meta_set(KEY, &bytes).await?;
        *self.texts.lock() = all;
        Ok(())
    }

    /// Sends a text to the host's available sessions on this member, and returns how many it reached.
    pub fn announce(&self, host: &str, text: &str) -> u64 {
        let mut reached = 0;
        for session in self.sessions.all() {
            if session.bare.domain() == host && session.priority().is_some() {
                reached += u64::from(send(&session, text));
            }
        }
        reached
    }

    /// Sends a text to an account's available sessions on this member, and returns whether it reached one.
    pub fn tell(&self, account: &str, text: &str) -> bool {
        let mut reached = false;
        for session in self.sessions.of(account) {
            reached |= session.priority().is_some() && send(&session, text);
        }
        reached
    }

    /// Whether a refresh is due. Only one caller gets true.
    fn claim_refresh(&self) -> bool {
        let mut refreshed = self.refreshed.lock();
        let is_due = refreshed.elapsed() >= MAX_AGE;
        if is_due {
            *refreshed = Instant::now();
        }
        is_due
    }

    /// Sends the welcome message if the account is new. An account is new until its first session has ended.
    async fn welcome(&self, session: &SessionHandle, text: &str) -> Result<(), Error> {
        let host = session.bare.domain();
        let localpart = session.bare.localpart().unwrap_or_default();
        let found = retry::while_transient(|| self.storage.account_show(host, localpart)).await?;
        if found.is_some_and(|account| account.last_activity.is_none()) {
            send(session, text);
        }
        Ok(())
    }
}

/// Sends the stored texts to sessions that become available.
pub struct Greeter(pub Arc<Notices>);

impl PresenceWatcher for Greeter {
    fn available(&self, session: &Arc<SessionHandle>, _: &Stanza, initial: bool) {
        if !initial {
            return;
        }
        if self.0.sessions.peers.is_member() && self.0.claim_refresh() {
            let notices = self.0.clone();
            tasks::spawn(async move { notices.refresh().await });
        }
        let texts = self.0.of(session.bare.domain());
        if let Some(text) = texts.motd {
            send(session, &text);
        }
        if let Some(text) = texts.welcome {
            let (notices, session) = (self.0.clone(), session.clone());
            retry::in_background("welcome a new account", async move {
                notices.welcome(&session, &text).await
            });
        }
    }

    fn unavailable(&self, _: &Arc<SessionHandle>) {}

    fn missed_events(&self, _: &Arc<SessionHandle>) {}

    fn subscription_changed<'a>(
        &'a self,
        _: &'a BareJid,
        _: &'a BareJid,
        _: bool,
    ) -> BoxFuture<'a, ()> {
        Box::pin(std::future::ready(()))
    }
}

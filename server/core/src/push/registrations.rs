//! Adds and removes push registrations, and gives the sessions of registered devices their longer resumption time.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use eider_base::{retry, tasks};
use eider_storage::{AccountId, Error, PushRegistration, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::push::Enable;

use super::Push;
use super::devices::{Device, PASSWORD_ATTRIBUTE, device_id};
use super::direct::Target;
use super::omitted_rooms::Omitted;
use crate::account::cache::MaybeAccount;
use crate::sessions::SessionHandle;
use crate::sessions::control::Control;

/// The most other accounts from which a new registration removes its token. There are several only if the service has had
/// `shared_tokens` set before.
const OWNERS_MAX: u32 = 100;

impl Push {
    pub(super) async fn devices(&self, account: &BareJid) -> Result<Vec<Arc<Device>>, Error> {
        let known = self.accounts.load(account).await?;
        let devices = known.and_then(|known| Some(known.push.as_ref()?.all.clone()));
        Ok(devices.unwrap_or_default())
    }

    /// The resource and the time of each of an account's registrations.
    /// The third value is the id of the device password that it used.
    ///
    /// # Errors
    /// Fails if a query fails.
    pub async fn resources(
        &self,
        account: &BareJid,
    ) -> Result<Vec<(String, Timestamp, Option<i64>)>, Error> {
        let devices = self.devices(account).await?.into_iter();
        Ok(devices
            .map(|device| (device.resource.clone(), device.enabled_at, device.password))
            .collect())
    }

    /// Registers a session's device. `settings` is the parsed form of `request`.
    ///
    /// # Errors
    /// Fails if a query fails.
    pub async fn enable(
        self: &Arc<Self>,
        session: &SessionHandle,
        settings: &Enable,
        request: &Element,
    ) -> Result<(), Error> {
        let Some((id, resource)) = session.account.zip(session.full.resource()) else {
            return Ok(());
        };
        // A session joins a room by sending directed presence to a full JID.
        let directed = session.directed();
        let occupants = directed.iter().filter(|to| !to.is_bare());
        let joined: Vec<String> = occupants.map(|to| to.bare_str().to_owned()).collect();
        let direct = Target::of(session.bare.domain(), settings);
        let device = device_id(settings, direct.as_ref());
        if let Some(target) = &direct {
            Box::pin(self.claim_token(&session.bare, settings, target)).await?;
        }
        let devices = self.devices(&session.bare).await?;
        if devices.is_empty() {
            // Version 0.2 did not track the joins of an account without push, so record the current rooms now.
            self.note_rooms(session, &[], &joined).await;
        }
        let previous = devices.iter().find(|old| old.id == device).map(Arc::as_ref);
        // Some apps mute a room by omitting it from the room list in their request. Those rooms are stored with the registration.
        let omitted = Omitted::find(request, settings, previous, joined);
        let is_same = |device: &Device| {
            device.resource == resource
                && device.password == session.device_password()
                && device.settings == *settings
                && device.omitted == omitted
                && device.refusals.load(Ordering::Relaxed) == 0
        };
        // Most clients repeat their request at every login.
        let is_repeated = previous.is_some_and(is_same);
        let host = session.bare.domain();
        // A repeated request is stored only for APNs. It reports since when a token is invalid, which is compared with this time.
        if is_repeated && !direct.is_some_and(|target| self.needs_latest_time(host, &target)) {
            return self.update_sessions(&session.bare).await;
        }
        // Store which device password the session used, so that revoking it removes the registration. The client must not set it.
        let mut request = request.clone();
        match session.device_password() {
            Some(password) => request.set_attr(PASSWORD_ATTRIBUTE, password.to_string()),
            None => request.remove_attr(PASSWORD_ATTRIBUTE),
        }
        let registration = PushRegistration {
            device,
            resource: resource.to_owned(),
            request: omitted.write(request),
            enabled_at: eider_base::clock::timestamp(),
            refusals: 0,
        };
        let max = self.config.borrow().push.registrations;
        if previous.is_none() && devices.len() >= max as usize {
            tracing::info!(account = %session.bare, max, "a new push registration replaces another, because the account has reached push.registrations");
        }
        if !is_repeated {
            return self.store(&session.bare, id, &registration).await;
        }
        // Only the time changes, so the members can keep their cached copies.
        self.storage.push_register(id, &registration, max).await?;
        self.update_sessions(&session.bare).await
    }

    /// Removes the registrations that a direct one replaces: those of its token by other accounts, whose messages the device
    /// would show to its new user, and that of its node with an earlier token.
    async fn claim_token(
        &self,
        account: &BareJid,
        settings: &Enable,
        target: &Target,
    ) -> Result<(), Error> {
        let (host, device) = (account.domain(), device_id(settings, Some(target)));
        let config = self.config.borrow().clone();
        let service = config.push_service(host, &target.service);
        if service.is_none_or(|service| !service.shared_tokens) {
            for (id, owner) in self.storage.push_owners(host, device, OWNERS_MAX).await? {
                if owner != account.as_str() {
                    let removed = self.storage.push_unregister(id, &[device]).await;
                    self.accounts.forget(&owner);
                    removed?;
                }
            }
        }
        let is_replaced = |old: &Device| {
            old.id != device
                && old.direct.is_some()
                && settings.node.is_some()
                && old.settings.node == settings.node
        };
        self.remove(account, is_replaced).await.map(drop)
    }

    pub(super) async fn store(
        &self,
        account: &BareJid,
        id: AccountId,
        registration: &PushRegistration,
    ) -> Result<(), Error> {
        let max = self.config.borrow().push.registrations;
        let stored = self.storage.push_register(id, registration, max).await;
        self.accounts.forget(account.as_str());
        stored?;
        self.update_sessions(account).await
    }

    /// Moves the registrations of a client that has bound another resource to its new session. After a failure, that is repeated
    /// in the background until the session ends.
    pub async fn change_resource(self: Arc<Self>, session: Arc<SessionHandle>, old: String) {
        if self.move_registrations(&session, &old).await.is_ok() {
            return;
        }

        tasks::spawn(async move {
            // An attempt is never cancelled, because it must invalidate the cache after its write.
            let attempt = || async {
                if session.ended().is_cancelled() {
                    return Ok(());
                }
                self.move_registrations(&session, &old).await
            };
            if let Err(error) = retry::while_transient(attempt).await {
                tracing::warn!(jid = %session.full, %error, "cannot move a client's push registration to its new resource");
            }
        });
    }

    async fn move_registrations(&self, session: &SessionHandle, old: &str) -> Result<(), Error> {
        let Some((id, resource)) = session.account.zip(session.full.resource()) else {
            return Ok(());
        };
        for mut registration in self.storage.push_registrations(id).await? {
            if registration.resource == old {
                resource.clone_into(&mut registration.resource);
                self.store(&session.bare, id, &registration).await?;
            }
        }
        Ok(())
    }

    /// Removes an account's registrations with an app server: all of them, or the one with this node (XEP-0357 §6).
    ///
    /// # Errors
    /// Fails if a query fails.
    pub async fn disable(
        &self,
        account: &BareJid,
        service: &Jid,
        node: Option<&str>,
    ) -> Result<usize, Error> {
        let is_match = |device: &Device| {
            let settings = &device.settings;
            settings.service == *service && (node.is_none() || settings.node.as_deref() == node)
        };
        self.remove(account, is_match).await
    }

    /// Removes the registrations of one resource, and returns their number. Call it at the account's home, from a task that
    /// runs to completion.
    ///
    /// # Errors
    /// Fails if a query fails.
    pub async fn remove_resource(&self, account: &BareJid, resource: &str) -> Result<usize, Error> {
        self.remove(account, |device| device.resource == resource)
            .await
    }

    /// Like [`Push::remove_resource`], for the registrations that were made with a device password.
    ///
    /// # Errors
    /// Fails if a query fails.
    pub async fn remove_password(&self, account: &BareJid, password: i64) -> Result<usize, Error> {
        self.remove(account, |device| device.password == Some(password))
            .await
    }

    /// Like [`Push::remove_resource`], for the browsers whose resources have `is_match`. Any member may call it.
    ///
    /// # Errors
    /// Fails if a query fails.
    pub async fn remove_browsers(
        &self,
        account: &BareJid,
        is_match: impl Fn(&str) -> bool,
    ) -> Result<usize, Error> {
        let is_browser =
            |device: &Device| device.direct.as_deref().is_some_and(Target::is_web_page);
        self.remove(account, |device| {
            is_browser(device) && is_match(&device.resource)
        })
        .await
    }

    /// Removes all registrations except those of the session that changed the password. A device that knew only the old one must
    /// get nothing more.
    ///
    /// # Errors
    /// Fails if a query fails.
    pub async fn remove_others(
        &self,
        account: &str,
        by: Option<&SessionHandle>,
    ) -> Result<(), Error> {
        let Ok(account) = BareJid::parse(account) else {
            return Ok(());
        };
        let own_resource = by
            .filter(|by| by.bare == account)
            .and_then(|by| by.full.resource());
        let is_other = |device: &Device| own_resource != Some(device.resource.as_str());
        self.remove(&account, is_other).await.map(drop)
    }

    pub(super) async fn remove(
        &self,
        account: &BareJid,
        is_match: impl Fn(&Device) -> bool,
    ) -> Result<usize, Error> {
        let Some(known) = self.accounts.load(account).await? else {
            return Ok(0);
        };
        let all = known.push.iter().flat_map(|devices| &devices.all);
        let matching: Vec<i64> = all.filter(|one| is_match(one)).map(|one| one.id).collect();
        if !matching.is_empty() {
            let removed = self.storage.push_unregister(known.id, &matching).await;
            self.accounts.forget(account.as_str());
            removed?;
            self.update_sessions(account).await?;
        }
        Ok(matching.len())
    }

    async fn update_sessions(&self, account: &BareJid) -> Result<(), Error> {
        let known = self.accounts.load(account).await?;
        for session in self.sessions.of(account.as_str()) {
            set_resume_seconds(&session, self.resume_seconds(&known, &session));
        }
        Ok(())
    }

    /// Gives a session the longer resumption time if its resource is registered. Some clients register only once, and not at
    /// each login.
    pub async fn extend_resumption(&self, session: &SessionHandle) {
        if let Ok(known) = self.accounts.load(&session.bare).await {
            self.extend_by(&known, session);
        }
    }

    /// Like [`Push::extend_resumption`], but does not wait. It takes effect at once if the account is cached.
    pub fn extend_resumption_soon(self: &Arc<Self>, session: &Arc<SessionHandle>) {
        match self.accounts.cached(session.bare.as_str()) {
            Some(known) => self.extend_by(&known, session),
            None if session.account.is_none() => {}
            None => {
                let (this, session) = (self.clone(), session.clone());
                tasks::spawn(async move { this.extend_resumption(&session).await });
            }
        }
    }

    fn extend_by(&self, known: &MaybeAccount, session: &SessionHandle) {
        let seconds = self.resume_seconds(known, session);
        // Never reset it to zero here, which could undo an `<enable/>` that was handled while the account was loading.
        if seconds > 0 {
            set_resume_seconds(session, seconds);
        }
    }

    fn resume_seconds(&self, known: &MaybeAccount, session: &SessionHandle) -> u32 {
        let mut devices = known.iter().flat_map(|known| &known.push);
        let is_registered = devices.any(|devices| devices.has(session));
        if is_registered && self.is_enabled(&session.bare) {
            self.config.borrow().push.resume_seconds
        } else {
            0
        }
    }
}

fn set_resume_seconds(session: &SessionHandle, seconds: u32) {
    if session.push.set_resume_seconds(seconds) != seconds {
        session.changed();
        // The session then updates its timer and its mirror.
        let _ = session.mailbox.control(Control::Reconfigured);
    }
}

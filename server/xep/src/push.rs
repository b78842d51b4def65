//! XEP-0357: Push Notifications. Handles the requests of clients; `core/src/push/` sends the notifications.

use std::sync::Arc;

use eider_base::errors::storage_error;
use eider_config::{Action, Feature};
use eider_core::conversations::{self, Change, Mute};
use eider_core::messages::federation::RemoteDomains;
use eider_core::push::{NS, Push};
use eider_core::sessions::SessionHandle;
use eider_net::access::{Policy, Subject};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::push::{self, Enable};

use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler};

pub(crate) const SPEC: Spec = Spec {
    number: 357,
    name: "Push Notifications",
    version: "0.4.1",
    status: Status::Complete,
    note: "With Tigase's extensions for encryption, priority, calls, muted chats and group chats.",
    features: &[
        (Target::Account, ns::PUSH),
        (Target::Account, ns::TIGASE_ENCRYPT),
        (Target::Account, ns::TIGASE_ENCRYPT_AES),
        (Target::Account, ns::TIGASE_PRIORITY),
        (Target::Account, ns::TIGASE_JINGLE),
        (Target::Account, ns::TIGASE_MUTED),
        (Target::Account, ns::TIGASE_GROUPCHAT),
    ],
    switch: Some(Feature::Push),
};

pub(crate) const SETTINGS_SPEC: Spec = Spec {
    number: 492,
    name: "Chat notification settings",
    version: "0.2.0",
    status: Status::Complete,
    note: "Push notifications for group chats follow the settings in bookmarks.",
    features: &[],
    switch: Some(Feature::Push),
};

/// The size limit of a request. Most of it is for the lists of muted chats and of rooms.
const REQUEST_BYTES_MAX: usize = 32 * 1024;
/// The size limit of the node and the publish options together, which every notification repeats.
const OPTIONS_BYTES_MAX: usize = 4 * 1024;

/// Handles `<enable/>` and `<disable/>`, and Eider's own `<vapid/>` and `<mute/>`.
pub struct Registrations {
    /// Stores the registrations.
    pub push: Arc<Push>,
    /// Access rules.
    pub policy: Arc<Policy>,
    /// Knows the federation rules.
    pub remote_domains: Arc<RemoteDomains>,
}

impl Registrations {
    /// The routes of these requests.
    pub fn routes(self) -> Vec<Route> {
        let this = Arc::new(self);
        let route = |ns, name| Route {
            target: Target::Account,
            ns,
            name,
            access: Access::Own,
            switch: Some(Feature::Push),
            handler: handler(
                &this,
                |this, request| async move { this.answer(&request).await },
            ),
        };
        vec![
            route(ns::PUSH, "enable"),
            route(ns::PUSH, "disable"),
            route(NS, "vapid"),
            route(NS, "mute"),
        ]
    }

    async fn answer(&self, request: &Request) -> Answer {
        let bad = |text| StanzaError::new(StanzaCondition::BadRequest).text(text);
        let (session, payload) = (request.own_session()?, &request.payload);
        // A handle without a resource is a component or an administrator that acts for the account.
        if session.account.is_none() || session.full.is_bare() {
            let text = "only the clients of registered accounts can use push notifications";
            return Err(StanzaError::new(StanzaCondition::NotAllowed).text(text));
        }
        let done = match (payload.name(), request.set) {
            // The public key with which a browser subscribes to Web Push (RFC 8292).
            ("vapid", false) => {
                let service = payload.attr("service").unwrap_or("webpush");
                let key = self.push.vapid_key(session.bare.domain(), service).await?;
                return Ok(Some(Element::new("vapid", NS).with_text(key)));
            }
            ("mute", false) => {
                let list = self.push.muted(&session.bare).await;
                return list.map(Some).map_err(|error| storage_error(&error));
            }
            ("mute", true) => {
                let chat = payload.attr("jid").and_then(|jid| BareJid::parse(jid).ok());
                let chat =
                    chat.ok_or_else(|| bad("jid must be the bare JID of a contact or a room"))?;
                let seconds = payload.attr("seconds").map(str::parse::<u32>).transpose();
                let seconds = seconds.map_err(|_| bad("seconds must be a whole number"))?;
                // Without `seconds` the mute has no end, and 0 ends it.
                let change = Change {
                    mute: Some(Mute::for_seconds(seconds)),
                    ..Change::default()
                };
                // Muting needs no details of the conversation, such as its last message.
                let target = conversations::Target::default();
                self.push
                    .change_state(&session.full, &chat.to_jid(), change, target)
                    .await
            }
            ("enable", true) => {
                let settings = Enable::parse(payload).map_err(bad)?;
                self.check(request, session, &settings)?;
                self.push.enable(session, &settings, payload).await
            }
            ("disable", true) => {
                let (service, node) = (push::service(payload).map_err(bad)?, payload.attr("node"));
                let removed = self.push.disable(&session.bare, &service, node).await;
                removed.map(drop)
            }
            (_, false) => return Err(bad("the request must be of type set")),
            (_, true) => return Err(bad("the request must be of type get")),
        };
        done.map(|()| None).map_err(|error| storage_error(&error))
    }

    /// Checks the size of a registration, and that the account may contact its app server. Notifications are sent in the host's
    /// name with data of the client's choice, so they could otherwise bypass the account's federation rules.
    fn check(
        &self,
        request: &Request,
        session: &SessionHandle,
        settings: &Enable,
    ) -> Result<(), StanzaError> {
        let refuse = |condition, text| Err(StanzaError::new(condition).text(text));
        let options = settings.options.as_ref().map(|form| form.to_xml());
        let repeated = options.iter().chain(&settings.node).map(String::len);
        if repeated.sum::<usize>() > OPTIONS_BYTES_MAX {
            let text = "the node and the publish options must not exceed 4 KiB";
            return refuse(StanzaCondition::NotAcceptable, text);
        }
        if request.payload.to_xml().len() > REQUEST_BYTES_MAX {
            let text = "the request must not exceed 32 KiB";
            return refuse(StanzaCondition::NotAcceptable, text);
        }
        let host = session.bare.domain();
        // If the client names its own host as the app server, this server sends the notifications itself (direct push). A
        // configured push service needs no more checks. Otherwise, the domain of the client's Web Push endpoint is checked.
        let service = if settings.service.as_str() == host {
            match self.push.check_direct(host, settings)? {
                Some(endpoint) => endpoint,
                None => return Ok(()),
            }
        } else if self.remote_domains.has(&settings.service) {
            settings.service.clone()
        } else {
            let text = "the app server must be a remote server or an external component";
            return refuse(StanzaCondition::NotAcceptable, text);
        };
        let subject = Subject {
            account: Some(session.bare.as_str()),
            host: Some(session.bare.domain()),
            address: session.peer(),
        };
        let is_allowed = request.config.component(service.domain()).is_some()
            || self.policy.allows(Action::SendOutside, &subject);
        let forbidden = self.remote_domains.forbids(&session.full, &service);
        if !is_allowed || forbidden.is_some() {
            let text = "this server's rules do not allow you to reach the app server";
            return refuse(StanzaCondition::NotAllowed, text);
        }
        Ok(())
    }
}

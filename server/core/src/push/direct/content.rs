//! Decides what a direct notification says. The limits here keep it below 3,993 bytes, which all services accept.

use std::time::Duration;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eider_base::clock;
use eider_config::push_services::{PushDetail, PushTexts};
use eider_storage::{AccountId, ArchiveFilter, Direction, PageRequest, Timestamp};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::calls::CallAnswer;
use eider_xmpp::payload::preview::Preview;
use eider_xmpp::payload::visible::{Visible, is_retraction};
use eider_xmpp::stanza::Stanza;
use quick_cache::sync::Cache;
use serde::Serialize;
use serde_json::{Map, Value, json};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::jwt;
use super::names::NameCache;
use super::service::Service;
use crate::account::clients::{LIBRARY_RESOURCE, is_same_client, is_session_of};
use crate::push::Push;
use crate::push::summary::{FIELD_BYTES_MAX, RING_SECONDS, Silent, Summary, describe};

/// How long a service keeps a notification for a device that is offline.
const TTL_SECONDS: i64 = 7 * 86_400;
/// After this time, a notification is sent without the details that are still being read from the database.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for the wait before that read begins.
const LOOKUP_WAIT_MAX: Duration = Duration::from_secs(10);
/// The most notifications of a service for which the database is read at once. Logins use the same connections.
const LOOKUPS_MAX: usize = 4;
const CACHED_ROOMS_MAX: usize = 1_024;
const CACHED_BROWSERS_MAX: usize = 16_384;

/// The `type` of a notification. The last three have nothing to show: `Read` removes a chat's notification, `Sync` makes the app
/// connect, and `Badge` updates the unread count on the app's icon.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Message,
    Edit,
    Retraction,
    Call,
    MissedCall,
    AnsweredCall,
    DeclinedCall,
    Invitation,
    ContactRequest,
    Read,
    Sync,
    Badge,
}

impl Kind {
    fn of(summary: &Summary) -> Kind {
        match (summary.silent, summary.kind) {
            _ if summary.message.is_retraction => Kind::Retraction,
            (Some(Silent::Clear), _) => Kind::Read,
            (Some(Silent::Resume), _) => Kind::Sync,
            (Some(Silent::Badge), _) => Kind::Badge,
            (None, Visible::Message) if summary.message.is_edit => Kind::Edit,
            (None, Visible::Message) => Kind::Message,
            (None, Visible::Call) if summary.is_ringing(clock::timestamp()) => Kind::Call,
            (None, Visible::Call) => {
                match summary.message.answered.as_ref().map(|one| one.answer) {
                    Some(CallAnswer::Accepted) => Kind::AnsweredCall,
                    Some(CallAnswer::Declined | CallAnswer::Unexplained) => Kind::DeclinedCall,
                    Some(CallAnswer::Busy) | None => Kind::MissedCall,
                }
            }
            (None, Visible::Invitation) => Kind::Invitation,
            (None, Visible::ContactRequest) => Kind::ContactRequest,
        }
    }

    fn placeholder(self, texts: &PushTexts) -> Option<&String> {
        match self {
            Kind::Message => Some(&texts.message),
            Kind::Edit => Some(&texts.edit),
            Kind::Retraction => Some(&texts.retraction),
            Kind::Call => Some(&texts.call),
            Kind::MissedCall => Some(&texts.missed_call),
            Kind::AnsweredCall => Some(&texts.answered_call),
            Kind::DeclinedCall => Some(&texts.declined_call),
            Kind::Invitation => Some(&texts.invitation),
            Kind::ContactRequest => Some(&texts.contact_request),
            Kind::Read | Kind::Sync | Kind::Badge => None,
        }
    }
}

/// A notification, with only the details that its service may see.
pub(super) struct Content {
    kind: Kind,
    pub is_group: bool,
    /// The same for all notifications of a chat, so that the newest replaces the others.
    pub tag: String,
    title: Option<String>,
    /// `None` if there is nothing to show.
    pub body: Option<String>,
    pub badge: Option<u64>,
    /// Whether the device's last alert is known to have been about another chat.
    pub follows_other_chat: bool,
    /// Whether it is an edit that stands for a retraction, because the chat has another unread message.
    replaces_retracted: bool,
    /// Whether the body has the message's text, and not a placeholder.
    has_text: bool,
    /// Addresses, ids and the operator's own data.
    details: Map<String, Value>,
}

impl Content {
    /// Whether it only updates an earlier notification.
    pub fn is_quiet(&self) -> bool {
        matches!(
            self.kind,
            Kind::Edit | Kind::Retraction | Kind::AnsweredCall | Kind::DeclinedCall
        )
    }

    pub fn is_badge(&self) -> bool {
        self.kind == Kind::Badge
    }

    /// Whether it only updates the badge or removes a notification.
    pub fn is_housekeeping(&self) -> bool {
        matches!(self.kind, Kind::Badge | Kind::Read)
    }

    /// Whether it draws the user's attention.
    pub fn is_alert(&self) -> bool {
        self.body.is_some() && !self.is_quiet()
    }

    /// Whether APNs should keep it for an offline device. APNs keeps only one notification, which must remain an alert. Only a
    /// retraction or the answer to a call may replace the alert of its own chat, which must no longer arrive.
    pub fn is_kept_by_apns(&self) -> bool {
        let withdraws = self.is_quiet() && (self.kind != Kind::Edit || self.replaces_retracted);
        self.is_alert() || (withdraws && !self.follows_other_chat)
    }

    pub fn ttl_seconds(&self) -> i64 {
        match self.kind {
            Kind::Call | Kind::AnsweredCall | Kind::DeclinedCall => RING_SECONDS as i64,
            // FCM discards all of an offline device's messages once it has 100.
            Kind::Badge => 0,
            _ => TTL_SECONDS,
        }
    }

    /// RFC 8030 §5.4: the topic by which it replaces an undelivered notification. An edit's text has the chat's topic too,
    /// or no retraction could take it back. Other edits and requests to connect have none, because the message that they would
    /// replace must still be shown. Calls have their own, because they expire early.
    pub fn topic(&self) -> Option<String> {
        match self.kind {
            Kind::Sync => None,
            Kind::Edit if !self.has_text && !self.replaces_retracted => None,
            Kind::Call | Kind::MissedCall | Kind::AnsweredCall | Kind::DeclinedCall => {
                Some(format!("{}call", self.tag))
            }
            _ => Some(self.tag.clone()),
        }
    }

    /// RFC 8030 §5.3: the urgency for a browser.
    pub fn urgency(&self) -> &'static str {
        if self.body.is_some() {
            "high"
        } else {
            "normal"
        }
    }

    /// The title and the body, for the operating system to show.
    pub fn alert(&self) -> Value {
        let mut alert = json!({ "body": self.body });
        if let Some(title) = &self.title {
            alert["title"] = json!(title);
        }
        alert
    }

    /// The fields for the app. `with_alert` adds the title and the body, for an app that shows the notification itself.
    pub fn data(&self, with_alert: bool) -> Map<String, Value> {
        let mut data = self.details.clone();
        data.insert("type".to_owned(), json!(self.kind));
        data.insert("tag".to_owned(), json!(self.tag));
        data.insert("badge".to_owned(), json!(self.badge));
        if with_alert {
            data.insert("title".to_owned(), json!(self.title));
            data.insert("body".to_owned(), json!(self.body));
        }
        data.retain(|_, value| !value.is_null());
        data
    }
}

/// Limits the queries for a service's notifications.
pub(super) struct Lookups {
    permits: Semaphore,
    names: NameCache,
    /// The ids of local rooms by address and current minute, so that a message costs one query however many devices it wakes. An
    /// entry goes out of use when its minute ends.
    rooms: Cache<(String, i64), Option<AccountId>>,
    /// The browsers that had a client record, by account, device and current hour.
    known_browsers: Cache<(AccountId, i64, i64), ()>,
}

impl Lookups {
    pub fn new() -> Lookups {
        Lookups {
            permits: Semaphore::new(LOOKUPS_MAX),
            names: NameCache::new(),
            rooms: Cache::new(CACHED_ROOMS_MAX),
            known_browsers: Cache::new(CACHED_BROWSERS_MAX),
        }
    }

    /// Runs a lookup in its turn. Returns `None` if that takes too long.
    async fn run<T>(&self, lookup: impl Future<Output = Option<T>>) -> Option<T> {
        let _permit = timeout(LOOKUP_WAIT_MAX, self.permits.acquire())
            .await
            .ok()?;
        timeout(LOOKUP_TIMEOUT, lookup).await.ok().flatten()
    }
}

fn details(account: &BareJid, summary: &Summary) -> Map<String, Value> {
    let mut details = Map::new();
    // "video" follows "audio" in a proposal that has both.
    let media = summary.proposal.as_ref().and_then(|call| call.media.last());
    for (name, value) in [
        ("account", Some(account.as_str())),
        ("chat", Some(summary.sender.bare_str())),
        ("chat_type", summary.is_group.then_some("groupchat")),
        ("sender", Some(summary.sender.as_str())),
        ("id", summary.message.id.as_deref()),
        (
            "call_id",
            summary.proposal.as_ref().map(|call| call.id.as_str()),
        ),
        ("call_media", media.map(String::as_str)),
    ] {
        if let Some(value) = value.filter(|value| value.len() <= FIELD_BYTES_MAX) {
            details.insert(name.to_owned(), json!(value));
        }
    }
    details
}

impl Push {
    /// `browser` is the id of the device, if it is a browser.
    pub(super) async fn content(
        &self,
        service: &Service,
        (account, id): (&BareJid, AccountId),
        browser: Option<i64>,
        summary: &Summary,
    ) -> Content {
        let (settings, lookups) = (&service.settings, &service.lookups);
        let kind = Kind::of(summary);
        // A badge is about the whole account, and must not replace the notification of a chat.
        let chat = if kind == Kind::Badge {
            ""
        } else {
            summary.sender.bare_str()
        };
        // The tag is a keyed hash, so that it does not reveal the chat to the push service.
        let tag = hmac::sign(&service.tag_key, format!("{account} {chat}").as_bytes());
        let own_data = settings
            .data
            .iter()
            .map(|(key, value)| (key.clone(), json!(value)));
        let mut content = Content {
            kind,
            is_group: summary.is_group,
            tag: URL_SAFE_NO_PAD.encode(&tag.as_ref()[..12]),
            title: None,
            body: kind.placeholder(&settings.texts).cloned(),
            badge: summary.message.badge.map(u64::from),
            follows_other_chat: false,
            replaces_retracted: summary.message.replaces_retracted,
            has_text: false,
            details: own_data.collect(),
        };
        if !self.may_show_content(account, id).await
            || self.is_forgotten(lookups, (account, id), browser).await
        {
            return content;
        }
        if settings.includes(PushDetail::Text) && matches!(kind, Kind::Message | Kind::Edit) {
            let mut text = summary.text.clone();
            if text.is_none() && summary.message.has_text {
                text = lookups.run(self.archived_text(lookups, id, summary)).await;
            }
            let text = describe(text, summary.message.attachment, &settings.texts);
            content.has_text = text.is_some();
            content.body = text.or(content.body.take());
        }
        // A `Sync` whose sender is the account itself only asks the app to resume its session, and is about no chat.
        let has_chat = kind != Kind::Badge && (kind != Kind::Sync || chat != account.as_str());
        if settings.includes(PushDetail::Sender) && has_chat {
            content.details.extend(details(account, summary));
            if let Some(body) = &mut content.body {
                let reading = async {
                    let names = lookups
                        .names
                        .read(self.conversations.get()?, account, summary);
                    names.await.ok()
                };
                let names = lookups.run(reading).await.unwrap_or_default();
                // Only a group chat message has an author: the writer's name or nickname.
                if let Some(author) = names.author(summary) {
                    *body = format!("{author}: {body}");
                }
                content.title = Some(names.title(summary));
            }
        }
        content
    }

    /// Whether this is a browser of the client library that has neither a session nor a client record. Its login may have expired
    /// without its registration, as in 0.6.0. That is not removed, because a web app without login tokens looks the same.
    async fn is_forgotten(
        &self,
        lookups: &Lookups,
        (account, id): (&BareJid, AccountId),
        browser: Option<i64>,
    ) -> bool {
        let Some(browser) = browser else {
            return false;
        };
        let Ok(devices) = self.devices(account).await else {
            return true;
        };
        let Some(device) = devices.iter().find(|device| device.id == browser) else {
            return false;
        };

        // The login that has made a newer registration cannot have expired.
        let days = u64::from(self.config.borrow().login.client_days);
        let is_recent = device.enabled_at > clock::timestamp().minus_seconds(days * 86_400);
        let resource = device.resource.as_str();
        if is_recent || !resource.starts_with(LIBRARY_RESOURCE) {
            return false;
        }

        let sessions = self.sessions.of(account.as_str());
        let has_session = sessions.iter().any(|one| is_session_of(one, resource));
        let key = (id, browser, jwt::now() / 3_600);
        if has_session || lookups.known_browsers.get(&key).is_some() {
            return false;
        }

        let reading = async { self.storage.client_list(id).await.ok() };
        let clients = lookups.run(reading).await.unwrap_or_default();
        let has_record = clients
            .iter()
            .any(|client| is_same_client(&client.resource, resource));
        if has_record {
            lookups.known_browsers.insert(key, ());
        }
        !has_record
    }

    async fn room(&self, lookups: &Lookups, occupant: &Jid) -> Option<AccountId> {
        let key = (occupant.bare_str().to_owned(), jwt::now() / 60);
        if let Some(room) = lookups.rooms.get(&key) {
            return room;
        }
        let (name, domain) = occupant.bare_str().split_once('@')?;
        let found = self.storage.room_record(domain, name).await.ok()?;
        let room = found.map(|record| record.id);
        lookups.rooms.insert(key, room);
        room
    }

    /// Reads a message's text from the archive, if the summary no longer has it. A notification loses its text when it waits
    /// long, or is restored from the database after a restart or a failover.
    async fn archived_text(
        &self,
        lookups: &Lookups,
        recipient: AccountId,
        summary: &Summary,
    ) -> Option<String> {
        let id = summary.message.id.as_deref();
        // Ids can be missing or repeated, so older messages must not match.
        let earliest = Timestamp(summary.at).minus_seconds(5);
        // A group chat message is in the room's archive. Any other is in the recipient's, filtered by the sender's bare JID with
        // any resource.
        let (owner, with) = if summary.is_group {
            (self.room(lookups, &summary.sender).await?, None)
        } else {
            (
                recipient,
                Some((summary.sender.bare_str().to_owned(), None)),
            )
        };
        let filter = ArchiveFilter {
            with,
            ..ArchiveFilter::default()
        };
        let newest = PageRequest {
            direction: Direction::Backward,
            anchor: None,
            limit: 20,
            bytes_max: 256 * 1024,
            count_max: 0,
        };
        let page = self
            .storage
            .archive_query_available(owner, &filter, &newest)
            .await;
        for row in page.ok()?.rows.into_iter().rev() {
            let stanza = Stanza::parse_stored(row.bytes).ok()?;
            // The newest row comes first. A retraction ends the search, because it may concern this message.
            if row.at < earliest || is_retraction(&stanza) {
                break;
            }
            if stanza.id().as_deref() == id && stanza.from() == Some(&summary.sender) {
                return Preview::of(&stanza).text;
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use eider_config::push_services::PushService;
    use eider_xmpp::element::Element;
    use eider_xmpp::payload::push::Enable;

    use super::super::{Target, apns};
    use super::*;

    fn content(kind: Kind) -> Content {
        Content {
            kind,
            is_group: false,
            tag: String::new(),
            title: None,
            body: kind.placeholder(&PushService::default().texts).cloned(),
            badge: Some(3),
            follows_other_chat: false,
            replaces_retracted: false,
            has_text: false,
            details: Map::new(),
        }
    }

    /// Whether APNs is asked to store a notification, and its `aps`.
    fn for_apple(content: &Content) -> (bool, Value) {
        let request = "<enable xmlns='urn:xmpp:push:0' jid='localhost'><x xmlns='jabber:x:data' type='submit'>\
            <field var='service'><value>apns</value></field><field var='device_id'><value>00</value></field></x></enable>";
        let settings = Enable::parse(&Element::parse(request).unwrap()).unwrap();
        let target = Target::of("localhost", &settings).unwrap();
        let (headers, aps) = apns::presentation(&PushService::default(), &target, content);
        (!headers.contains(&("apns-expiration", "0".to_owned())), aps)
    }

    #[test]
    fn a_badge_is_not_stored_and_does_not_wake_the_app() {
        let badge = content(Kind::Badge);
        assert_eq!(for_apple(&badge), (false, json!({ "badge": 3 })));
        assert_eq!(badge.ttl_seconds(), 0);
    }

    #[test]
    fn an_edit_replaces_a_waiting_message_only_with_a_text() {
        let mut edit = content(Kind::Edit);
        assert_eq!(edit.topic(), None);
        edit.has_text = true;
        assert_eq!(edit.topic(), content(Kind::Message).topic());
    }

    #[test]
    fn only_the_retraction_of_its_chat_displaces_an_alert() {
        let is_stored = |content: &Content| for_apple(content).0;
        assert!(is_stored(&content(Kind::Message)));
        for kind in [Kind::Edit, Kind::Read, Kind::Sync] {
            assert!(!is_stored(&content(kind)));
        }

        let mut retraction = content(Kind::Retraction);
        assert!(is_stored(&retraction));
        retraction.follows_other_chat = true;
        assert!(!is_stored(&retraction));
    }
}

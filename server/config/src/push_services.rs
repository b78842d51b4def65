//! The `[[push.services]]` sections: the services to which notifications are sent directly, without an app server.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::LazyLock;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, RsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ipnet::IpNet;

use crate::hooks::{name_fault, signing_key, url_fault};
use crate::schema::{choice, section};
use crate::validate::Findings;
use crate::{Config, Secret};

/// The limits that keep a notification within the 4 KB that the services accept.
const DATA_BYTES_MAX: usize = 512;
const TEXT_BYTES_MAX: usize = 200;
/// The keys that Eider, APNs or FCM use in a notification. FCM also reserves those that start with `google` or `gcm`.
const RESERVED_KEYS: [&str; 16] = [
    "account",
    "aps",
    "badge",
    "body",
    "call_id",
    "chat",
    "chat_type",
    "collapse_key",
    "from",
    "id",
    "message_type",
    "notification",
    "sender",
    "tag",
    "title",
    "type",
];

section! {
    /// One push service, with the credentials of one app.
    pub struct PushService {
        /// The protocol of the service.
        pub kind: PushKind = PushKind::Webpush,
        /// The name that clients register with. If unset, it is the same as `kind`. The first service with that name and the
        /// client's host is used.
        pub name: Option<String> = None,
        /// The hosts whose accounts may use the service. If empty, all may.
        pub hosts: Vec<String> = Vec::new(),
        /// The details that notifications contain. If unset, those of Web Push, which are encrypted for the browser, contain
        /// all three, and all others contain none.
        pub include: Option<Vec<PushDetail>> = None,
        /// Whether several accounts of a host can register the same device token. Otherwise it belongs to the last one.
        pub shared_tokens: bool = false,
        /// For APNs, the signing key (a `.p8` file). For FCM, the JSON key of a service account. For a webhook, `whsec_`
        /// followed by 24 to 64 random bytes in Base64. For Web Push, a VAPID key as PKCS #8 PEM; if unset, one is generated
        /// and stored in the database.
        pub key: Option<Secret> = None,
        /// For APNs, the ID of the signing key.
        pub key_id: Option<String> = None,
        /// For APNs, the ID of the developer team.
        pub team_id: Option<String> = None,
        /// For APNs, the app's bundle ID.
        pub topic: Option<String> = None,
        /// For a webhook, the URL that gets the notifications. For APNs and FCM, a base URL to use instead of the vendor's.
        pub url: Option<String> = None,
        /// For Web Push, the private networks in which endpoints are allowed too, even with `http`.
        pub networks: Vec<IpNet> = Vec::new(),
        /// A PEM file with the CAs that are trusted for the service. If unset, the public CAs and those of the system are.
        pub ca_file: Option<PathBuf> = None,
        /// For Web Push, a `mailto:` or `https:` URL at which the vendors can reach you. If unset, it is `https://` and the
        /// host's name. Safari refuses names that are not public, such as `localhost`.
        pub contact: Option<String> = None,
        /// For APNs and FCM, the name of a sound file in the app. If unset, the system's default is used.
        pub sound: Option<String> = None,
        /// For FCM, the ID of the Android notification channel. If unset, the app's default channel is used.
        pub android_channel: Option<String> = None,
        /// Your own fields, which are added to every notification. They can have 512 bytes in total, as JSON.
        pub data: BTreeMap<String, String> = BTreeMap::new(),
        /// The texts of notifications that show no message.
        pub texts: PushTexts = PushTexts::default(),
    }
}

section! {
    /// The fixed texts of a service's notifications.
    pub struct PushTexts {
        /// For a message whose text is encrypted, missing or not included.
        pub message: String = "New message".to_owned(),
        /// For a correction whose text is encrypted or not included.
        pub edit: String = "Message edited".to_owned(),
        /// For a retracted message.
        pub retraction: String = "Message deleted".to_owned(),
        /// For a call that is ringing.
        pub call: String = "Incoming call".to_owned(),
        /// For a call that has stopped ringing.
        pub missed_call: String = "Missed call".to_owned(),
        /// For a call that the user has taken on another device.
        pub answered_call: String = "Answered on another device".to_owned(),
        /// For a call that the user has declined on another device.
        pub declined_call: String = "Declined on another device".to_owned(),
        /// For an invitation to a group chat.
        pub invitation: String = "Invitation to a group".to_owned(),
        /// For a contact request.
        pub contact_request: String = "Contact request".to_owned(),
        /// For an attached image.
        pub photo: String = "Photo".to_owned(),
        /// For an attached video.
        pub video: String = "Video".to_owned(),
        /// For a voice message or another audio file.
        pub audio: String = "Audio message".to_owned(),
        /// For any other attached file.
        pub file: String = "File".to_owned(),
        /// For a sticker.
        pub sticker: String = "Sticker".to_owned(),
        /// For a shared location.
        pub location: String = "Location".to_owned(),
    }
}

choice! {
    /// The protocol of a push service.
    pub enum PushKind {
        /// Apple Push Notification service.
        Apns = "apns",
        /// Firebase Cloud Messaging.
        Fcm = "fcm",
        /// Web Push, for browsers and UnifiedPush.
        Webpush = "webpush",
        /// A signed POST request to your own backend.
        Webhook = "webhook",
    }
}

choice! {
    /// A detail that a notification can contain.
    pub enum PushDetail {
        /// The name and address of the sender and the chat, the recipient's address, and the message's id.
        Sender = "sender",
        /// The first 255 characters of the message, unless it is end-to-end encrypted.
        Text = "text",
        /// The number of unread messages in all chats.
        Badge = "badge",
    }
}

/// The key of a Google service account.
pub struct ServiceAccount {
    pub project_id: String,
    pub client_email: String,
    pub token_uri: String,
    pub key: RsaKeyPair,
}

impl Config {
    /// The configured push service with this name for a host.
    pub fn configured_push_service(&self, host: &str, name: &str) -> Option<&PushService> {
        self.push.services.iter().find(|service| {
            let hosts = &service.hosts;
            service.name() == name && (hosts.is_empty() || hosts.iter().any(|one| one == host))
        })
    }

    /// The push service with this name for a host. Web Push needs no configuration on a server that federates.
    pub fn push_service(&self, host: &str, name: &str) -> Option<&PushService> {
        static WEB_PUSH: LazyLock<PushService> = LazyLock::new(PushService::default);
        let is_built_in = self.federation.enabled && name == WEB_PUSH.name();
        let built_in = is_built_in.then_some(&*WEB_PUSH);
        self.configured_push_service(host, name).or(built_in)
    }
}

impl PushService {
    /// The name that clients register with.
    pub fn name(&self) -> &str {
        self.name.as_deref().unwrap_or(self.kind.as_str())
    }

    /// Whether notifications contain this detail.
    pub fn includes(&self, detail: PushDetail) -> bool {
        match &self.include {
            Some(details) => details.contains(&detail),
            None => self.kind == PushKind::Webpush,
        }
    }

    /// The key for APNs or Web Push, if it is valid.
    pub fn p256_key(&self) -> Option<EcdsaKeyPair> {
        let pkcs8 = decode_pem(self.key.as_ref()?.reveal())?;
        EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &pkcs8).ok()
    }

    /// The key for FCM, if it is valid.
    pub fn service_account(&self) -> Option<ServiceAccount> {
        let json: serde_json::Value = serde_json::from_str(self.key.as_ref()?.reveal()).ok()?;
        let text = |name: &str| json[name].as_str().map(str::to_owned);
        let pkcs8 = decode_pem(&text("private_key")?)?;
        Some(ServiceAccount {
            project_id: text("project_id")?,
            client_email: text("client_email")?,
            token_uri: text("token_uri")?,
            key: RsaKeyPair::from_pkcs8(&pkcs8).ok()?,
        })
    }

    /// The key for a webhook, if it is valid.
    pub fn webhook_key(&self) -> Option<Vec<u8>> {
        signing_key(self.key.as_ref()?)
    }

    fn data_fault(&self) -> Option<String> {
        let is_reserved = |key: &&String| {
            RESERVED_KEYS.contains(&key.as_str())
                || key.starts_with("google")
                || key.starts_with("gcm")
        };
        if let Some(key) = self.data.keys().find(is_reserved) {
            return Some(format!(
                "must not have the key {key:?}, which is reserved; rename it"
            ));
        }
        let bytes = serde_json::to_vec(&self.data).unwrap_or_default().len();
        (bytes > DATA_BYTES_MAX)
            .then(|| format!("must have at most {DATA_BYTES_MAX} bytes as JSON"))
    }

    fn key_fault(&self) -> Option<&'static str> {
        let (is_valid, what) = match self.kind {
            PushKind::Apns => (
                self.p256_key().is_some(),
                "must be the signing key from Apple; set key_file to the .p8 file",
            ),
            PushKind::Fcm => (
                self.service_account().is_some(),
                "must be the key of a service account; set key_file to the JSON file from Firebase",
            ),
            PushKind::Webpush => (
                self.key.is_none() || self.p256_key().is_some(),
                "must be a P-256 key as PKCS #8 PEM; remove it to have one generated",
            ),
            PushKind::Webhook => (
                self.webhook_key().is_some(),
                "must be whsec_ followed by 24 to 64 bytes in Base64; create one with: echo whsec_$(openssl rand -base64 32)",
            ),
        };
        let is_unresolved = self.key.as_ref().is_some_and(Secret::is_reference);
        (!is_valid && !is_unresolved).then_some(what)
    }
}

fn contact_fault(contact: &str) -> Option<&'static str> {
    let is_url = contact.starts_with("mailto:") || contact.starts_with("https://");
    (!is_url).then_some("must start with mailto: or https://")
}

/// Checks the options whose values become part of each notification.
fn validate_content<P: Fn(&str) -> String>(
    service: &PushService,
    path: &str,
    found: &mut Findings<P>,
) {
    let values = serde_json::to_value(service).unwrap_or_default();
    if let Some(what) = service.data_fault() {
        found.add(&format!("{path}.data"), &values["data"], &what);
    }
    let mut texts =
        Vec::from(["sound", "android_channel"].map(|key| (key.to_owned(), &values[key])));
    for (name, text) in values["texts"].as_object().into_iter().flatten() {
        texts.push((format!("texts.{name}"), text));
    }
    for (key, value) in texts {
        if value
            .as_str()
            .is_some_and(|text| text.is_empty() || text.len() > TEXT_BYTES_MAX)
        {
            let what = format!("must have 1 to {TEXT_BYTES_MAX} bytes");
            found.add(&format!("{path}.{key}"), value, &what);
        }
    }
}

fn decode_pem(pem: &str) -> Option<Vec<u8>> {
    let encoded: String = pem.split("-----").nth(2)?.split_whitespace().collect();
    STANDARD.decode(encoded).ok()
}

pub(crate) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    for (at, service) in config.push.services.iter().enumerate() {
        let kind = service.kind;
        let values = serde_json::to_value(service).unwrap_or_default();
        let mut add = |key: &str, what: &str| {
            found.add(&format!("push.services.{at}.{key}"), &values[key], what);
        };
        let (is_apns, is_web) = (kind == PushKind::Apns, kind == PushKind::Webpush);
        let is_fcm = kind == PushKind::Fcm;
        for (key, is_set, is_required, is_used) in [
            ("key_id", service.key_id.is_some(), is_apns, is_apns),
            ("team_id", service.team_id.is_some(), is_apns, is_apns),
            ("topic", service.topic.is_some(), is_apns, is_apns),
            (
                "url",
                service.url.is_some(),
                kind == PushKind::Webhook,
                !is_web,
            ),
            ("networks", !service.networks.is_empty(), false, is_web),
            ("contact", service.contact.is_some(), false, is_web),
            ("sound", service.sound.is_some(), false, is_apns || is_fcm),
            (
                "android_channel",
                service.android_channel.is_some(),
                false,
                is_fcm,
            ),
        ] {
            if is_required && !is_set {
                add(key, &format!("is required for kind = \"{kind}\""));
            } else if is_set && !is_used {
                add(key, &format!("does not apply to kind = \"{kind}\""));
            }
        }
        for (key, fault) in [
            ("key", service.key_fault()),
            ("name", name_fault(service.name())),
            ("url", service.url.as_deref().and_then(url_fault)),
            (
                "contact",
                service.contact.as_deref().and_then(contact_fault),
            ),
        ] {
            if let Some(what) = fault {
                add(key, what);
            }
        }
        let mut earlier = config.push.services[..at].iter();
        if earlier.any(|other| other.name() == service.name() && other.hosts.is_empty()) {
            add(
                "name",
                "must differ from that of an earlier service for all hosts",
            );
        }
        found.known_hosts(&format!("push.services.{at}.hosts"), &service.hosts, config);
        validate_content(service, &format!("push.services.{at}"), found);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{PushDetail, PushKind, PushService};
    use crate::load::from_text;

    #[test]
    fn only_browsers_get_the_badge_by_default() {
        let has_badge = |kind| {
            let service = PushService {
                kind,
                ..PushService::default()
            };
            service.includes(PushDetail::Badge)
        };
        assert!(has_badge(PushKind::Webpush));
        assert!(!has_badge(PushKind::Apns));
    }

    #[test]
    fn content_that_the_services_would_refuse_is_refused() {
        let load =
            |line: &str| from_text(Path::new("e.toml"), &format!("[[push.services]]\n{line}"));
        assert!(load("data.app = 'shop'\ntexts.call = 'Anruf'").is_ok());
        for (line, expected) in [
            ("data.type = 'x'".to_owned(), "is reserved"),
            ("data.google_id = 'x'".to_owned(), "is reserved"),
            (format!("data.app = '{}'", "x".repeat(512)), "at most 512"),
            ("texts.call = ''".to_owned(), "1 to 200 bytes"),
            ("contact = 'me@example.org'".to_owned(), "mailto:"),
            ("sound = 'ping'".to_owned(), "does not apply"),
        ] {
            let error = load(&line).unwrap_err().to_string();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}

//! XEP-0357: Push Notifications, with Tigase's extensions (<https://xeps.tigase.net/>), and XEP-0492: Chat notification settings

use std::collections::{HashMap, HashSet};
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::element::Element;
use crate::jid::{BareJid, Jid};
use crate::ns;

/// A request to enable notifications (§5).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Enable {
    /// The app server.
    pub service: Jid,
    /// The node that identifies the device at the app server.
    pub node: Option<String>,
    /// The form that the app server needs with each notification.
    pub options: Option<Element>,
    /// Set if the device wants the sender and the text, in encrypted form.
    pub encryption: Option<Encryption>,
    /// Whether notifications are to be marked as important.
    pub wants_priority: bool,
    /// Whether the device rings for a notification about a call.
    pub rings: bool,
    /// The contacts and rooms that cause no notifications.
    pub muted: HashSet<BareJid>,
    /// The device's own settings for rooms.
    pub rooms: HashMap<BareJid, RoomSetting>,
}

/// The parameters of `tigase:push:encrypt:0`.
#[derive(Clone, PartialEq, Eq)]
pub struct Encryption {
    /// The AES-128-GCM key.
    pub key: [u8; 16],
    /// The size limit of the encrypted payload.
    pub max_bytes: Option<usize>,
}

impl fmt::Debug for Encryption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Encryption").finish_non_exhaustive()
    }
}

/// Which messages of a chat cause a notification (XEP-0492 §2.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Notify {
    /// All of them.
    Always,
    /// Those that mention the user.
    OnMention,
    /// None.
    Never,
}

/// A user's settings for one room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomSetting {
    /// `None` if the room's default applies.
    pub notify: Option<Notify>,
    /// The nickname by which the user is mentioned.
    pub nick: Option<String>,
}

impl Notify {
    /// The setting for phones in a bookmark's `<extensions/>`. Clients keep the elements that they do not know, so a bookmark can
    /// have both versions of XEP-0492. The newer one then counts, unless the older one says "never".
    pub fn for_phones(extensions: &Element) -> Option<Notify> {
        let read = |version: &str| Notify::most_specific(extensions.child("notify", version)?);
        match read(ns::NOTIFICATION_SETTINGS_0) {
            Some(Notify::Never) => Some(Notify::Never),
            older => read(ns::NOTIFICATION_SETTINGS).or(older),
        }
    }

    /// Makes this the setting in a bookmark's `<extensions/>`. Settings that do not apply to phones are kept.
    pub fn write(self, extensions: &mut Element) {
        let name = match self {
            Notify::Always => "always",
            Notify::OnMention => "on-mention",
            Notify::Never => "never",
        };
        for version in [ns::NOTIFICATION_SETTINGS_0, ns::NOTIFICATION_SETTINGS] {
            let known = extensions.child("notify", version).cloned();
            if known.is_none() && version == ns::NOTIFICATION_SETTINGS_0 {
                continue;
            }
            let mut notify = known.unwrap_or_else(|| Element::new("notify", version));
            notify.retain_children(|setting| Notify::ranked(setting).is_none());
            notify.push(Element::new(name, version));
            extensions.retain_children(|child| !child.is("notify", version));
            extensions.push(notify);
        }
    }

    /// XEP-0492 §3: the most specific setting for phones in `<notify/>`.
    fn most_specific(notify: &Element) -> Option<Notify> {
        let ranked = notify.children().filter_map(Notify::ranked);
        Some(ranked.max_by_key(|(rank, _)| *rank)?.1)
    }

    /// A setting that applies to phones, after a number that is higher for a more specific one.
    fn ranked(setting: &Element) -> Option<(u8, Notify)> {
        let identity = match setting.attr("client-type") {
            Some(kind) => (Some("client"), Some(kind)),
            None => (
                setting.attr("identity-category"),
                setting.attr("identity-type"),
            ),
        };
        let rank = match identity {
            (Some("client"), Some("phone")) => 2,
            (Some("client"), None) => 1,
            (None, None) => 0,
            _ => return None,
        };
        match setting.name() {
            "always" => Some((rank, Notify::Always)),
            "on-mention" => Some((rank, Notify::OnMention)),
            "never" => Some((rank, Notify::Never)),
            _ => None,
        }
    }
}

/// The app server that `<enable/>` or `<disable/>` names.
///
/// # Errors
/// Says what is wrong with the request.
pub fn service(request: &Element) -> Result<Jid, &'static str> {
    let jid = request.attr("jid").and_then(|jid| Jid::parse(jid).ok());
    jid.ok_or("the jid attribute must be the address of an app server")
}

impl Enable {
    /// Reads `<enable/>`. Filter entries without a valid address are ignored.
    ///
    /// # Errors
    /// Says what is wrong with the request.
    pub fn parse(enable: &Element) -> Result<Enable, &'static str> {
        let entries = |name, ns| {
            let entries = enable.child(name, ns).into_iter();
            let entries = entries.flat_map(Element::children);
            entries.filter_map(|one| Some((BareJid::parse(one.attr("jid")?).ok()?, one)))
        };
        let encrypt = enable.child("encrypt", ns::TIGASE_ENCRYPT);
        let muted = entries("muted", ns::TIGASE_MUTED);
        let rooms = entries("groupchat", ns::TIGASE_GROUPCHAT);
        Ok(Enable {
            service: service(enable)?,
            node: enable.attr("node").map(str::to_owned),
            options: enable.child("x", ns::DATA_FORMS).cloned(),
            encryption: encrypt.map(encryption).transpose()?,
            wants_priority: enable.has("priority", ns::TIGASE_PRIORITY),
            rings: enable.has("jingle", ns::TIGASE_JINGLE),
            muted: muted.map(|(jid, _)| jid).collect(),
            rooms: rooms.map(|(jid, rule)| (jid, room_rule(rule))).collect(),
        })
    }

    /// The `<pubsub/>` request that publishes a notification (§7).
    pub fn publish(&self, notification: Element) -> Element {
        let part = |name: &'static str| Element::new(name, ns::PUBSUB);
        let publish = part("publish")
            .with_attr_opt("node", self.node.as_deref())
            .with_child(part("item").with_child(notification));
        let options = self.options.clone();
        let options = options.map(|form| part("publish-options").with_child(form));
        part("pubsub").with_child(publish).with_children(options)
    }
}

fn encryption(encrypt: &Element) -> Result<Encryption, &'static str> {
    if encrypt.attr("alg") != Some("aes-128-gcm") {
        return Err("the only supported encryption algorithm is aes-128-gcm");
    }
    let key = BASE64.decode(encrypt.text().trim()).ok();
    let key = key.and_then(|key| key.try_into().ok());
    Ok(Encryption {
        key: key.ok_or("the encryption key must be 16 bytes in Base64")?,
        max_bytes: encrypt.attr("max-size").and_then(|max| max.parse().ok()),
    })
}

fn room_rule(rule: &Element) -> RoomSetting {
    RoomSetting {
        notify: match rule.attr("allow") {
            Some("always") => Some(Notify::Always),
            Some("mentioned") => Some(Notify::OnMention),
            Some("never") => Some(Notify::Never),
            _ => None,
        },
        nick: rule.attr("nick").map(str::to_owned),
    }
}

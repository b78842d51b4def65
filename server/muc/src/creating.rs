//! XEP-0045 §10.1: who may create a room, and the settings with which it starts.

use eider_config::{Host, RoomCreators};
use eider_core::sessions::SessionHandle;
use eider_storage::RoomSettings;
use eider_xmpp::jid::BareJid;

use crate::config::RoomConfig;

/// Whether `rooms.creators` of the host lets this client create rooms.
pub fn may_create(host: &Host, client: &SessionHandle) -> bool {
    let is_account = client.account.is_some();
    let is_allowed = match host.rooms.creators {
        RoomCreators::Admins => false,
        RoomCreators::Accounts => is_account && client.bare.domain() == host.name,
        RoomCreators::Local => is_account,
        RoomCreators::Anyone => true,
    };
    is_allowed || is_host_admin(host, client)
}

/// Whether the client is one of the host's `admins`, who may create any number of rooms.
pub fn is_host_admin(host: &Host, client: &SessionHandle) -> bool {
    let mut admins = host.admins.iter();
    admins.any(|admin| BareJid::parse(admin).is_ok_and(|admin| admin == client.bare))
}

/// The configuration of a new, still locked room of this host.
pub fn initial_config(host: &Host) -> RoomConfig {
    let defaults = &host.rooms.defaults;
    RoomConfig {
        public: defaults.public,
        persistent: defaults.persistent,
        members_only: defaults.members_only,
        moderated: defaults.moderated,
        shows_jids: defaults.non_anonymous,
        open_subject: defaults.change_subject,
        open_invitations: defaults.allow_invites,
        archived: defaults.archive && host.archives(),
        public_log: defaults.public_log,
        ..RoomConfig::default()
    }
}

/// The settings of a room that an operator creates: the host's defaults, but unlocked, persistent and private.
pub fn settings_of_command(host: &Host) -> RoomSettings {
    let config = RoomConfig {
        is_open: true,
        persistent: true,
        public: false,
        members_only: true,
        ..initial_config(host)
    };
    config.stored(None)
}

/// The settings of a room that is created for a shared group.
pub fn settings_of_group(host: &Host, name: &str) -> RoomSettings {
    let config = RoomConfig {
        name: name.to_owned(),
        is_open: true,
        persistent: true,
        public: false,
        public_log: false,
        members_only: true,
        open_invitations: false,
        shows_jids: true,
        ..initial_config(host)
    };
    config.stored(None)
}

//! Recognises Snikket, whose built-in configuration differs from Prosody's defaults.

use super::{ReadLocation, Reader};

/// Files that only Snikket writes to the data directory.
const FILES: [&str; 3] = [
    "oauth2-registration-secret",
    "turn-auth-secret-v2",
    "turn-auth-secret",
];

impl Reader<'_> {
    pub(super) fn is_snikket(&self) -> bool {
        FILES.iter().any(|name| self.root.join(name).exists())
    }

    /// Whether this is the "General Chat" of an older Snikket. Its data says that it is open, but `mod_muc_local_only` keeps other
    /// servers' users out, and makes local ones members when they join.
    pub(super) fn is_local_only(&self, room: ReadLocation<'_>) -> bool {
        room.user == "general" && room.host.starts_with("groups.") && self.is_snikket()
    }
}

//! Kill points, at which the message loss tests make the process crash. They exist only in builds with debug assertions.

mod pauses;

pub use pauses::Pause;

/// A moment in the life of a message, or of the order for a certificate, at which a power cut must lose nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Point {
    /// A message was queued for the archive writer.
    Queued,
    /// A message was committed to the database.
    Committed,
    /// A message was queued for its recipients' sessions.
    Routed,
    /// A message was written to a client's socket.
    Written,
    /// A recipient's acknowledgement was read.
    AcknowledgementRead,
    /// A message's delivery debt, the stored record that it must still be delivered, was cleared.
    DebtCleared,
    /// A message was acknowledged to its sender.
    AcknowledgementSent,
    /// A room has sent a stanza to only some of its occupants.
    RoomHalfTold,
    /// A room's change is stored, but the occupants have not been notified.
    RoomChanged,
    /// A room and its occupants have been loaded after a start or a slot move.
    RoomLoaded,
    /// A message for a remote server was queued.
    OutboxHandedOver,
    /// A message was written to the remote server.
    OutboxWritten,
    /// The remote server has confirmed the message.
    OutboxConfirmed,
    /// The message was deleted from the outbox in the database.
    OutboxCleared,
    /// The ACME account's key is stored.
    AccountKept,
    /// The CA has created the account.
    AccountMade,
    /// The key and the names of a certificate order are stored.
    OrderKept,
    /// The CA has created the order.
    OrderMade,
    /// The order's URL is stored.
    OrderNoted,
    /// The challenge responses are stored.
    AnswersKept,
    /// The CA was asked to validate the challenges.
    ChallengesTold,
    /// The CSR was sent to the CA.
    Finalised,
    /// The certificate was downloaded.
    Fetched,
    /// The certificate is stored.
    CertificateKept,
    /// An invitation has created an account, which is not a contact of the inviter yet.
    InvitationRedeemed,
    /// An event that wakes a device has been committed, and the account's home has not queued the notification yet.
    PushDue,
}

impl Point {
    /// The point's name in `EIDER_KILL_AT`.
    pub fn as_str(self) -> &'static str {
        match self {
            Point::Queued => "queued",
            Point::Committed => "committed",
            Point::Routed => "routed",
            Point::Written => "written",
            Point::AcknowledgementRead => "acknowledgement-read",
            Point::DebtCleared => "debt-cleared",
            Point::AcknowledgementSent => "acknowledgement-sent",
            Point::RoomHalfTold => "room-half-told",
            Point::RoomChanged => "room-changed",
            Point::RoomLoaded => "room-loaded",
            Point::OutboxHandedOver => "outbox-handed-over",
            Point::OutboxWritten => "outbox-written",
            Point::OutboxConfirmed => "outbox-confirmed",
            Point::OutboxCleared => "outbox-cleared",
            Point::AccountKept => "account-kept",
            Point::AccountMade => "account-made",
            Point::OrderKept => "order-kept",
            Point::OrderMade => "order-made",
            Point::OrderNoted => "order-noted",
            Point::AnswersKept => "answers-kept",
            Point::ChallengesTold => "challenges-told",
            Point::Finalised => "finalised",
            Point::Fetched => "fetched",
            Point::CertificateKept => "certificate-kept",
            Point::InvitationRedeemed => "invitation-redeemed",
            Point::PushDue => "push-due",
        }
    }
}

/// Ends the process by SIGKILL when `EIDER_KILL_AT=POINT:N` names this point and it is reached the Nth time.
#[cfg(debug_assertions)]
pub fn reached(point: Point) {
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicI64, Ordering};

    struct KillAt {
        point: String,
        left: AtomicI64,
    }
    static KILL_AT: OnceLock<Option<KillAt>> = OnceLock::new();
    let kill_at = KILL_AT.get_or_init(|| {
        let wanted = std::env::var("EIDER_KILL_AT").ok()?;
        let (point, times) = wanted.split_once(':')?;
        let left = AtomicI64::new(times.parse().ok()?);
        Some(KillAt {
            point: point.to_owned(),
            left,
        })
    });
    let Some(kill_at) = kill_at else { return };
    if kill_at.point == point.as_str() && kill_at.left.fetch_sub(1, Ordering::SeqCst) == 1 {
        let _ =
            rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL);
    }
}

/// Does nothing in release builds.
#[cfg(not(debug_assertions))]
#[inline(always)]
pub fn reached(_: Point) {}

/// Whether `EIDER_UNSAFE_NO_SYNC` turns off syncing commits to disk. It is used to check that the loss test detects lost data.
#[cfg(debug_assertions)]
pub fn no_sync() -> bool {
    std::env::var_os("EIDER_UNSAFE_NO_SYNC").is_some_and(|value| !value.is_empty())
}

/// Always false in release builds.
#[cfg(not(debug_assertions))]
#[inline(always)]
pub fn no_sync() -> bool {
    false
}

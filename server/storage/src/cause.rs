//! Why users' data is deleted. Each method that deletes such data in bulk takes a [`Cause`], so that its caller has to have one.

/// The reason for a deletion. There is deliberately no variant for something that merely seems to be absent or unused: after a
/// restore, or with a partial answer from a directory, that is true of data that is still needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A user or an administrator has asked for it.
    Request,
    /// The documented rule with this option. A rule of the server takes its limit and its time from `eider_core::automatic::Pace`.
    Rule(&'static str),
    /// It completes a change of an account, a room or a file that has one of the other causes.
    Consequence,
}

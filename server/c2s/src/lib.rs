//! Client sessions: resource binding, stanza routing, stream management, client state indication and offline messages.

mod archive_check;
pub mod bind;
pub mod catch_up;
mod client_state;
mod inbox;
pub mod late;
pub mod login_reads;
pub mod lost_pushes;
pub mod mirrors;
pub mod remote_rooms;
pub mod router;
pub mod saved;
pub mod saver;
pub mod session;
pub mod stream_management;
pub mod ticks;
mod withdrawn;

//! Services of a host with a domain of their own, as far as they are more than routes of iq requests.

mod ban_lists;
pub mod external;
pub mod muc;
pub mod post;
pub mod pubsub;
mod requests;

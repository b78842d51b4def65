//! Makes private the bookmarks and read positions that releases before 0.7.0 have left readable by contacts.
//!
//! Those releases gave the access model `presence` to each PEP node that an app created without options. Bookmarks contain the
//! passwords of rooms, and XEP-0402 and XEP-0490 require `whitelist`. Repeating a step does no harm.

use eider_storage::{Error, Storage};
use eider_xmpp::ns;

use super::PAUSE;

/// The nodes that one step reads. Few of them are changed.
const NODES_READ_PER_STEP: u32 = 5_000;

pub(super) async fn make_private(storage: &dyn Storage) -> Result<(), Error> {
    let names = [ns::BOOKMARKS, ns::BOOKMARKS_OLD, ns::DISPLAYED].map(str::to_owned);
    let mut after = 0;
    while let Some(last) = storage
        .pubsub_hide_from_contacts(&names, after, NODES_READ_PER_STEP)
        .await?
    {
        after = last;
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

//! Lets the access keys of the upload bucket be rotated while the server runs.

use std::sync::Arc;

use eider_admin::runtime::reload::Reloader;
use eider_uploads::store::Keys;

/// The configured keys, if there are any. They are read again after a refusal, and after a reload so that no more URLs are signed
/// with a key that is about to be revoked.
pub(super) fn follow(reloader: &Arc<Reloader>) -> Option<Keys> {
    let (config, sources) = (reloader.current(), reloader.sources());
    let keys = Keys::rereading(&config, sources, |new| &new.uploads.bucket)?;
    let reloaded = keys.clone();
    reloader.before_publish(move |_| {
        reloaded.expire();
        Vec::new()
    });
    Some(keys)
}

//! A store's *owner* is the database whose [id](eider_storage::identity) is in the name of the store's marker file.

use eider_storage::Storage;
use eider_storage::identity::{MARKER, MARKER_KEY, id, record_marker};

use super::{BlobStore, Error, is_id};

/// The id in a file's name, if that is the name of a marker file.
pub fn id_of_marker(name: &str) -> Option<&str> {
    name.strip_prefix(MARKER).filter(|id| is_id(id))
}

/// The name of the database's marker file, if it has written one.
pub(super) async fn marker(storage: &dyn Storage) -> Result<Option<String>, Error> {
    let name = storage.meta_get(MARKER_KEY).await?;
    Ok(name.map(|name| String::from_utf8_lossy(&name).into_owned()))
}

/// The names of the store's marker files, except `own`.
async fn markers_except(store: &dyn BlobStore, own: &str) -> Result<Vec<String>, Error> {
    let listed = store.list(MARKER).await;
    let files = listed.map_err(|error| Error::Store(store.place(), error))?;
    let names = files.into_iter().map(|(name, _)| name);
    Ok(names
        .filter(|name| name != own && id_of_marker(name).is_some())
        .collect())
}

/// Whether another database has a marker file in the store too, which older versions allowed.
///
/// # Errors
/// If the store or the database fails.
pub async fn is_shared(store: &dyn BlobStore, storage: &dyn Storage) -> Result<bool, Error> {
    let own = marker(storage).await?.unwrap_or_default();
    Ok(!markers_except(store, &own).await?.is_empty())
}

/// Creates a marker file, and returns the name that the database has recorded.
async fn write_marker(
    store: &dyn BlobStore,
    storage: &dyn Storage,
    name: &str,
) -> Result<String, Error> {
    let unusable = |error| Error::Store(store.place(), error);
    store.write_note(name, "").await.map_err(unusable)?;
    let recorded = record_marker(storage, name).await?;
    // A member with an older version has recorded its marker first.
    if recorded != name.as_bytes() {
        store.remove(name).await.map_err(unusable)?;
    }
    Ok(String::from_utf8_lossy(&recorded).into_owned())
}

/// Checks that this store holds the database's files. The first store that is checked gets the marker file, unless it has that of
/// another database.
pub(super) async fn verify(store: &dyn BlobStore, storage: &dyn Storage) -> Result<(), Error> {
    let name = match marker(storage).await? {
        Some(name) => name,
        None => {
            let name = format!("{MARKER}{}", id(storage).await?);
            if !markers_except(store, &name).await?.is_empty() {
                return Err(Error::OtherOwner(store.place()));
            }
            write_marker(store, storage, &name).await?
        }
    };

    match store.has(&name).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(Error::OtherStore {
            place: store.place(),
            // Like every file, the marker is stored under the first two characters of its name.
            mark: format!("{}/{name}", &name[..2]),
        }),
        Err(error) => Err(Error::Store(store.place(), error)),
    }
}

/// Makes this database the store's only owner. The uploaded files stay.
pub(super) async fn take(store: &dyn BlobStore, storage: &dyn Storage) -> Result<(), Error> {
    let name = match marker(storage).await? {
        Some(name) => name,
        None => format!("{MARKER}{}", id(storage).await?),
    };
    let own = write_marker(store, storage, &name).await?;

    for other in markers_except(store, &own).await? {
        let removed = store.remove(&other).await;
        removed.map_err(|error| Error::Store(store.place(), error))?;
    }
    Ok(())
}

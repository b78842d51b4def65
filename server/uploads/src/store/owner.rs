//! The *owner* is a random id in the database, which the data directory, the upload store and the backups record. Every copy and
//! every backup of a database has its id, so the id tells only different installations apart.

use eider_storage::Storage;

use super::{BlobStore, Error, MARKER, is_id, new_id};

/// The database entry with the id, unless the database had marked a store before it needed one.
const OWNER_KEY: &str = "owner";
/// The database entry with the name of the store's marker file.
const MARKER_KEY: &str = "uploads_store";

/// The database entries that can have an id, in the order of [`ids`].
pub const KEYS: [&str; 2] = [OWNER_KEY, MARKER_KEY];

/// The id in the value of one of the [`KEYS`].
pub fn id_in(value: &[u8]) -> String {
    let text = String::from_utf8_lossy(value);
    text.trim_start_matches(MARKER).to_owned()
}

/// The id in a file's name, if that is the name of a marker file.
pub fn id_of_marker(name: &str) -> Option<&str> {
    name.strip_prefix(MARKER).filter(|id| is_id(id))
}

/// The ids that stand for this database; none if it is new. They differ only if an older version has marked the store.
///
/// # Errors
/// If the database cannot be read.
pub async fn ids(storage: &dyn Storage) -> Result<Vec<String>, eider_storage::Error> {
    let mut ids = Vec::new();
    for key in KEYS {
        ids.extend(storage.meta_get(key).await?.as_deref().map(id_in));
    }
    Ok(ids)
}

/// The database's id, which is created if it has none.
///
/// # Errors
/// If the database cannot be read or written.
pub async fn id(storage: &dyn Storage) -> Result<String, eider_storage::Error> {
    if let Some(id) = ids(storage).await?.into_iter().next() {
        return Ok(id);
    }

    let new = new_id();
    Ok(id_in(&storage.meta_init(OWNER_KEY, new.as_bytes()).await?))
}

/// The name of the database's marker file, if it has marked a store.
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

/// Whether another database has marked the store too, which older versions allowed.
///
/// # Errors
/// If the store or the database fails.
pub async fn is_shared(store: &dyn BlobStore, storage: &dyn Storage) -> Result<bool, Error> {
    let own = marker(storage).await?.unwrap_or_default();
    Ok(!markers_except(store, &own).await?.is_empty())
}

/// Creates a marker file, and returns the name that the database has recorded.
async fn mark(store: &dyn BlobStore, storage: &dyn Storage, name: &str) -> Result<String, Error> {
    let unusable = |error| Error::Store(store.place(), error);
    store.write_note(name, "").await.map_err(unusable)?;
    let recorded = storage.meta_init(MARKER_KEY, name.as_bytes()).await?;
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
            mark(store, storage, &name).await?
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
    let own = mark(store, storage, &name).await?;

    for other in markers_except(store, &own).await? {
        let removed = store.remove(&other).await;
        removed.map_err(|error| Error::Store(store.place(), error))?;
    }
    Ok(())
}

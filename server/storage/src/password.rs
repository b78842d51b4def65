//! A database password that can change while the server runs.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

type Again = dyn Fn() -> Option<String> + Send + Sync;

/// A cached password, and the function that reloads it. Clones share the cache.
#[derive(Clone)]
pub struct Password {
    known: Arc<Mutex<String>>,
    again: Arc<Again>,
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

impl Password {
    /// Creates a password that `again` reloads. That function may be slow.
    pub fn new(
        known: impl Into<String>,
        again: impl Fn() -> Option<String> + Send + Sync + 'static,
    ) -> Password {
        Password {
            known: Arc::new(Mutex::new(known.into())),
            again: Arc::new(again),
        }
    }

    /// The cached password.
    pub(crate) fn known(&self) -> String {
        self.known.lock().clone()
    }

    /// A replacement for a password that the database has refused, or `None` if there is none yet.
    pub(crate) async fn other_than(&self, refused: &str) -> Option<String> {
        let known = self.known();
        if known != refused {
            return Some(known);
        }
        let again = self.again.clone();
        let read = tokio::task::spawn_blocking(move || again()).await;
        let read = read.ok().flatten().filter(|read| read != refused)?;
        tracing::info!("the database password has changed");
        self.known.lock().clone_from(&read);
        Some(read)
    }
}

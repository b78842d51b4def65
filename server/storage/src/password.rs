//! A database password that can change while the server runs.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

type Reload = dyn Fn() -> Option<String> + Send + Sync;

/// Given a database URL as it was at startup, rereads its option and returns the current URL. It may be slow.
pub type RereadUrl = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// A cached password or URL, and the function that reloads it. Clones share the cache.
#[derive(Clone)]
pub struct Password {
    known: Arc<Mutex<String>>,
    reload: Arc<Reload>,
    /// Held during a reload, so that many refused connections cause only one.
    reloading: Arc<tokio::sync::Mutex<()>>,
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

impl Password {
    /// Creates a password that `reload` reloads. That function may be slow.
    pub fn new(
        known: impl Into<String>,
        reload: impl Fn() -> Option<String> + Send + Sync + 'static,
    ) -> Password {
        Password {
            known: Arc::new(Mutex::new(known.into())),
            reload: Arc::new(reload),
            reloading: Arc::default(),
        }
    }

    /// The cached password.
    pub(crate) fn known(&self) -> String {
        self.known.lock().clone()
    }

    /// A replacement for a password that the database has refused, or `None` if there is none yet.
    pub(crate) async fn replacement_for(&self, refused: &str) -> Option<String> {
        let guard = self.reloading.clone().lock_owned().await;
        let known = self.known();
        if known != refused {
            return Some(known);
        }
        // The caller may time out before a slow reload ends, so the task itself stores the result.
        let password = self.clone();
        let reload = tokio::task::spawn_blocking(move || {
            let _guard = guard;
            let read = (password.reload)().filter(|read| *read != known)?;
            tracing::info!("the database password has changed");
            password.known.lock().clone_from(&read);
            Some(read)
        });
        reload.await.ok().flatten()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_reload_outlives_its_callers_and_runs_once() {
        let (sender, receiver) = mpsc::channel();
        let receiver = Mutex::new(receiver);
        let password = Password::new("old", move || receiver.lock().recv().ok());
        for _ in 0..3 {
            assert_eq!(password.replacement_for("old").now_or_never(), None);
        }
        sender.send("new".to_owned()).unwrap();
        drop(sender);
        assert_eq!(password.replacement_for("old").await.unwrap(), "new");
    }
}

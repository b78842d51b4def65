//! Shares one value for each key, such as an account's lock, for as long as somebody holds it.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// Each insertion removes the unused entries, so the map is only as large as the number of keys that are in use at once.
pub struct WeakMap<K, V>(Mutex<HashMap<K, Weak<V>>>);

impl<K, V> Default for WeakMap<K, V> {
    fn default() -> Self {
        WeakMap(Mutex::default())
    }
}

impl<K: Clone + Eq + Hash, V> WeakMap<K, V> {
    /// The value that somebody holds for `key`, or else a new one.
    pub fn get_or_insert_with(&self, key: &K, create: impl FnOnce() -> V) -> Arc<V> {
        let mut values = self.0.lock();
        if let Some(value) = values.get(key).and_then(Weak::upgrade) {
            return value;
        }

        values.retain(|_, value| value.strong_count() > 0);
        let value = Arc::new(create());
        values.insert(key.clone(), Arc::downgrade(&value));
        value
    }
}

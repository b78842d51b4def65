//! The credentials that a server reads from their sources again when they are refused. The running configuration keeps their
//! values from the start, but they need no restart.

use eider_storage::Dsn;

use crate::{Config, Secret};

/// Whether the change of this key from `old` to `new` is only that of such a credential.
pub(super) fn is_reread(key: &str, old: &Config, new: &Config) -> bool {
    let (before, after) = (&old.storage, &new.storage);
    // With `storage.password`, that option is read again instead of the URLs.
    let is_in_url = before.password.is_none();
    match key {
        "storage.password" => before.password.is_some() && after.password.is_some(),
        "storage.dsn" => is_in_url && is_new_login(&before.dsn, &after.dsn),
        "storage.reader_dsn" => is_in_url && is_new_login(&before.reader_dsn, &after.reader_dsn),
        "uploads.bucket.access_key" | "uploads.bucket.secret_key" => {
            let (before, after) = (&old.uploads.bucket, &new.uploads.bucket);
            before.has_same_location(after)
                && before.access_key.is_some()
                && after.access_key.is_some()
        }
        _ => false,
    }
}

fn is_new_login(old: &Option<Secret>, new: &Option<Secret>) -> bool {
    let parse = |url: &Option<Secret>| Dsn::parse(url.as_ref()?.reveal()).ok();
    let both = parse(old).zip(parse(new));
    both.is_some_and(|(old, new)| old.is_same_except_login(&new))
}

#[cfg(test)]
mod tests {
    use crate::{Changes, Config, Secret};

    #[test]
    fn only_a_new_login_in_the_database_url_needs_no_restart() {
        let with = |url: &str| {
            let mut config = Config::default();
            config.storage.dsn = Some(Secret::new(url));
            config
        };
        let old = with("postgres://anna:old@a,b/chat");
        for (url, is_reread) in [
            ("postgres://anna:new@a,b/chat", true),
            ("postgres://bert:new@a,b/chat", true),
            ("postgres://anna@a,b/chat?password=new", true),
            ("postgres://anna:new@a,c/chat", false),
            ("postgres://anna:new@a,b:5433/chat", false),
            ("postgres://anna:new@a,b/other", false),
            ("postgres://anna:new@a,b/chat?sslmode=require", false),
        ] {
            let changes = Changes::between(&old, &with(url));
            assert_eq!(changes.reread == ["storage.dsn"], is_reread, "{url}");
            assert_eq!(changes.restart.is_empty(), is_reread, "{url}");
        }
    }
}

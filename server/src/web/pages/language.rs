//! RFC 9110 §12.5.4: the texts of the pages, in the language that the browser asks for.

use std::sync::LazyLock;

use serde::Deserialize;

/// One file per language. The first is the default.
const FILES: [&str; 5] = [
    include_str!("languages/en.toml"),
    include_str!("languages/de.toml"),
    include_str!("languages/es.toml"),
    include_str!("languages/fr.toml"),
    include_str!("languages/zh.toml"),
];
/// The most entries of an `Accept-Language` header that are considered.
const MAX_RANGES: usize = 32;

static LANGUAGES: LazyLock<[Texts; FILES.len()]> = LazyLock::new(|| {
    FILES.map(|file| toml::from_str(file).expect("a test parses every language file"))
});

/// A plain text, which may contain placeholders such as `{host}`.
#[derive(Debug, Deserialize)]
pub struct Text(String);

impl Text {
    /// The text with a placeholder replaced. No text has more than one.
    pub fn with(&self, placeholder: &str, value: impl ToString) -> String {
        self.0
            .replace(&format!("{{{placeholder}}}"), &value.to_string())
    }
}

impl AsRef<str> for Text {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

/// The content of a language file. `languages/en.toml` shows what each text says.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Texts {
    /// The language tag.
    pub language: String,

    pub invited_by: Text,
    pub invited_to: Text,
    pub about: Text,
    pub valid_until: Text,
    pub use_app: Text,
    pub install_app: Text,
    pub return_here: Text,
    pub open_app: Text,
    pub desktop_apps: Text,
    pub have_account: Text,
    pub more_apps: Text,
    pub sign_up_here: Text,
    pub sign_up_hint: Text,
    pub sign_up: Text,
    pub use_phone: Text,
    pub scan: Text,
    pub qr_code: Text,
    pub welcome: Text,
    pub your_address: Text,
    pub log_in_with_app: Text,
    pub open_chat: Text,
    pub manage_account: Text,
    pub invalid_link: Text,
    pub invalid_link_hint: Text,

    pub user_name: Text,
    pub address: Text,
    pub password: Text,
    pub current_password: Text,
    pub new_password: Text,
    pub repeat_password: Text,
    pub password_hint: Text,
    pub choose_password: Text,
    pub change_password: Text,
    pub password_changed: Text,
    pub log_in_again: Text,

    pub account: Text,
    pub log_in: Text,
    pub forgot_password: Text,
    pub close_page: Text,
    pub invite: Text,
    pub invite_hint: Text,
    pub create_invitation: Text,
    pub send_link: Text,
    pub devices: Text,
    pub no_devices: Text,
    pub last_used: Text,
    pub revoke_device: Text,
    pub devices_hint: Text,
    pub device_revoked: Text,
    pub device_has_password: Text,
    pub device_gone: Text,
    pub sign_in: Text,
    pub sign_in_hint: Text,
    pub sign_in_failed: Text,
    pub device_passwords: Text,
    pub device_passwords_hint: Text,
    pub device_password_warning: Text,
    pub device_name: Text,
    pub create_device_password: Text,
    pub device_password_created: Text,
    pub device_password_once: Text,
    pub device_password_code: Text,
    pub device_password_scan: Text,
    pub revoke_password: Text,
    pub device_password_revoked: Text,
    pub devices_hint_passwords: Text,
    pub no_device_name: Text,
    pub too_many_device_passwords: Text,
    pub search: Text,
    pub search_listed: Text,
    pub search_unlisted: Text,
    pub search_join: Text,
    pub search_leave: Text,
    pub your_data: Text,
    pub download_hint: Text,
    pub download: Text,
    pub download_throttled: Text,

    pub bad_name: Text,
    pub name_taken: Text,
    pub short_password: Text,
    pub bad_password: Text,
    pub passwords_differ: Text,
    pub wrong_password: Text,
    pub wrong_current_password: Text,
    pub throttled: Text,
    pub login_forbidden: Text,
    pub login_expired: Text,
    pub not_allowed: Text,
    pub too_many_invitations: Text,
    pub unavailable: Text,
}

impl Texts {
    /// The language with the highest weight in an `Accept-Language` header. Regions and scripts are ignored.
    pub fn negotiate(accepted: &str) -> &'static Texts {
        let mut best = (0.0, &LANGUAGES[0]);
        for range in accepted.split(',').take(MAX_RANGES) {
            let (tag, weight) = range.split_once(';').unwrap_or((range, "q=1"));
            let weight = weight.split_once('=').map(|(_, weight)| weight.trim());
            let weight: f32 = weight.and_then(|q| q.parse().ok()).unwrap_or_default();
            let fits = |texts: &&Texts| primary(&texts.language).eq_ignore_ascii_case(primary(tag));
            if let Some(texts) = LANGUAGES.iter().find(fits)
                && weight > best.0
            {
                best = (weight, texts);
            }
        }
        best.1
    }
}

/// The first part of a language tag: `de` for `de-CH`.
fn primary(tag: &str) -> &str {
    tag.trim().split('-').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// The placeholders of each key.
    fn placeholders(file: &str) -> BTreeMap<String, Vec<String>> {
        let texts: BTreeMap<String, String> = toml::from_str(file).unwrap();
        let name = |rest: &str| rest.split_once('}').unwrap().0.to_owned();
        let of_text = |(key, text): (String, String)| {
            assert!(!text.is_empty(), "{key} is empty");
            (key, text.split('{').skip(1).map(name).collect())
        };
        texts.into_iter().map(of_text).collect()
    }

    #[test]
    fn all_languages_have_the_same_keys_and_placeholders() {
        let english = placeholders(FILES[0]);
        assert!(english.values().all(|names| names.len() <= 1));
        for (file, texts) in FILES.iter().zip(&*LANGUAGES) {
            assert_eq!(placeholders(file), english, "{}", texts.language);
        }
    }

    #[test]
    fn the_language_with_the_highest_weight_is_chosen() {
        for (accepted, language) in [
            ("", "en"),
            ("*", "en"),
            ("sv, nl;q=0.9", "en"),
            ("DE-ch", "de"),
            ("zh-CN,zh;q=0.9,en;q=0.8", "zh-Hans"),
            ("sv, en;q=0.5, fr ; q=0.7", "fr"),
            ("es, fr", "es"),
            ("de;q=0", "en"),
            ("de;q=x, fr;, es;q=0.1", "es"),
        ] {
            assert_eq!(Texts::negotiate(accepted).language, language, "{accepted}");
        }
    }
}

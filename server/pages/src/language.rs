//! RFC 9110 §12.5.4: the texts of the pages, in the language that the browser asks for.

use std::collections::BTreeMap;
use std::sync::LazyLock;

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

static PARSED: LazyLock<[BTreeMap<String, String>; FILES.len()]> = LazyLock::new(|| {
    FILES.map(|file| toml::from_str(file).expect("a test parses every language file"))
});
static LANGUAGES: LazyLock<[Texts; FILES.len()]> =
    LazyLock::new(|| PARSED.each_ref().map(Texts::new));

/// A plain text, which may contain placeholders such as `{host}`.
#[derive(Debug)]
pub struct Text(&'static str);

impl Text {
    /// The text with a placeholder replaced. No text has more than one.
    pub fn with(&self, placeholder: &str, value: impl ToString) -> String {
        self.0
            .replace(&format!("{{{placeholder}}}"), &value.to_string())
    }
}

impl AsRef<str> for Text {
    fn as_ref(&self) -> &str {
        self.0
    }
}

/// Declares [`Texts`]. Deriving `Deserialize` for this many fields would generate half a megabyte of code.
macro_rules! texts {
    ($($key:ident,)*) => {
        /// The content of a language file. `languages/en.toml` shows what each text says.
        #[derive(Debug)]
        pub struct Texts {
            /// The language tag.
            pub language: &'static str,
            $(pub $key: Text,)*
        }

        impl Texts {
            fn new(file: &'static BTreeMap<String, String>) -> Self {
                let keys = ["language", $(stringify!($key)),*];
                assert_eq!(file.len(), keys.len(), "a language file has missing or unknown keys");
                Self {
                    language: file["language"].as_str(),
                    $($key: Text(file[stringify!($key)].as_str()),)*
                }
            }
        }
    };
}

texts! {
    your_name,
    user_name_hint,
    first_password,
    valid_for_several,
    invited_by,
    invited_to,
    invited_to_room,
    about,
    valid_until,
    use_app,
    install_app,
    return_here,
    open_app,
    desktop_apps,
    have_account,
    have_account_here,
    turn_encryption_off,
    more_apps,
    sign_up_here,
    sign_up_hint,
    sign_up,
    use_phone,
    scan,
    qr_code,
    welcome,
    your_address,
    remember_user_name,
    log_in_with_app,
    trusted,
    trusted_hint,
    open_chat,
    manage_account,
    invalid_link,
    invalid_link_hint,

    user_name,
    address,
    password,
    current_password,
    new_password,
    repeat_password,
    password_hint,
    choose_password,
    change_password,
    password_change_effect,
    password_changed,
    log_in_again,

    account,
    log_in,
    forgot_password,
    log_out,
    login_lifetime,
    invite,
    invite_hint,
    invite_to_room,
    no_room,
    number_of_people,
    valid_for_hours,
    create_invitation,
    send_link,
    open_invitations,
    uses_left,
    revoke_invitation,
    invitation_revoked,
    devices,
    no_devices,
    last_used,
    revoke_device,
    devices_hint,
    device_revoked,
    device_kept_out,
    device_has_password,
    logout_needs_password,
    device_gone,
    sign_in,
    sign_in_hint,
    sign_in_failed,
    sign_in_reused,
    device_passwords,
    device_passwords_hint,
    device_password_warning,
    device_name,
    create_device_password,
    device_password_created,
    device_password_once,
    device_password_code,
    device_password_scan,
    revoke_password,
    device_password_paused,
    resume_password,
    device_password_revoked,
    device_and_password_revoked,
    no_device_name,
    too_many_device_passwords,
    keys,
    keys_hint,
    key_of_device,
    key_updated,
    no_fingerprint,
    delete_key,
    key_deleted,
    files,
    files_used,
    files_hint,
    delete_file,
    delete_file_question,
    confirm_delete_file,
    cancel,
    file_deleted,
    file_gone,
    search,
    search_listed,
    search_unlisted,
    search_join,
    search_leave,
    your_data,
    download_hint,
    download,
    download_throttled,

    bad_name,
    bad_number,
    name_taken,
    display_name_taken,
    short_password,
    bad_password,
    passwords_differ,
    wrong_password,
    wrong_current_password,
    throttled,
    login_forbidden,
    login_expired,
    not_allowed,
    too_many_invitations,
    already_created,
    host_full,
    unavailable,
}

impl Texts {
    /// The language with the highest weight in an `Accept-Language` header. Regions and scripts are ignored.
    pub fn negotiate(accepted: &str) -> &'static Texts {
        let mut best = (0.0, &LANGUAGES[0]);
        for range in accepted.split(',').take(MAX_RANGES) {
            let (tag, weight) = range.split_once(';').unwrap_or((range, "q=1"));
            let weight = weight.split_once('=').map(|(_, weight)| weight.trim());
            let weight: f32 = weight.and_then(|q| q.parse().ok()).unwrap_or_default();
            let fits = |texts: &&Texts| primary(texts.language).eq_ignore_ascii_case(primary(tag));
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

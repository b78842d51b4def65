//! RFC 4013 and RFC 8265 §4.2: preparation of passwords

use precis_profiles::OpaqueString;
use precis_profiles::precis_core::profile::PrecisFastInvocation as _;
use stringprep::tables;
use unicode_normalization::UnicodeNormalization as _;

/// The password is empty, or both SASLprep and OpaqueString reject it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the password is empty or contains characters that are not allowed")]
pub struct PasswordError;

/// A password in every normalised form from which a client might derive its keys. `Debug` does not show it.
///
/// SASLprep (RFC 4013) is based on Unicode 3.2, and forbids newer characters such as emoji in stored passwords. Clients handle
/// this differently: some allow those characters (as RFC 3454 §7 does for queries), some only apply NFKC, and some use the
/// password as typed. For most passwords, all three give the same result.
#[derive(Clone, PartialEq, Eq)]
pub struct Password {
    forms: Vec<String>,
    received: String,
}

impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Password")
    }
}

impl Password {
    /// The distinct forms of the password, with the SASLprep form first. There is at least one.
    pub fn forms(&self) -> impl Iterator<Item = &str> {
        self.forms.iter().map(String::as_str)
    }

    /// The password without any preparation, for a directory that has its own rules.
    pub fn as_received(&self) -> &str {
        &self.received
    }
}

/// Brings a password into the forms from which keys are derived.
///
/// # Errors
/// [`PasswordError`] for one that is empty, or that both profiles refuse.
pub fn prepare_password(password: &str) -> Result<Password, PasswordError> {
    let typed = OpaqueString::enforce(password).map_err(|_| PasswordError);
    let prepared = match saslprep(password) {
        Some(prepared) => prepared,
        None => typed.clone()?.into_owned(),
    };
    if prepared.is_empty() {
        return Err(PasswordError);
    }
    let mut forms = vec![prepared];
    let typed = typed.map_or_else(|_| password.to_owned(), |typed| typed.into_owned());
    for form in [password.nfkc().collect(), typed] {
        if !forms.contains(&form) {
            forms.push(form);
        }
    }
    Ok(Password {
        forms,
        received: password.to_owned(),
    })
}

/// Applies SASLprep (RFC 4013 §2), but keeps characters newer than Unicode 3.2. Returns `None` for prohibited input.
fn saslprep(password: &str) -> Option<String> {
    let mapped = password.chars().map(|c| {
        if tables::non_ascii_space_character(c) {
            ' '
        } else {
            c
        }
    });
    let prepared: String = mapped
        .filter(|&c| !tables::commonly_mapped_to_nothing(c))
        .nfkc()
        .collect();
    let known: String = prepared
        .chars()
        .filter(|&c| !tables::unassigned_code_point(c))
        .collect();
    // The remaining rules only reject input, and do not apply to unassigned characters.
    (known.is_empty() || stringprep::saslprep(&known).is_ok()).then_some(prepared)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn forms(password: &str) -> Vec<String> {
        let prepared = prepare_password(password).expect("accepted");
        prepared.forms().map(str::to_owned).collect()
    }

    #[test]
    fn rfc_4013_examples() {
        for (input, output) in [
            ("I\u{ad}X", "IX"),
            ("user", "user"),
            ("USER", "USER"),
            ("\u{aa}", "a"),
            ("\u{2168}", "IX"),
        ] {
            assert_eq!(forms(input)[0], output, "{input:?}");
        }
        for refused in ["\u{7}", "", "\u{ad}"] {
            assert_eq!(prepare_password(refused), Err(PasswordError), "{refused:?}");
        }
    }

    #[test]
    fn most_passwords_have_one_form() {
        for password in [
            "pencil",
            "Schlüssel",
            "пароль",
            "密码",
            "correct 🐴 battery",
        ] {
            assert_eq!(forms(password), [password]);
        }
    }

    #[test]
    fn characters_of_any_age_are_normalised() {
        // U+1F434 is of Unicode 6, U+1E9E of 5.1; fullwidth letters and U+00B2 are as old as SASLprep.
        assert_eq!(forms("ｐａ🐴"), ["pa🐴", "ｐａ🐴"]);
        assert_eq!(forms("m²ẞ"), ["m2ẞ", "m²ẞ"]);
        assert_eq!(forms("pass\u{a0}word"), ["pass word"]);
        // The selector of a coloured heart: dropped by SASLprep, kept by normalisation alone.
        assert_eq!(forms("\u{2764}\u{fe0f}"), ["\u{2764}", "\u{2764}\u{fe0f}"]);
        // A family is joined by characters that SASLprep drops and OpaqueString refuses.
        let family = "👩\u{200d}👧";
        assert_eq!(forms(family), ["👩👧", family]);
    }
}

//! XEP-0227 §4.2 and §4.3: passwords, SCRAM keys, and whether an account is disabled.

use eider_xmpp::{Element, ns};

use super::{namespaced, time};
use crate::record::{Account, Keys};
use crate::values;

pub const TIGASE_PLAIN: &str = "tigase:xep-0227:sasl:0#plain";
const TIGASE_USER: &str = "tigase:xep-0227:user:0";
const PROSODY: &str = "http://prosody.im/protocol/extended-xep0227";

/// Adds to `account` the credentials and the status from the start tag of a `user`, or from one of its children.
pub fn add(account: &mut Account, element: &Element) -> Result<(), String> {
    match element.name() {
        "user" => return add_attributes(account, element),
        "scram-credentials" => {
            let keys = scram(element).ok_or("its SCRAM keys are invalid or of an unknown hash")?;
            // Prosody appends keys without removing any, and uses the first.
            if account.keys.iter().all(|known| known.hash != keys.hash) {
                account.keys.push(keys);
            }
        }
        "plain-credentials" => {
            let encoded = element.child_text("password", TIGASE_PLAIN);
            let password = encoded.and_then(|text| String::from_utf8(values::base64(&text)?).ok());
            account.password = Some(password.ok_or("its password is not in base64")?);
        }
        _ => {
            // The element `account` of Eider's own export.
            account.disabled |= element.attr("disabled") == Some("true");
            account.created_at = time(element.attr("created"));
            for keys in element
                .children()
                .filter(|entry| entry.ns() == ns::PIE_SCRAM)
            {
                add(account, keys)?;
            }
        }
    }
    Ok(())
}

/// Whether a `user` or its child says if the account is enabled, which XEP-0227 itself cannot.
pub fn has_status(element: &Element) -> bool {
    element.is("account", ns::EIDER_EXPORT) || namespaced(element, "status", TIGASE_USER).is_some()
}

fn add_attributes(account: &mut Account, user: &Element) -> Result<(), String> {
    const ENABLED: [&str; 4] = ["active", "vip", "paid", "undefined_active"];
    let status = namespaced(user, "status", TIGASE_USER);
    account.disabled = status.is_some_and(|status| !ENABLED.contains(&status))
        || namespaced(user, "disabled", PROSODY).is_some_and(|value| value != "false");
    let password = user.attr("password").filter(|text| !text.is_empty());
    match password.and_then(|text| text.strip_prefix("scram:")) {
        Some(keys) => {
            let keys = ejabberd_keys(keys).ok_or("the SCRAM keys in its password are invalid")?;
            account.keys.push(keys);
        }
        None => account.password = password.map(str::to_owned),
    }
    Ok(())
}

/// Older versions of ejabberd write `[HASH,]STORED_KEY,SERVER_KEY,SALT,ITERATIONS`.
fn ejabberd_keys(text: &str) -> Option<Keys> {
    let mut parts = text.rsplit(',');
    let [iterations, salt, server_key, stored_key] = [(); 4].map(|()| parts.next());
    keys(stored_key?, server_key?, salt?, iterations?)
}

fn scram(element: &Element) -> Option<Keys> {
    let [stored_key, server_key, salt, iterations] =
        ["stored-key", "server-key", "salt", "iter-count"]
            .map(|name| element.child_text(name, ns::PIE_SCRAM));
    let mut keys = keys(&stored_key?, &server_key?, &salt?, &iterations?)?;
    // Check the mechanism's name too, because SHA-3 has keys of the same lengths.
    let name = ["SCRAM-SHA-1", "SCRAM-SHA-256", "SCRAM-SHA-512"][keys.hash as usize];
    if element.attr("mechanism") != Some(name) {
        return None;
    }
    // Eider stores several keys, concatenated, for a password that clients normalise in different ways. These are the others.
    if let Some(more) = element.child("more-keys", ns::EIDER_EXPORT) {
        keys.stored_key
            .extend(values::base64(more.attr("stored")?)?);
        keys.server_key
            .extend(values::base64(more.attr("server")?)?);
    }
    Some(keys)
}

/// Decodes SCRAM keys. ejabberd applies base64 twice, to the salt too.
fn keys(stored_key: &str, server_key: &str, salt: &str, iterations: &str) -> Option<Keys> {
    let mut salt = values::base64(salt)?;
    if values::is_encoded_twice(stored_key) {
        salt = values::base64(std::str::from_utf8(&salt).ok()?)?;
    }
    let (hash, stored_key) = values::key(stored_key)?;
    let (_, server_key) = values::key(server_key).filter(|(other, _)| *other == hash)?;
    let iterations = u32::try_from(values::integer(iterations)?).ok()?;
    (iterations > 0).then_some(Keys {
        hash,
        salt,
        iterations,
        stored_key,
        server_key,
    })
}

//! The account page's section for device passwords.

use eider_core::account::clients::Client;
use eider_storage::{LoginRecord, Timestamp};
use eider_xmpp::jid::BareJid;
use serde_json::json;

use crate::html::{Html, html};
use crate::language::{Text, Texts};
use crate::layout::section;
use crate::request::Form;
use crate::{form_time, layout};

/// The most characters of a device's name.
const NAME_CHARS: usize = 60;

/// The name from the form, unless nothing printable is left of it.
pub fn name(typed: &str) -> Option<String> {
    let is_printable = |c: &char| !c.is_control() && !matches!(*c, '\u{fffe}' | '\u{ffff}');
    let name: String = typed
        .chars()
        .filter(is_printable)
        .take(NAME_CHARS)
        .collect();
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

/// Whether this form has already created a password.
pub fn is_repeated(login: &LoginRecord, form: &Form) -> bool {
    let typed = name(form.get("name"));
    let mut all = login.device_passwords.iter();
    all.any(|one| typed.as_ref() == Some(&one.name) && form_time::precedes(form, one.created))
}

/// The section that shows a new password. The QR code has the format in which Conversations imports an account.
pub fn created(texts: &Texts, account: &BareJid, password: &str) -> Html {
    let setup = json!({ "protocol": "xmpp", "address": account.as_str(), "password": password });
    let body = html!(
        "<p>{hint}</p><p class='copy'>{account}</p><p class='copy' id='device-password'>{password}</p>{code}\
         <p><small>{scan}</small></p><a class='button' href='/chat' target='_blank' rel='noopener'>{chat}</a>",
        hint = texts.device_password_once,
        account = account.as_str(),
        password = password,
        code = layout::qr_code(&texts.device_password_code, &setup.to_string()),
        scan = texts.device_password_scan,
        chat = texts.open_chat,
    );
    section(&texts.device_password_created, body)
}

/// The fields of the form that creates a password, with a warning if that changes how the account's other clients log in.
pub fn fields(texts: &Texts, affects_others: bool) -> Html {
    let warning = html!("<p><b>{text}</b></p>", text = texts.device_password_warning);
    html!(
        "{warning}<label>{label}<input name='name' maxlength='{most}' autocomplete='off' required></label>",
        warning = if affects_others {
            warning
        } else {
            Html::default()
        },
        label = texts.device_name,
        most = NAME_CHARS.to_string(),
    )
}

/// The section that lists `passwords` above the form `create`. `paused` has the ids of those that she can resume. `form`
/// builds a form from its action, its fields and the text of its button.
pub fn list(
    texts: &Texts,
    passwords: &[Client],
    paused: &[i64],
    form: impl Fn(&str, Html, &Text) -> Html,
    create: Html,
) -> Html {
    let item = |password: &Client| {
        let time = layout::time(Timestamp(password.last_seen));
        let fields = html!(
            "<input type='hidden' name='client' value='{id}'><p><b>{name}</b><br><small>{last_used}</small></p>",
            id = password.id,
            name = password.device.as_deref().unwrap_or_default(),
            last_used = texts.last_used.with("time", time),
        );
        let mut forms = vec![form("revoke", fields, &texts.revoke_password)];
        if password.password_id.is_some_and(|id| paused.contains(&id)) {
            let fields = html!(
                "<input type='hidden' name='client' value='{id}'><p>{text}</p>",
                id = password.id,
                text = texts.device_password_paused,
            );
            forms.push(form("resume_password", fields, &texts.resume_password));
        }
        html!("<li>{forms}</li>", forms = Html::from_iter(forms))
    };
    let body = html!(
        "<p>{hint}</p><ul class='devices passwords'>{items}</ul>{create}",
        hint = texts.device_passwords_hint,
        items = passwords.iter().map(item).collect::<Html>(),
        create = create,
    );
    section(&texts.device_passwords, body)
}

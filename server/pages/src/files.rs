//! The account page's list of a user's largest files, which she can delete to make room in her upload quota.

use eider_base::clock;
use eider_base::units::size;
use eider_config::Config;
use eider_storage::{AccountId, Cause, Error, UNLIMITED_BYTES, Upload};
use eider_uploads::{quota, store};

use crate::html::{Html, html};
use crate::language::Texts;
use crate::{Pages, layout};

const FILES_MAX: u32 = 20;

/// Deletes one of the account's files, and returns the confirmation. One that is gone is no error, so the form can be resent.
pub async fn delete(
    pages: &Pages,
    texts: &Texts,
    account: AccountId,
    id: &str,
) -> Result<Html, Error> {
    let (storage, now) = (&pages.parts.streams.storage, clock::timestamp());
    let mut text = texts.file_gone.as_ref().to_owned();
    if store::is_id(id)
        && let Some(upload) = storage.upload_get(id).await?
        && storage
            .upload_expire(account, id, now, Cause::Request)
            .await?
    {
        text = texts.file_deleted.with("name", &upload.name);
    }
    Ok(html!(
        "<section role='status'><p>{text}</p></section>",
        text = text
    ))
}

/// The section that lists the files, if there are any. `form` puts the fields of one file into a form that deletes it.
pub async fn list(
    pages: &Pages,
    texts: &Texts,
    account: AccountId,
    form: impl Fn(Html) -> Html,
) -> Result<Html, Error> {
    let storage = &pages.parts.streams.storage;
    let (ids, used) = storage
        .upload_largest(account, clock::timestamp(), FILES_MAX)
        .await?;
    let (config, mut items) = (pages.config(), Vec::new());
    for id in ids {
        if let Some(upload) = storage.upload_get(&id).await? {
            items.push(item(&config, texts, &upload, &form));
        }
    }
    if items.is_empty() {
        return Ok(Html::default());
    }

    let usage = match quota::of_account(&**storage, &config, account).await? {
        UNLIMITED_BYTES => size(used as f64),
        max => format!("{} / {}", size(used as f64), size(max as f64)),
    };
    let body = html!(
        "<p>{usage}</p><ul class='files'>{items}</ul><p><small>{hint}</small></p>",
        usage = texts.files_used.with("number", usage),
        items = Html::from_iter(items),
        hint = texts.files_hint,
    );
    Ok(layout::section(&texts.files, body))
}

/// A file with a link to it. Its form stays hidden until the user chooses "Delete".
fn item(config: &Config, texts: &Texts, upload: &Upload, form: impl Fn(Html) -> Html) -> Html {
    let url = match config.host(&upload.host) {
        Some(host) => store::url(config, host, upload),
        None => store::path(&upload.id, &upload.name),
    };
    let fields = html!(
        "<input type='hidden' name='file' value='{id}'><p>{question}</p>",
        id = upload.id,
        question = texts.delete_file_question.with("name", &upload.name),
    );
    html!(
        "<li><p><a href='{url}' target='_blank' rel='noopener'><b><bdi>{name}</bdi></b></a><br><small>{size}, {time}</small></p>\
         <details><summary><span>{delete}</span><span>{cancel}</span></summary>{form}</details></li>",
        url = url,
        name = upload.name,
        size = size(upload.size as f64),
        time = layout::time(upload.made_at),
        delete = texts.delete_file,
        cancel = texts.cancel,
        form = form(fields),
    )
}

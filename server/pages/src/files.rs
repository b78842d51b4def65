//! The account page's list of a user's largest files, which she can delete to make room in her upload quota.

use eider_base::clock;
use eider_base::units::size;
use eider_storage::{AccountId, Cause, Error, UNLIMITED_BYTES, Upload};
use eider_uploads::quota;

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
    if eider_uploads::store::is_id(id) {
        let storage = &pages.parts.streams.storage;
        storage
            .upload_expire(account, id, clock::timestamp(), Cause::Request)
            .await?;
    }
    Ok(html!(
        "<section role='status'><p>{text}</p></section>",
        text = texts.file_deleted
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
    let mut items = Vec::new();
    for id in ids {
        if let Some(upload) = storage.upload_get(&id).await? {
            items.push(html!("<li>{form}</li>", form = form(fields(&upload))));
        }
    }
    if items.is_empty() {
        return Ok(Html::default());
    }

    let config = pages.config();
    let usage = match quota::of_account(&**storage, &config, account).await? {
        UNLIMITED_BYTES => size(used as f64),
        max => format!("{} / {}", size(used as f64), size(max as f64)),
    };
    let body = html!(
        "<p>{usage}</p><ul class='devices'>{items}</ul><p><small>{hint}</small></p>",
        usage = texts.files_used.with("number", usage),
        items = Html::from_iter(items),
        hint = texts.files_hint,
    );
    Ok(layout::section(&texts.files, body))
}

fn fields(upload: &Upload) -> Html {
    html!(
        "<input type='hidden' name='file' value='{id}'><p><b>{name}</b><br><small>{size}, {time}</small></p>",
        id = upload.id,
        name = upload.name,
        size = size(upload.size as f64),
        time = layout::time(upload.made_at),
    )
}

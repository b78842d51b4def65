//! The responses that are not pages: avatars, and the list of accounts as CSV.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use eider_admin::operations::spreadsheets::UserExport;
use eider_xmpp::payload::vcard::{Photo, decode};

use crate::layout;
use crate::visit::Visit;

pub async fn avatar(visit: Visit) -> Response {
    let profile = async { visit.profile(visit.require("account")?).await };
    let url = match profile.await {
        Ok(profile) => profile.avatar.unwrap_or_default(),
        Err(failure) => return layout::status_of(&failure).into_response(),
    };
    // The type comes from the content, because a user could declare one that runs scripts.
    let photo = Photo::new(
        url.rsplit(',').next().and_then(decode).unwrap_or_default(),
        "",
    );
    if photo.media_type.is_empty() {
        return StatusCode::NOT_FOUND.into_response();
    }
    let headers = [
        (header::CONTENT_TYPE, photo.media_type.as_str()),
        (header::CACHE_CONTROL, "private, max-age=300"),
    ];
    (headers, photo.bytes).into_response()
}

pub async fn accounts(visit: Visit) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (
            header::CONTENT_DISPOSITION,
            "attachment; filename=\"accounts.csv\"",
        ),
    ];
    match visit.call_untimed(UserExport { host: visit.host() }).await {
        Ok(list) => (headers, list.text).into_response(),
        Err(failure) => layout::show(&visit, Err(failure)).await,
    }
}
